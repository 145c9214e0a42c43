# shellcheck shell=sh
# Makes a view in the mount namespace in which it runs. Its arguments are the tree, the view's own folder, the script
# that fills this folder, and three for each folder to show: its path in the tree, the path at which to show it, and its
# real path in the project (empty for an extra path in this account's home). In a user namespace, root's files seem to
# belong to nobody, and ssh refuses such config files, so they are copied. If this account can't make a path, the
# deepest existing parent, which may be /, is covered with a tmpfs that has the same entries plus that path.
set -eu
tree=$1 own=$2 fill=$3 left_out=''; shift 3
if [ "$(id -u)" != 0 ] && [ -d /etc/ssh/ssh_config.d ]; then
  copy=$(mktemp -d)
  cp -r /etc/ssh/ssh_config.d/. "$copy"
  mount -t tmpfs -o mode=755 tmpfs /etc/ssh/ssh_config.d
  cp -r "$copy"/. /etc/ssh/ssh_config.d/
  rm -rf "$copy"
fi
carry_over() {
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    to=$2/${entry##*/}
    if [ -L "$entry" ]; then cp -P "$entry" "$to"
    elif [ -d "$entry" ]; then mkdir "$to"; mount -n --rbind "$entry" "$to"
    elif [ -e "$entry" ]; then : > "$to"; mount -n --bind "$entry" "$to"
    fi
  done
}
cover() {
  new=$(mktemp -d); mount -n -t tmpfs -o mode=755 tmpfs "$new"
  # Otherwise the copy of /tmp would hold the new folder once more.
  mount -n --make-unbindable "$new"; carry_over "$1" "$new"; mount -n --make-private "$new"
  if [ -n "$1" ]; then mount -n --move "$new" "$1"
  else mkdir "$new/.old"; cd "$new"; pivot_root . .old; umount -n -l /.old; rmdir /.old
  fi
  rmdir "$new"
}
while [ $# -gt 2 ]; do
  missing=$2
  while [ ! -d "${missing%/*}/" ]; do missing=${missing%/*}; done
  if [ -z "$3" ]; then
    # A cover would swallow what commands write to the home, so the view leaves out this path instead.
    if [ ! -d "$2" ] && mkdir -p "$2" 2>/dev/null; then echo "made $missing"; fi
    if [ ! -d "$2" ] || [ ! -x "$2" ]; then left_out=yes; shift 3; continue; fi
  elif [ ! -d "$2" ]; then
    above=${missing%/*}
    if [ "$2" != "$3" ] && mkdir -p "${2%/*}" 2>/dev/null && ln -s "$3" "$2" 2>/dev/null; then echo "made $missing"
    elif mkdir -p "$2" 2>/dev/null; then echo "made $missing"
    else
      # A cover would swallow what is written to the folder, and hide what can't be listed. Then mkdir ends the script.
      if [ -w "$above/" ] || { [ -x "$above/" ] && [ ! -r "$above/" ]; }; then :
      elif [ -L "$above" ] && [ -z "${above%/*}" ]; then
        # Where /home is a link, it becomes a folder, so that the project's path is its real one.
        real=$(readlink -f "$above"); cover ''; rm "$above"; mkdir "$above"; carry_over "$real" "$above"
      else cover "$above"
      fi
      mkdir -p "$2"
    fi
  fi
  if [ "$2" = "$3" ] || ! [ "$2" -ef "$3" ]; then mount -n --rbind "$tree/$1" "$2"; fi
  shift 3
done
mount -n -t tmpfs -o mode=700 tmpfs "$own"
cd "$own"
[ -z "$left_out" ] || : > left-out
eval "$fill"
