# shellcheck shell=sh
# Copies one path, sharing its blocks where GNU cp or macOS's can. Half a copy is removed: the next try would copy into
# it, and some package managers take it for a whole one.
copy() {
  place=$2
  trap 'rm -rf -- "$place"; exit 1' TERM
  cp -a --reflink=auto -- "$1" "$2" 2>/dev/null && return
  rm -rf -- "$2"
  cp -cRp "$1" "$2" 2>/dev/null && return
  rm -rf -- "$2"
  cp -RPp "$1" "$2" && return
  rm -rf -- "$2"
  return 1
}
# Removes all that lies in folders, and any other paths themselves.
empty() {
  for place do
    if [ -d "$place" ] && [ ! -L "$place" ]; then
      find "$place" -mindepth 1 -maxdepth 1 -exec rm -rf -- {} + || return
    else
      rm -f -- "$place" || return
    fi
  done
}
# Whether two files have the same content, or are both missing.
same() {
  cmp -s -- "$1" "$2" || { [ ! -e "$1" ] && [ ! -e "$2" ]; }
}
# Lists the files in those folders of the build $1 that get programs, also for other platforms.
profile_files() {
  find "$1" -maxdepth 3 \( @is_mark@ \) | while IFS= read -r mark; do
    for name in . @subfolders@; do
      [ ! -d "${mark%/*}/$name" ] || find "${mark%/*}/$name" -maxdepth 1 -type f
    done
  done
}
# Removes the programs and libraries that were made of another work tree's sources, since a test would pass on them.
# The tool links them again. Other files stay: a dependency's build script may have put them there, and will not run again.
remove_products() {
  profile_files "$1" | while IFS= read -r file; do
    case ${file##*/} in
      *.d) continue ;;
      *.*) [ -f "${file%.*}.d" ] || continue ;;
      *) [ -f "$file.d" ] || [ -x "$file" ] || continue ;;
    esac
    rm -f -- "$file" || return
  done
}
# Replaces the build folder $1 by the first of the further ones that its tool has marked (bford.info/cachedir), and that has
# at most 2 GiB: to copy more may take longer than to build.
copy_build() {
  to=$1; shift
  rm -rf -- "$to"
  for from do
    [ -e "$from/CACHEDIR.TAG" ] && [ "$(du -sk "$from" | cut -f1)" -le $((2 * 1024 * 1024)) ] || continue
    copy "$from" "$to" && remove_products "$to" && find "$to" -exec touch -h -t 197001020000 {} + && return
    rm -rf -- "$to"
  done
  return 1
}
