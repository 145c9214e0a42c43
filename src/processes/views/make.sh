# shellcheck shell=sh
# Makes a view in the mount namespace in which it runs. Its arguments are the tree, the view's own folder, the script
# that fills this folder, and the three arguments of show_folder for each folder to show. It prints "made PATH" for each
# topmost folder or link that it makes on the disk, so that the daemon can remove it later.
set -eu
tree=$1 own=$2 fill=$3
shift 3
left_out=''

# In a user namespace, root's files seem to belong to nobody, and ssh refuses such config files. So they are copied.
copy_ssh_config() {
  copy=$(mktemp -d)
  cp -r /etc/ssh/ssh_config.d/. "$copy"
  mount -t tmpfs -o mode=755 tmpfs /etc/ssh/ssh_config.d
  cp -r "$copy"/. /etc/ssh/ssh_config.d/
  rm -rf "$copy"
}

# Shows all entries of the folder $1, also the hidden ones, in the folder $2.
carry_over() {
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    to=$2/${entry##*/}
    if [ -L "$entry" ]; then
      cp -P "$entry" "$to"
    elif [ -d "$entry" ]; then
      mkdir "$to"
      mount -n --rbind "$entry" "$to"
    elif [ -e "$entry" ]; then
      : > "$to"
      mount -n --bind "$entry" "$to"
    fi
  done
}

# Covers the folder $1 with a tmpfs that has the same entries, and in which this account may make more. An empty $1
# stands for /.
cover() {
  new=$(mktemp -d)
  mount -n -t tmpfs -o mode=755 tmpfs "$new"

  # Otherwise the copy of /tmp would hold the new folder once more.
  mount -n --make-unbindable "$new"
  carry_over "$1" "$new"
  mount -n --make-private "$new"

  if [ -n "$1" ]; then
    mount -n --move "$new" "$1"
  else
    mkdir "$new/.old"
    cd "$new"
    pivot_root . .old
    umount -n -l /.old
    rmdir /.old
  fi
  rmdir "$new"
}

# Lets this account make entries in the folder $1, in the view alone, unless that would do harm.
cover_if_harmless() {
  # A cover would swallow what is written to the folder, and hide what can't be listed.
  if [ -w "$1/" ]; then return 0; fi
  if [ -x "$1/" ] && [ ! -r "$1/" ]; then return 0; fi

  if [ -L "$1" ] && [ -z "${1%/*}" ]; then
    # Where /home is a link, it becomes a folder, so that the project's path is its real one.
    link_target=$(readlink -f "$1")
    cover ''
    rm "$1"
    mkdir "$1"
    carry_over "$link_target" "$1"
  else
    cover "$1"
  fi
}

# Sets topmost_missing to the first path on the way to $1 that is no folder, or to $1 if all its parents are.
find_topmost_missing() {
  topmost_missing=$1
  while [ ! -d "${topmost_missing%/*}/" ]; do topmost_missing=${topmost_missing%/*}; done
}

# Makes the missing path $1. If its real path $2 is another one, it becomes a link to that, as it is at the origin.
make_path() {
  find_topmost_missing "$1"
  if [ "$1" != "$2" ] && mkdir -p "${1%/*}" 2>/dev/null && ln -s "$2" "$1" 2>/dev/null; then
    echo "made $topmost_missing"
  elif mkdir -p "$1" 2>/dev/null; then
    echo "made $topmost_missing"
  else
    cover_if_harmless "${topmost_missing%/*}"
    # Without a cover this fails, which ends the script and says why.
    mkdir -p "$1"
  fi
}

# This never covers a folder, since that would swallow what commands write to the home.
try_to_make_path_in_home() {
  find_topmost_missing "$1"
  if mkdir -p "$1" 2>/dev/null; then echo "made $topmost_missing"; fi
}

# Shows a folder of the tree at a path. real_path is that folder's real path in the project, and is empty for an extra
# path in this account's home, which the view may leave out.
show_folder() {
  folder=$1 shown_path=$2 real_path=$3

  if [ -z "$real_path" ]; then
    if [ ! -d "$shown_path" ]; then try_to_make_path_in_home "$shown_path"; fi
    if [ ! -d "$shown_path" ] || [ ! -x "$shown_path" ]; then
      left_out=yes
      return 0
    fi
  elif [ ! -d "$shown_path" ]; then
    make_path "$shown_path" "$real_path"
  fi

  # A link to the real path needs no mount of its own.
  if [ "$shown_path" != "$real_path" ] && [ "$shown_path" -ef "$real_path" ]; then return 0; fi
  mount -n --rbind "$tree/$folder" "$shown_path"
}

if [ "$(id -u)" != 0 ] && [ -d /etc/ssh/ssh_config.d ]; then copy_ssh_config; fi

while [ $# -gt 2 ]; do
  show_folder "$1" "$2" "$3"
  shift 3
done

mount -n -t tmpfs -o mode=700 tmpfs "$own"
cd "$own"
# mw_is_shown of places.sh looks for this file.
[ -z "$left_out" ] || : > left-out
eval "$fill"
