# shellcheck shell=sh
# Both ends of `meshwork cp`. They need POSIX sh, and GNU tar, bsdtar or the tar of BusyBox.
# The stream between them is a tar archive, then `d` or `f` for a folder or a file, then a token. The command line adds
# the token once the sender has succeeded, since tar takes some archives that were cut off for whole ones.
unset CDPATH
export COPYFILE_DISABLE=1 TAR_OPTIONS='--no-unquote --exclude=.meshwork-cp.*'

# Refuses a path as it was typed. A shell has the same exit code for a mistyped command, and the page's banner of
# failures leaves that out.
refuse() {
  printf '%s\n' "$*" >&2
  exit 127
}

# refuse_missing PATH [WHERE]
refuse_missing() {
  case $1 in
  *'*'* | *'?'* | *'['*) refuse "$1: no such file or folder$2. Patterns are not expanded: name each file, or their folder" ;;
  *) refuse "$1: no such file or folder$2" ;;
  esac
}

pack() {
  case $(tar --version 2>&1) in
  # The own format of a Mac's tar has headers for extended attributes, flags and character sets, of which others warn.
  bsdtar*) tar -c --format gnutar -f - "$@" ;;
  # GNU tar ends with 1 if a file has changed while it was read, such as a log. It says so, and the archive is whole.
  *'GNU tar'*) tar -c -f - "$@" || [ $? = 1 ] ;;
  *) tar -c -f - "$@" ;;
  esac
}

# send PATH [IN_TREE]. A link that PATH names is followed; links below it stay links. IN_TREE is the same path in the
# tree of the user's project, which is taken if nothing is at PATH.
send() {
  if [ $# = 2 ] && [ ! -e "$1" ]; then
    case $1 in
    /*) outside='the machine itself' ;;
    *) outside='the home folder' ;;
    esac
    [ -e "$2" ] || refuse_missing "$1" ", neither in $outside nor in the project"
    printf '%s\n' "$1 is taken from the project, since $outside has none" >&2
    shift
  fi
  if [ -d "$1" ]; then
    cd "$1" && pack . && printf d
  elif [ -f "$1" ]; then
    cd "${1%/*}/" && pack -h "./${1##*/}" && printf f
  elif [ -e "$1" ]; then
    refuse "$1 is neither a file nor a folder"
  else
    refuse_missing "$1"
  fi
}

# each FUNCTION NEW OLD calls the function for all entries of the folder NEW. Each level has a shell of its own.
each() (
  for entry in "$2"/* "$2"/.[!.]* "$2"/..?*; do
    if [ -e "$entry" ] || [ -L "$entry" ]; then "$1" "$entry" "$3/${entry##*/}" || exit; fi
  done
)

is_folder() { [ -d "$1" ] && [ ! -L "$1" ]; }

# check NEW OLD refuses what could not be placed, before anything is changed.
check() {
  if is_folder "$1" && [ -d "$2" ]; then
    each check "$1" "$2"
  elif is_folder "$2"; then
    refuse "$2 is a folder, which no file replaces"
  elif [ -e "$2" ] && [ ! -L "$2" ] && { is_folder "$1" || [ ! -f "$2" ]; }; then
    refuse "$2 exists, and is of another kind"
  fi
}

is_same() {
  if [ -L "$1" ] || [ -L "$2" ]; then
    [ -L "$1" ] && [ -L "$2" ] && [ "$(readlink "$1")" = "$(readlink "$2")" ] && rm "$2"
  else
    cmp -s "$1" "$2"
  fi
}

# place NEW OLD. If OLD has other content, it is kept under a numbered name, as `cp --backup=numbered` does.
place() {
  if is_folder "$1" && [ -d "$2" ]; then
    chmod u+w "$1" && each place "$1" "$2"
    return
  fi
  if { [ -e "$2" ] || [ -L "$2" ]; } && ! is_same "$1" "$2"; then
    number=1
    while [ -e "$2.~$number~" ] || [ -L "$2.~$number~" ]; do number=$((number + 1)); done
    mv "$2" "$2.~$number~" || exit
    printf '%s\n' "what was at $2 is kept as $2.~$number~" >&2
  fi
  # A folder can be moved only while it may be written.
  if is_folder "$1" && [ ! -w "$1" ]; then chmod u+w "$1" && mv "$1" "$2" && chmod u-w "$2"; else mv -f "$1" "$2"; fi
}

# receive PATH NAME TOKEN. Unpacks beside the target, and moves the files into place only if the token arrived.
receive() {
  to=$1
  is_new_folder=false
  if [ -d "$to" ]; then
    to=${to%/.}
    to=${to%/}/$2
  fi
  # As with `cp -r out/ new/`, a missing folder becomes the copy of a folder, but is not made for a file.
  while [ "$to" != "${to%/}" ]; do
    to=${to%/}
    is_new_folder=true
  done
  if [ -L "$to" ] && [ -e "$to" ]; then to=$(readlink -f "$to") || exit; fi
  [ -d "${to%/*}/" ] || refuse "${to%/*}: no such folder"
  work=$(mktemp -d "${to%/*}/.meshwork-cp.XXXXXX") || exit
  trap 'chmod -R u+rwX "$work"; rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM PIPE
  mkdir "$work/new" || exit
  [ "$to" = /. ] || to=${to%/.}
  { tee /dev/fd/3 | tail -c "$((${#3} + 1))" >"$work/end"; } 3>&1 |
    { tar -x -p -o -f - -C "$work/new" && cat >/dev/null; } || exit
  case $(cat "$work/end") in
  "d$3") new=$work/new ;;
  "f$3")
    if "$is_new_folder"; then refuse "$to: no such folder"; fi
    new=$work/new/$2
    ;;
  *) exit 1 ;;
  esac
  # Clear setuid and setgid: the files have a new owner, and must not run with that owner's rights.
  find "$new" -type f \( -perm -4000 -o -perm -2000 \) -exec chmod ug-s {} + && check "$new" "$to" && place "$new" "$to"
}

"$@"
