#!/bin/sh
# Puts a small Debian 13 into a folder, from the mirror that this machine's apt uses.
# usage: bootstrap-debian.sh FOLDER PACKAGE...
set -eu
umask 022
# Under sudo, the PATH may be that of an ordinary account.
PATH=$PATH:/usr/sbin
folder=$1
shift

find_mirror() {
  # shellcheck disable=SC2016 # apt fills in the field.
  apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | grep -m 1 .
}
# The lists of packages may be missing.
mirror=$(find_mirror || { apt-get -qq update >&2 && find_mirror; }) || {
  echo "apt knows no mirror of Debian, so Debian 13 was not fetched" >&2
  exit 1
}
# Images for clouds name a file that lists their mirrors.
case $mirror in mirror+file:*)
  list=${mirror#mirror+file:}
  mirror=$(grep -m 1 -o '^http[^[:space:]]*' "${list%/}")
esac
eval "$(apt-config shell http_proxy Acquire::http::Proxy https_proxy Acquire::https::Proxy)"
export http_proxy https_proxy

# Some programs are set-user-ID, and no update will ever reach these copies.
mkdir "$folder"
chmod 700 "$folder"
system=$folder/system
mkdir -p "$system/etc/dpkg/dpkg.cfg.d"
# Otherwise dpkg waits for the disk after each package.
echo force-unsafe-io >"$system/etc/dpkg/dpkg.cfg.d/no-waits"

# In a namespace, the /proc that debootstrap mounts can't outlast it.
unshare --mount debootstrap --variant=minbase --include="$(echo "$*" | tr ' ' ,)" trixie "$system" "$mirror" >"$folder/log" 2>&1 || {
  tail "$folder/log" "$system/debootstrap/debootstrap.log" >&2
  exit 1
}

cd "$folder"
mv system/* .
rm -r system log dev/* usr/share/doc usr/share/locale usr/share/man var/cache/apt/* var/lib/apt/lists/*
# Several machines are made of this system, so it has the identity of none.
rm -f etc/machine-id var/lib/dbus/machine-id etc/ssh/ssh_host_*
# The machine is to reach no registry.
rm -f etc/resolv.conf
echo '127.0.0.1 localhost' >etc/hosts
