#!/bin/sh
# shellcheck disable=SC1007,SC2016,SC2034,SC2154
# Wraps a container tool for the commands of one origin. compose-wrappers.ts explains the rules and the records.
mw_own=@own@
mw_node=@node@
mw_trees=@trees@
mw_audit=@audit@
mw_tool=${0##*/}

# The real program follows this folder in the PATH. A caller that has noted the wrapper's path may have any PATH, so the
# node's own comes last.
mw_rest=:$PATH:
mw_rest=${mw_rest##*:"${0%/*}":}
mw_program=$(PATH=${mw_rest#:}@path@ && command -v "$mw_tool") || {
  echo "$mw_tool: command not found" >&2
  exit 127
}

# Reads the mw_count words before compose's subcommand, mw_verb. mw_call becomes shell text that repeats them, and
# mw_engine_call does so for those that call the engine. Fails if this is no call of compose.
mw_read_words() {
  mw_call='"$mw_program"' mw_engine_call= mw_count=0 mw_option= mw_given_name= mw_folder= mw_files= mw_env_file=
  for mw_verb do
    # mw_option is set if the word before has announced a value.
    case $mw_tool/$mw_option/$mw_verb in
      "$mw_tool"/-*) mw_note_option "$mw_option" "$mw_verb" ;;
      sudo//-[ug]) mw_option=$mw_verb ;;
      sudo//-* | sudo//*=*) ;;
      sudo//*)
        mw_tool=${mw_verb##*/}
        case $mw_tool in @clients@) ;; *) return 1 ;; esac ;;
      "$mw_tool"//-*=*) mw_note_option "$mw_verb" "${mw_verb#*=}" ;;
      "$mw_tool"//-[pf]?*) mw_note_option "$mw_verb" "${mw_verb#-?}" ;;
      "$mw_tool"//-*)
        case $mw_verb in
          -[cfHlp] | --file | --env-file | --pro* | --ansi | --parallel | --pod* | --in-pod | --con* | --host | --url | --log-level)
            mw_option=$mw_verb ;;
        esac ;;
      *compose//*) return 0 ;;
      "$mw_tool"//compose) mw_tool="$mw_tool compose" mw_engine_call=$mw_call ;;
      *) return 1 ;;
    esac
    mw_count=$((mw_count + 1))
    mw_call="$mw_call \"\${$mw_count}\""
  done
  return 1
}

mw_note_option() {
  mw_option=
  case $1 in
    -p* | --project-name*) mw_given_name=$2 ;;
    -f* | --file*) mw_files=${mw_files:+$mw_files:}$2 ;;
    --project-directory*) mw_folder=$2 ;;
    --env-file*) mw_env_file=$2 ;;
  esac
}

# `podman compose` calls a second compose, whose name is settled.
if [ -n "${MW_COMPOSE-}" ] || ! mw_read_words "$@"; then exec "$mw_program" "$@"; fi
case $mw_verb in version | ls | help) exec "$mw_program" "$@" ;; esac
export MW_COMPOSE=1

# The functions of these two parts take the wrapper's own arguments, if they call compose or the engine.
@project@
@names@

mw_settle_name "$@"
[ "$mw_project" != "$mw_plain" ] || exec "$mw_program" "$@"

# Each word is taken from the front of the arguments, and put at their end.
for mw_word do
  shift
  [ "$mw_count" != 0 ] || set -- "$@" -p "$mw_project"
  set -- "$@" "$mw_word"
  mw_count=$((mw_count - 1))
done
exec "$mw_program" "$@"
