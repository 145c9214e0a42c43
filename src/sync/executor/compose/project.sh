# shellcheck shell=sh disable=SC1007,SC2016,SC2034,SC2154
# The part of wrapper.sh that asks compose which names a project has.

mw_normalized() { echo "$1" | tr '[:upper:]' '[:lower:]' | LC_ALL=C sed 's/[^a-z0-9_-]//g; s/^[_-]*//'; }
mw_from_env_file() { [ ! -f "$1" ] || sed -n "s/^\(export \)*$2=[\"']*\([^\"' ]*\).*/\2/p" "$1"; }
mw_files_in() { find "$1/" -maxdepth 1 | grep -E '/([a-z]+-)?compose(\.override)?\.ya?ml$'; }

# Sets mw_folder to the project's folder, and mw_texts to what its compose files hold.
mw_find_files() {
  mw_files=${mw_files:-${COMPOSE_FILE:-$(mw_from_env_file "${mw_env_file:-.env}" COMPOSE_FILE)}}
  mw_folder=$(CDPATH= cd -- "${mw_folder:-$(dirname -- "${mw_files%%:*}")}" 2>/dev/null && pwd)
  if [ -z "$mw_files" ]; then
    while [ -n "$mw_folder" ] && ! mw_files_in "$mw_folder" >/dev/null 2>&1; do mw_folder=${mw_folder%/*}; done
    mw_files=$(mw_files_in "$mw_folder" | tr '\n' :)
  fi
  mw_texts=$(IFS=: && for mw_file in $mw_files; do [ ! -f "$mw_file" ] || cat -- "$mw_file"; done)
}

# Runs compose with the words in mw_question, unless that would use up a file that is a pipe.
mw_ask() {
  case :$mw_files: in *:-:* | *:/dev/* | *:/proc/*) return 1 ;; esac
  eval "$mw_call $mw_question" </dev/null 2>/dev/null
}

# Prints words such as project.app, volume.app_data and port.80, for the project under the name mw_project if that is
# set. Where compose does not answer, they come from the files.
mw_list_names() {
  mw_as=${mw_project:+'-p "$mw_project"'}
  {
    { mw_question="$mw_as --profile '*' config" && mw_ask "$@"; } ||
      { mw_question="$mw_as config" && mw_ask "$@"; } ||
      printf '%s\n' "$mw_texts" "${mw_chosen:+name: $mw_chosen}"
  } | awk @lister@
}

# Sets mw_names, mw_plain to the project's name, and mw_is_fixed if the user has chosen that.
mw_read_project() {
  mw_find_files
  mw_project= mw_told=
  mw_of_folder=$(mw_normalized "${mw_folder##*/}")
  mw_chosen=${COMPOSE_PROJECT_NAME:-$(mw_from_env_file "${mw_env_file:-$mw_folder/.env}" COMPOSE_PROJECT_NAME)}
  mw_names=$(mw_list_names "$@")

  # podman-compose tells the name only to podman, and version 1 of docker-compose does not tell it.
  mw_question='--podman-path /bin/echo ps'
  [ "$mw_engine" != podman ] || mw_told=$(mw_ask "$@" | sed -n 's/.*compose\.project=\([^ ]*\).*/\1/p' | tail -n 1)
  mw_told=${mw_told:-$(echo "$mw_names" | sed -n 's/^project\.//p' | tail -n 1)}
  mw_plain=${mw_given_name:-${mw_told:-${mw_chosen:-$mw_of_folder}}}

  # Compose does not say where the name comes from. That is a question only if it is also the folder's.
  mw_is_fixed=$mw_given_name$mw_chosen$(printf '%s\n' "$mw_texts" | grep '^name:')
  [ "$mw_plain" = "$mw_of_folder" ] || mw_is_fixed=yes
}
