# shellcheck shell=sh disable=SC2034,SC2086,SC2154,SC2164
# This is sourced before each command, whose directory is in mw_cwd and mw_typed. It proves that the command stands in
# the tree, records it for end.sh, and puts each wrapper into the PATH just before its program, so that the order holds
# and a missing program stays missing.
mw_kept=@kept@ mw_own=@own@ mw_root=@root@ mw_wrapped=@wrapped@ mw_ended_chars_max=128
mw_before=${OLDPWD-}
@places@
# The proof follows the `cd`: a mount that is dropped later no longer takes the command's directory out of the tree.
cd -P "$mw_cwd"; mw_code=$?
if ! mw_each_place mw_is_shown || { [ $mw_code = 0 ] && ! [ . -ef "$mw_cwd" ]; }; then printf '%s\n' @refusal@ >&2; exit 125; fi
[ $mw_code = 0 ] || exit 125
if [ "$mw_typed" -ef . ]; then export PWD="$mw_typed"; else export PWD; fi
if [ -n "$mw_before" ]; then OLDPWD=$mw_before; else unset OLDPWD; fi
: > "$mw_own/commands/$$"
mw_ended=
for mw_name in "$mw_own"/commands/*; do [ -d "/proc/${mw_name##*/}" ] || mw_ended="$mw_ended ${mw_name##*/}"; done
# The files of ended commands are removed only once there are many, since removing them starts a process.
[ ${#mw_ended} -lt "$mw_ended_chars_max" ] || (cd "$mw_own/commands" && command -p rm -f -- $mw_ended)
@before@
mw_rest=$PATH: mw_path=:
while [ -n "$mw_rest" ]; do
  mw_folder=${mw_rest%%:*} mw_rest=${mw_rest#*:}
  [ -d "$mw_folder" ] && for mw_name in $mw_wrapped; do
    [ -x "$mw_folder/$mw_name" ] || continue
    mw_wrapper=$mw_own/wrappers/$mw_name
    case $mw_path$mw_folder: in *:"$mw_wrapper":*) ;; *) mw_path=$mw_path$mw_wrapper:;; esac
  done
  mw_path=$mw_path$mw_folder:
done
mw_path=${mw_path#:}; PATH=${mw_path%:}
