#!/bin/sh
# shellcheck disable=SC2154
# Stands first in the PATH of a split run, under the name of a program. It hands calls that may run tests to meshwork,
# and restores the variables by which runners within Node.js and Python are caught, since scripts often replace those.
# Outside of a split run it only starts the real program, so a build tree that has noted its path goes on working.
# Its starter has set mw_name.
@pass_through@
mw_restore_loader_variables

mw_session=
mw_path=
mw_rest=$PATH:
# The real program may be a version manager that searches the PATH again, so this script's folder leaves the PATH.
while [ -n "$mw_rest" ]; do
  mw_entry=${mw_rest%%:*}
  mw_rest=${mw_rest#*:}
  [ "$mw_entry/$mw_name" -ef "$0" ] && continue
  mw_path=$mw_path:$mw_entry
  case $mw_entry in
    */meshwork-split-*) [ -z "$mw_session" ] && [ -x "$mw_entry/call" ] && mw_session=$mw_entry ;;
  esac
done
PATH=${mw_path#:}
[ -n "$mw_session" ] || mw_exec "$mw_name" "$@"

case $mw_name in
  node)
    # Within Node.js, these can't be told from its own descriptors.
    mw_find_open_descriptors "$@"
    [ -z "$mw_open" ] || export MW_OPEN_DESCRIPTORS="$$:$mw_open"
    mw_catcher=--require=\"@node_catcher@\"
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
  ctest) mw_exec "$mw_session/call" ctest 1 ctest "$@" ;;
  *)
    for mw_word; do
      case $mw_word in
        test | t) mw_exec "$mw_session/call" "$mw_name" 1 "$mw_name" "$@" ;;
      esac
    done
    ;;
esac
mw_exec "$mw_name" "$@"
