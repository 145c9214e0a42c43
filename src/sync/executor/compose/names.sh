# shellcheck shell=sh disable=SC1007,SC2016,SC2034,SC2154
# The part of wrapper.sh that finds whose a name is. mw_name is a word such as volume.app_data.
mw_top=${mw_own%/*}
mw_origin=${mw_own##*/}
mw_label=com.docker.compose.project
mw_engine=${mw_tool%?compose}
if [ -z "$mw_engine_call" ]; then
  command -v "$mw_engine" >/dev/null || mw_engine=podman
  case $0 in */sudo) mw_engine_call="sudo $mw_engine" ;; *) mw_engine_call=$mw_engine ;; esac
fi

mw_name_of() { cat "$1/name" 2>/dev/null || echo 'another machine'; }
mw_subject() { echo "on $(mw_name_of "$mw_top/$mw_node"), the ${mw_name%%.*} ${mw_name#*.}"; }
mw_claim() { echo "run \`MW_CLAIM=$mw_project $mw_tool ps\` once, with the same options"; }

mw_refuse() {
  echo "meshwork: $(mw_subject) $1. Nothing was run. $2" >&2
  exit 125
}

mw_refuse_shared() {
  mw_refuse "belongs to $(mw_name_of "$mw_record"), and both machines would share it, since its name is fixed" \
    "Leave that name out of compose's files, variables and options, or choose another on this machine. To take it over with its data, $(mw_claim)"
}

mw_has_all_names() {
  for mw_each in "$mw_top"/names/*; do
    [ ! -L "$mw_each" ] || [ "$mw_each" -ef "$mw_own" ] || return
  done
}

# Succeeds if no other origin has had a tree here since there are records. A builder that is a Mac counts as another
# one, since somebody may work at it.
mw_is_only_origin() {
  for mw_each in "$mw_top"/*; do
    case ${mw_each##*/} in names | "$mw_node" | "$mw_origin") ;; *) return 1 ;; esac
  done
  [ "$mw_origin" = "$mw_node" ] || [ "$(uname)" != Darwin ]
}

# The trees of another origin may have expired before there were records, but its volumes have not.
mw_log_has_other_origin() {
  cat "$mw_audit"* 2>/dev/null | grep -E '"cwd":"[^"]*/(for|meshwork-projects)/' | grep -qvF "\"by\":\"$mw_origin\""
}

# Prints the engine's JSON for all that has the kind mw_kind and the name mw_name. Fails if the engine does not answer.
mw_inspect() {
  case $mw_name in
    project.*) mw_filter=label=$mw_label=${mw_name#*.} ;;
    image.*) mw_filter=reference=${mw_name#*.} ;;
    *) mw_filter="name=^/?${mw_name#*.}\$" ;;
  esac
  case $mw_kind in container) mw_list='ls --all' ;; *) mw_list='ls' ;; esac
  mw_ids=$(eval "$mw_engine_call $mw_kind $mw_list -q --filter \"\$mw_filter\"" </dev/null) || return
  [ -z "$mw_ids" ] || eval "$mw_engine_call $mw_kind inspect \$mw_ids" </dev/null
}

mw_real_path() { (cd -P "$1" 2>/dev/null && pwd) || echo "$1"; }

# Succeeds if the JSON on stdin has a container whose compose file lies neither in a tree nor in this call's folder.
mw_has_local_container() {
  sed -n "s/.*\"$mw_label.working_dir\": *\"\([^\"]*\).*/\1/p" | while read -r mw_path; do
    mw_real_path "$mw_path"
  done | grep -vxF "$(mw_real_path "$mw_folder")" | grep -qvF "$mw_trees/"
}

# Prints in UTC when the things in the JSON on stdin were made. The `date` of macOS has no -d, but its engines use UTC.
mw_times_of_making() {
  sed -n 's/^ *"[Cc]reated\(At\)*": "\(.*\)".*/\2/p' | while read -r mw_time; do
    case $mw_time in *Z) echo "${mw_time%%[.Z]*}" ;; *) date -u -d "$mw_time" +%FT%T 2>/dev/null ;; esac
  done
}

# Sets mw_maker to the id of the node that has made what bears the name, or to nothing if that is not known. A name
# that is not in use is this origin's. Fails if the engine does not answer.
mw_find_maker() {
  mw_kind=${mw_name%%.*} mw_maker=$mw_origin
  if mw_is_only_origin && ! mw_log_has_other_origin; then return 0; fi

  if [ "$mw_kind" = project ]; then
    mw_found=$(for mw_kind in container volume; do mw_inspect "$@" || exit; done) || return
    # `down` leaves the images, and the next `up` would run them.
    [ -n "$mw_found" ] || mw_found=$(mw_kind=image && mw_inspect "$@") || return
  else
    mw_found=$(mw_inspect "$@") || return
    case $mw_found in *"\"$mw_label\": \"$mw_project\""*) return 0 ;; esac
  fi
  [ -n "$mw_found" ] || return 0

  mw_maker=$mw_node
  printf '%s\n' "$mw_found" | mw_has_local_container && return
  mw_times=$(printf '%s\n' "$mw_found" | mw_times_of_making)
  mw_maker=$(cat "$mw_audit"* 2>/dev/null | MW_TIMES=$mw_times MW_HERE=$(pwd -P) awk @maker@)
}

