#!/bin/sh
# Unpacks Debian's packages into a folder, with those of their dependencies that this machine lacks.
# Nothing is installed or started.
# usage: unpack-packages.sh FOLDER PACKAGE...
set -eu
folder=$1
shift
mkdir -p "$folder/debs/partial" "$folder/usr"

download() {
  apt-get -qq install -y --download-only --reinstall --no-install-recommends \
    -o Dir::Cache::archives="$folder/debs" -o Debug::NoLocking=1 "$@"
}
# The lists of packages may be missing, or name versions that are gone.
download "$@" 2>/dev/null || { apt-get -qq update && download "$@"; }

for package in "$folder"/debs/*.deb; do dpkg-deb --extract "$package" "$folder"; done
rm -r "$folder/debs"
# Some programs are set-user-ID, and no update will ever reach these copies.
chmod 700 "$folder"

# On the machine these folders are links into /usr, so one overlay of /usr is to bring everything.
for name in bin sbin lib; do
  [ -d "$folder/$name" ] || continue
  mkdir -p "$folder/usr/$name"
  cp -a "$folder/$name/." "$folder/usr/$name/"
  rm -r "${folder:?}/$name"
done
