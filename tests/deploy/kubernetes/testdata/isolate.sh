#!/usr/bin/env bash
# isolate.sh COMMAND… runs a command where a kubelet can change nothing of the machine: in namespaces and cgroups of its
# own, with no route out. Everything in there ends with the command. It needs root and cgroup v1.
set -euo pipefail

hierarchies() { awk -F: '$2 != "" { print $2, $3 }' /proc/self/cgroup; }

if (($$ != 1)); then
	[[ -n $(hierarchies) ]] || { echo 'the Kubernetes tests need cgroup v1' >&2; exit 1; }
	scratch=$(mktemp -d) groups=()
	trap 'rm -rf "$scratch"; for group in "${groups[@]}"; do find "$group" -depth -type d -delete; done' EXIT
	while read -r controllers path; do
		group=/sys/fs/cgroup/${controllers#name=}$path/barnabas-kubernetes-$$
		mkdir "$group"
		groups+=("$group")
		if [[ $controllers == cpuset ]]; then
			for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done
		fi
	done < <(hierarchies)
	(
		for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
		exec unshare --net --mount --pid --uts --ipc --cgroup --kill-child --mount-proc "$0" "$scratch" "$@"
	)
	exit
fi

scratch=$1
shift
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
while read -r controllers _; do
	mkdir "/sys/fs/cgroup/${controllers#name=}"
	mount -t cgroup -o "${controllers/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controllers#name=}"
done < <(hierarchies)
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
mount --bind "$scratch" /var/lib

cover() { # cover FILE TEXT
	local copy
	copy=$(mktemp -p /run)
	echo "$2" >"$copy"
	mount --bind "$copy" "$1"
}
for dir in /proc/sys/{vm,kernel,fs}; do mount --bind -o ro "$dir" "$dir"; done
# The kubelet tries to set these unless they have these values.
cover /proc/sys/vm/overcommit_memory 1
cover /proc/sys/kernel/panic 10
cover /proc/sys/kernel/panic_on_oops 1
cover /etc/resolv.conf 'nameserver 10.1.0.1'
cover /etc/hosts $'127.0.0.1 localhost\n10.1.0.1 machine'
mount --make-rshared /

hostname machine
ip link set lo up
ip link add machine type bridge
ip address add 10.1.0.1/24 dev machine
ip link set machine up
ip route add default dev machine

"$@" & # This shell stays process 1, and reaps orphans.
wait $!
