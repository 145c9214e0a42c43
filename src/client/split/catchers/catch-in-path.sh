#!/bin/sh
# Stands first in the PATH of a split run, under the name of a program. It hands calls that may run tests to meshwork,
# and restores the variables by which runners within Node.js and Python are caught, since scripts often replace those.
# Outside of a split run it only starts the real program, so a build tree that has noted its path goes on working.
mw_name=${0##*/}
mw_own=${0%/*}
mw_session=
mw_path=
mw_rest=$PATH:
# The real program may be a version manager that searches the PATH again, so this script's folder leaves the PATH.
while [ -n "$mw_rest" ]; do
  mw_entry=${mw_rest%%:*}
  mw_rest=${mw_rest#*:}
  [ "$mw_entry" = "$mw_own" ] && continue
  mw_path=$mw_path:$mw_entry
  case $mw_entry in
    */meshwork-split-*) [ -z "$mw_session" ] && [ -x "$mw_entry/call" ] && mw_session=$mw_entry ;;
  esac
done
PATH=${mw_path#:}
[ -n "$mw_session" ] || exec "$mw_name" "$@"

case $mw_name in
  node)
    mw_catcher="--require=\"${mw_own%/*}/catch-in-node.cjs\""
    case ${NODE_OPTIONS-} in
      *catch-in-node.cjs*) ;;
      *) export NODE_OPTIONS="$mw_catcher${NODE_OPTIONS:+ $NODE_OPTIONS}" ;;
    esac
    # Under its permission model, Node.js may be forbidden to read the catcher, and would not start.
    case " $NODE_OPTIONS $* " in
      *" --permission "* | *" --experimental-permission "*) NODE_OPTIONS=${NODE_OPTIONS#"$mw_catcher"} ;;
    esac
    ;;
  coverage | python | python3 | pytest | uv)
    case :${PYTHONPATH-}: in
      *:"$mw_session/python":*) ;;
      *) export PYTHONPATH="${PYTHONPATH:+$PYTHONPATH:}$mw_session/python" ;;
    esac
    ;;
  ctest) exec "$mw_session/call" ctest 1 ctest "$@" ;;
  *)
    for mw_word; do
      case $mw_word in
        test | t) exec "$mw_session/call" "$mw_name" 1 "$mw_name" "$@" ;;
      esac
    done
    ;;
esac
exec "$mw_name" "$@"
