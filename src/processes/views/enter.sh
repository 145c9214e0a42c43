# shellcheck shell=sh disable=SC2034,SC2086,SC2154,SC2164
# This is sourced before each command. It proves that the command stands in the tree, records it for end.sh, and keeps
# it from servers outside of the view. The caller sets mw_cwd to the command's directory by the project's real path, and
# mw_typed to that directory as the user typed it.

# The folder that build servers may fill, and the view's own folder.
mw_kept=@kept@
mw_own=@own@
# The project's path, and the names of the programs that have a wrapper.
mw_root=@root@
mw_wrapped=@wrapped@
mw_ended_chars_max=128
@places@

mw_refuse() {
  printf '%s\n' @refusal@ >&2
  exit 125
}

# Gives PWD the spelling of the user, and OLDPWD the value that it had before the `cd`.
mw_restore_pwd() {
  if [ "$mw_typed" -ef . ]; then export PWD="$mw_typed"; else export PWD; fi
  if [ -n "$mw_oldpwd" ]; then OLDPWD=$mw_oldpwd; else unset OLDPWD; fi
}

# The files of ended commands are removed only once there are many, since removing them starts a process.
mw_forget_ended_commands() {
  mw_ended=
  for mw_name in "$mw_own"/commands/*; do
    [ -d "/proc/${mw_name##*/}" ] || mw_ended="$mw_ended ${mw_name##*/}"
  done
  [ ${#mw_ended} -lt "$mw_ended_chars_max" ] || (cd "$mw_own/commands" && command -p rm -f -- $mw_ended)
}

# Appends to mw_path the wrappers of the programs in mw_folder, unless it has them already.
mw_append_wrappers() {
  for mw_name in $mw_wrapped; do
    [ -x "$mw_folder/$mw_name" ] || continue
    mw_wrapper=$mw_own/wrappers/$mw_name
    case $mw_path$mw_folder: in
      *:"$mw_wrapper":*) ;;
      *) mw_path=$mw_path$mw_wrapper: ;;
    esac
  done
}

# Each wrapper comes just before its program, so that the order of the PATH holds and a missing program stays missing.
mw_put_wrappers_into_path() {
  mw_rest=$PATH:
  mw_path=:
  while [ -n "$mw_rest" ]; do
    mw_folder=${mw_rest%%:*}
    mw_rest=${mw_rest#*:}
    if [ -d "$mw_folder" ]; then mw_append_wrappers; fi
    mw_path=$mw_path$mw_folder:
  done
  mw_path=${mw_path#:}
  PATH=${mw_path%:}
}

mw_oldpwd=${OLDPWD-}
cd -P "$mw_cwd"
mw_cd_code=$?

# The proof follows the `cd`: a mount that is dropped later no longer takes the command's directory out of the tree.
mw_each_place mw_is_shown || mw_refuse
# If the `cd` has failed, it has said why.
[ $mw_cd_code = 0 ] || exit 125
[ . -ef "$mw_cwd" ] || mw_refuse
mw_restore_pwd

: > "$mw_own/commands/$$"
mw_forget_ended_commands

# These are the lines that server-tools.ts has for single tools.
@before@
mw_put_wrappers_into_path
