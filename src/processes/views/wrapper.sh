#!/bin/sh
# shellcheck disable=SC1007,SC2034
# Wraps the next program of the same name in the PATH, so that it does not reach a server outside of the view.
mw_kept=@kept@ mw_own=@own@
MW_VIEW=${MW_VIEW:-$mw_own}
mw_name=${0##*/} mw_rest=:$PATH: mw_program=
mw_rest=${mw_rest#*:"${0%/*}":}
while [ -n "$mw_rest" ] && [ -z "$mw_program" ]; do
  mw_program=${mw_rest%%:*}/$mw_name mw_rest=${mw_rest#*:}
  if [ ! -x "$mw_program" ] || [ -d "$mw_program" ] || [ "$mw_program" -ef "$0" ]; then mw_program=; fi
done
[ -n "$mw_program" ] || { echo "$mw_name: command not found" >&2; exit 127; }
# Replaces the path $1 by $2 in mw_text, where it is not part of another path and follows the text $3.
mw_swap() {
  mw_rest=$mw_text mw_text=
  while case $mw_rest in *"$3$1"*) ;; *) false;; esac; do
    mw_text=$mw_text${mw_rest%%"$3$1"*}$3 mw_rest=${mw_rest#*"$3$1"} mw_path=$1
    case $mw_text in '' | -? | *[!A-Za-z0-9_./-]) case $mw_rest in [A-Za-z0-9_.-]*) ;; *) mw_path=$2;; esac;; esac
    mw_text=$mw_text$mw_path
  done
  mw_text=$mw_text$mw_rest
}
mw_real() { @swaps@; }
@servers@
# A container tool gets the tree's real paths: as its directory, in its words, and for compose in its variables. After
# `run`, `create` and `exec` only the sources of mounts change, since other paths are the container's. Files of compose
# can't be changed, so one that spells out the path is refused: it could mount somebody's checkout.
case $mw_name in @containers@)
  mw_text=$(pwd -P); mw_real; cd "$mw_text" || exit 125
  mw_verb= mw_last= mw_compose=${mw_name#"${mw_name%-compose}"}
  for mw_text do
    shift; mw_word=$mw_text
    case $mw_verb/$mw_last/$mw_text in
      /*/compose | /*/stack) mw_compose=1;;
      /*/run | /*/create | /*/exec) case $mw_text in */*) mw_real;; *) mw_verb=$mw_text;; esac;;
      /*) mw_real;;
      */volume/*:* | *//-v?*:* | *//--volume=*:*) mw_text=${mw_word%%:*}; mw_real; mw_text=$mw_text:${mw_word#*:};;
      *) mw_real source=; mw_real src=; mw_real device=;;
    esac
    case $mw_word in --volume | -v | -[dit]v | -[dit][dit]v) mw_last=volume;; *) mw_last=;; esac
    set -- "$@" "$mw_text"
  done
  if [ -n "$mw_compose" ]; then
    for mw_file in .env *compose*.y*ml "$@"; do
      case $mw_file in *.env | *.y*ml) [ -f "$mw_file" ] || continue;; *) continue;; esac
      mw_text=$(grep -v '^ *#' "$mw_file" | grep -E '/[^:]*:|source:|device:|^[A-Za-z0-9_]*=' | sed 's|\(/[^:]*\):.*|\1|')
      mw_word=$mw_text; mw_real
      [ "$mw_text" = "$mw_word" ] && continue
      echo "meshwork: $mw_file spells out the project's path, at which the daemon of $mw_name on this node finds other files or none. Nothing was started. Write that path relative to the compose file, or give it in a variable of the command" >&2
      exit 125
    done
    for mw_variable in $(env | sed -n 's|^\([A-Za-z_][A-Za-z0-9_]*\)=.*/.*|\1|p'); do
      eval "mw_text=\${$mw_variable-}"; mw_word=$mw_text; mw_real
      [ "$mw_text" = "$mw_word" ] || export "$mw_variable=$mw_text"
    done
  fi
esac
case $mw_name in @needAccounts@)
  "$mw_program" "$@" && exit
  mw_code=$?
  echo "meshwork: $mw_name failed. On this node it can't work in a command that sees the project at its own path, since that takes a user namespace with one account. Give run or shell the option --need tool:$mw_name (in MCP: requires), and it runs without that view" >&2
  exit $mw_code
esac
exec "$mw_program" "$@"
