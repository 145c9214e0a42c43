#!/bin/sh
# Up to release 1.1, the catchers of test runners lay in the package, and a build tree may have noted their paths. This
# script lies there now, and only starts the real program.
mw_rest=$PATH:
mw_path=
while [ -n "$mw_rest" ]; do
  [ "${mw_rest%%:*}" = "${0%/*}" ] || mw_path=$mw_path:${mw_rest%%:*}
  mw_rest=${mw_rest#*:}
done
PATH=${mw_path#:}
exec "${0##*/}" "$@"
