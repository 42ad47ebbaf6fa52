#!/usr/bin/env bash
# engine.sh DIRECTORY COMMAND… runs a command beside a new Docker engine. It must start in new mount, network and PID
# namespaces, and prepare.sh must have filled the directory.
set -euo pipefail
dir=$1
shift
ip link set lo up
# The machine's own engine and its kernel settings stay out of reach.
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /etc/docker
mount --bind -o ro /proc/sys/kernel /proc/sys/kernel
{
	echo "127.0.0.1 localhost $(hostname)"
	for n in 1 2 3; do echo "10.0.0.$n kafka-$n.example.com"; done
} >"$dir/hosts"
mount --bind "$dir/hosts" /etc/hosts

unset "${!DOCKER_@}"
export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=$dir/client DOCKER_BUILDKIT=0
mkdir -p "$DOCKER_CONFIG/cli-plugins"
ln -s "$(command -v docker-compose)" "$DOCKER_CONFIG/cli-plugins/"
cgroup=${dir##*/}
dockerd --data-root "$dir/data" --dns 127.0.0.1 --cgroup-parent "$cgroup" >"$dir/engine.log" 2>&1 &
engine=$!
until docker info >/dev/null 2>&1; do
	kill -0 "$engine" || { cat "$dir/engine.log" && exit 1; }
	sleep 0.2
done
stop() {
	set +e
	docker ps -aq | xargs -r docker rm -f >/dev/null
	kill "$engine"
	wait "$engine"
	find /sys/fs/cgroup -depth -type d -path "*/$cgroup*" -delete 2>/dev/null
}
trap stop EXIT

for archive in "$BARNABAS_TEST_DIST"/*-linux-amd64.{image,kafka-image}.tar; do docker load -qi "$archive"; done
docker tag "$(docker images -q barnabas)" barnabas:VERSION
docker import "$dir/debian.tar" debian >/dev/null
"$@"
