#!/bin/sh
# Stands first in the PATH of a split run, under the name of the runner that the project's [split] describes. It hands a
# call to meshwork only if the lines of [split] stand for it, and starts the real program for any other.
@pass_through@
mw_restore_loader_variables

mw_own=${0%/*}
mw_rest=$PATH:
mw_path=
# The real program may be a version manager that searches the PATH again, so this script's folder leaves the PATH.
while [ -n "$mw_rest" ]; do
  [ "${mw_rest%%:*}" = "$mw_own" ] || mw_path=$mw_path:${mw_rest%%:*}
  mw_rest=${mw_rest#*:}
done
PATH=${mw_path#:}

# Each word ends with a newline, so that `a b` differs from `a` and `b`.
mw_words=$(printf '%s\n' "${0##*/}" "$@" .)
mw_root=@root@
if [ "$(pwd -P)" = "$mw_root" ]; then
  # shellcheck disable=SC2043
  for mw_call in @calls@; do
    [ "$mw_words" = "$mw_call" ] && mw_exec "${mw_own%/*}/call" @runner@ 1 "${0##*/}" "$@"
  done
fi
mw_exec "${0##*/}" "$@"
