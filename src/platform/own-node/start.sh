# shellcheck shell=sh disable=SC2016,SC2086
# This is the head of dist/cli.js. It starts that file on meshwork's own Node.js, whichever version the PATH has.
# To Node.js it is a comment, so no slash may follow an asterisk here.
# Its variables begin with mw_, since setting one that the caller exports would change it for the command.

mw_find_home() {
  mw_home=${MESHWORK_HOME-} mw_word=''
  for mw_next; do
    case $mw_word in --) break ;; --home) mw_home=$mw_next ;; esac
    case $mw_next in --home=*) mw_home=${mw_next#*=} ;; esac
    mw_word=$mw_next
  done
  [ -z "$mw_home" ] || return 0
  mw_home="${HOME-}/Library/Application Support/meshwork"
  [ -d "$mw_home" ] || mw_home=${XDG_DATA_HOME:-${HOME-}/.local/share}/meshwork
}

# The daemon notes its Node.js, which saves the search. Under sudo, the note is another user's.
mw_find_home "$@"
mw_node=''
if [ -O "$mw_home/node-js" ]; then IFS= read -r mw_node <"$mw_home/node-js"; fi

# `restart` takes the Node.js of the PATH if that is new enough, so that a node can move to a later version.
# If an old version has passed its call on, the noted path may lead to that one by now.
if [ ! -x "$mw_node" ] || [ "${MW_PASSED_ON+yes}" ] || [ "$mw_word" = restart ] || [ "${1-}" = restart ]; then
  mw_file=$(command -p readlink -f "$0")
  mw_dist=$(command -p dirname "$mw_file")
  mw_node=$(/bin/sh "$mw_dist/find-node.sh" "$mw_dist/cli.js" "$mw_node" "$(command -p dirname "$0")/node") || {
    # A shim's call still has to run.
    case " $* " in *' run --auto --shim '*) ;; *) exit 125 ;; esac
    while [ "$1" != -- ]; do shift; done
    shift
    unset MW_PASSED_ON
    exec "$@"
  }
fi
mw_flags=${MW_PASSED_ON-}
unset MW_PASSED_ON

# Dash drops exported functions and names such as `a.b`, and shells change a few others. Linux still shows the originals.
mw_count=0
mw_set_aside() {
  mw_count=$((mw_count + 1))
  export "MW_ASIDE_$mw_count=$1"
}
mw_as_calls="/^(SHELLOPTS|BASHOPTS|IFS|PS[124])=/!{/^[A-Za-z_][A-Za-z0-9_]*=/d}; s/'/'\\\\''/g; s|.*|mw_set_aside '&';|p"
[ ! -r /proc/$$/environ ] || { eval "$(LC_ALL=C exec /bin/sed -Ezn "$mw_as_calls" /proc/$$/environ)"; } 2>/dev/null

@set_aside@
exec "$mw_node" $mw_flags "$0" "$@"
