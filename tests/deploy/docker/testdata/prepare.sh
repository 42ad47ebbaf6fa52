#!/usr/bin/env bash
# prepare.sh DIRECTORY builds what needs a network: the Testcontainers program, and the files of two base images.
set -euo pipefail
export GOWORK=off
go build -C testdata/testcontainers -o "$1/testcontainers" .

debian=${XDG_CACHE_HOME:-$HOME/.cache}/barnabas/bookworm.tar
if [[ ! -e $debian ]]; then
	# shellcheck disable=SC2016 # Apt expands it.
	mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Codename: bookworm' | sed -n 1p)
	unshare --mount debootstrap --variant=minbase --include=systemd-sysv,dbus,sudo,curl,make,ca-certificates bookworm "$1/root" "$mirror"
	mkdir -p "${debian%/*}"
	tar -cf "$debian.new" -C "$1/root" --exclude '*.deb' .
	mv "$debian.new" "$debian"
fi
ln -s "$debian" "$1/debian.tar"

# The Containerfile's base gets Go and the modules. The packages that are already compiled save it several minutes.
list() { CGO_ENABLED=0 go list -C ../../.. -deps -export -f "$1" ./cmd/barnabas | sort -u; }
{
	go env GOROOT
	list '{{with .Module}}{{if not .Main}}{{.Dir}}{{end}}{{end}}'
	find "$(go env GOMODCACHE)/cache/download" -name '*.mod' -o -name '*.ziphash'
	list '{{.Export}}' | tee "$1/compiled"
	grep -rlF --include '*-a' -f <(sed 's|.*/||; s|-d$||' "$1/compiled") "$(go env GOCACHE)"
} >"$1/golang.list"