# A name that holds a variable is recorded as it is written, but only while no other node has any name.
mw_take_as_written() {
  mw_record=$mw_top/names/$mw_engine.written.$(mw_normalized "$mw_name")
  if [ ! -L "$mw_record" ] && mw_has_all_names; then ln -sn "../$mw_origin" "$mw_record"; fi
  [ "$mw_record" -ef "$mw_own" ] || mw_is_only_origin ||
    mw_refuse "may be another machine's, and compose does not tell its whole name" \
      "See why \`$mw_tool config\` fails, or write the name without a variable"
}

mw_record_maker() {
  if ! mw_find_maker "$@"; then
    # The engine has said why. Only `config` works without it.
    [ "$mw_verb" != config ] || exec "$mw_program" "$@"
    exit 1
  fi
  [ -n "$mw_maker" ] || mw_refuse 'exists, and it is not known which machine has made it' \
    "On the machine whose data it is, $(mw_claim). If it is nobody's in the mesh, choose another name, as with -p"

  # Of two machines that ask at once, only one makes the link.
  mw_fault=$(ln -sn "../$mw_maker" "$mw_record" 2>&1)
  [ ! -L "$mw_record" ] || return 0
  if mw_is_only_origin && [ "$mw_maker" = "$mw_origin" ]; then exec "$mw_program" "$@"; fi
  mw_refuse "can't be recorded" "$mw_fault"
}

# Succeeds if the name is this origin's, or becomes so. Otherwise mw_record leads to its owner.
mw_take() {
  case $mw_name in
    *[!A-Za-z0-9_./:-]*) mw_take_as_written; return ;;
    */*) mw_record=$mw_top/names/$mw_engine.$(echo "$mw_name" | tr / +) ;;
    *) mw_record=$mw_top/names/$mw_engine.$mw_name ;;
  esac

  if [ "$mw_verb/${MW_CLAIM-}" = "ps/$mw_project" ]; then
    ln -sfn "../$mw_origin" "$mw_record"
  elif [ ! -L "$mw_record" ]; then
    mw_record_maker "$@"
  fi
  [ "$mw_record" -ef "$mw_own" ]
}

# Sets mw_project to the name under which compose is to run, and takes all names of that project.
mw_take_names() {
  mw_read_project "$@"
  mw_project=$mw_plain mw_name=project.$mw_plain
  # Without a project, compose says what is missing.
  [ -n "$mw_plain" ] || return 0

  if ! mw_take "$@"; then
    [ -z "$mw_is_fixed" ] || mw_refuse_shared
    mw_owner=$(mw_name_of "$mw_record")
    [ "$mw_owner" != "$(mw_name_of "$mw_own")" ] || mw_owner="an earlier node named $mw_owner (to take it over, $(mw_claim))"
    mw_why="$(mw_subject) belongs to $mw_owner"
    mw_project=$mw_plain-$(mw_normalized "$(mw_name_of "$mw_own")")
    mw_name=project.$mw_project
    mw_take "$@" || mw_refuse "belongs to another node, maybe this machine before it was set up anew" \
      "Choose another name with -p. To take it over with its data, $(mw_claim)"
    [ "$mw_verb" != up ] || echo "meshwork: $mw_why, so this machine has its own, $mw_project" >&2
    mw_names=$(mw_list_names "$@")
  fi

  for mw_name in $mw_names; do
    case $mw_name in
      project.*) ;;
      port.*) [ "$mw_verb" != up ] || mw_has_all_names || mw_tell_of_port "$@" ;;
      *) mw_take "$@" || mw_refuse_shared ;;
    esac
  done
}

# The engine's own message would send the user searching on the wrong machine.
mw_tell_of_port() {
  mw_port=${mw_name#*.}
  mw_holder=$(eval "$mw_engine_call ps --format '{{.Names}} {{.Ports}} {{.Labels}},'" </dev/null |
    grep -F ":$mw_port->" | grep -v "${mw_label}[=:]${mw_project}[], ]")
  [ -z "$mw_holder" ] ||
    echo "meshwork: on $(mw_name_of "$mw_top/$mw_node"), the container ${mw_holder%% *} has the port $mw_port, so no service of $mw_project can publish it. Stop that container on the machine that has started it, or publish another port" >&2
}

mw_settle_name() {
  # As long as all names are this origin's, compose is not asked again for a call like the last one, unless that
  # may delete something.
  mw_last=$mw_top/names/.last-$mw_origin
  eval "mw_words=\$(printf '%s ' $mw_call)"
  mw_key="$PWD $mw_words${COMPOSE_PROJECT_NAME-} ${COMPOSE_FILE-} ${MW_CLAIM-}"
  mw_last_key=
  [ ! -f "$mw_last" ] || read -r mw_plain mw_last_key <"$mw_last"
  if [ "$mw_last_key" = "$mw_key." ] && [ "$mw_verb" != down ] && mw_has_all_names; then
    mw_project=$mw_plain
  else
    mw_take_names "$@"
    [ -z "$mw_plain" ] || echo "$mw_plain $mw_key." >"$mw_last"
  fi

  # This node's own user passes no wrapper, and may have begun to use the name since it was recorded.
  case $mw_verb in up | down) ;; *) return ;; esac
  ! mw_is_only_origin || return
  mw_find_files
  mw_name=project.$mw_project mw_kind=container
  ! mw_inspect "$@" 2>/dev/null | mw_has_local_container ||
    mw_refuse 'has containers that were started there, from another folder' 'Remove them there, or choose another name with -p'
}
