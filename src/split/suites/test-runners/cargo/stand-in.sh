#!/usr/bin/env bash
# Cargo starts this script in the place of each test program (as its runner, with the word `program` first) and of
# rustdoc. So the call keeps its packages and features, and each unit gets cargo's own folder and variables. This needs
# bash, since dash drops variables such as CARGO_BIN_EXE_my-tool.
#
# Cargo starts the units in a fixed order, which numbers them. The file `part` beside this script has a line
# `NUMBER HEADING` for each unit that is to run. Without that file, the units are only listed.
mw_folder=${0%/*}
mw_report=$mw_folder/out/report

section() {
  printf '\n\036meshwork %s\n' "$*" >>"$mw_report"
}

# The user's arguments for the tests end with a marker. After it, a quiet cargo adds --quiet unless `harness = false`.
read_program_call() {
  mw_kind=program
  mw_name=$1
  while [ $# -gt 0 ] && [ "$1" != @marker@ ]; do
    mw_words+=("$1")
    shift
  done
  if [ "${2-}" = --quiet ]; then
    mw_kind=harness
    [ -e "$mw_folder/quiet" ] && mw_words+=(--quiet)
  fi
}

# Doctests must not be run through this script once more, so its name leaves the arguments, as does the marker.
read_rustdoc_call() {
  local is_after_marker=
  mw_kind=
  mw_words=(rustdoc)
  while [ $# -gt 0 ]; do
    case "$1 ${2-}" in
      '--test-runtool '* | '--test-runtool-arg '*) shift ;;
      '--test-args @marker@')
        mw_kind=doctests
        is_after_marker=yes
        shift
        ;;
      '--test-args --quiet')
        if [ -z "$is_after_marker" ] || [ -e "$mw_folder/quiet" ]; then mw_words+=("$1" "$2"); fi
        shift
        ;;
      *)
        [ "$1" = --crate-name ] && mw_name=$2
        mw_words+=("$1")
        ;;
    esac
    shift
  done
}

list_tests() {
  [ "$mw_kind" = harness ] || return 0
  section tests
  "${mw_words[@]}" --list >>"$mw_report" </dev/null
}

# The harness refuses --ignored if the user has asked for ignored tests, and then none is skipped.
list_ignored_tests() {
  [ "$mw_kind" = harness ] || return 0
  section ignored
  "${mw_words[@]}" --list --ignored >>"$mw_report" 2>/dev/null </dev/null || true
}

run_unit() {
  local code
  [ -e "$mw_folder/quiet" ] || printf '%s\n' "$1" >&2
  section output
  "${mw_words[@]}" | tee -a "$mw_report"
  code=${PIPESTATUS[0]}
  section end "$code" "$SECONDS"
  return "$code"
}

mw_words=()
if [ "${1-}" = program ]; then read_program_call "${@:2}"; else read_rustdoc_call "$@"; fi
# A build script may call rustdoc for its own purposes.
[ -n "$mw_kind" ] || exec "${mw_words[@]}"

mw_number=0
[ -e "$mw_folder/next" ] && read -r mw_number <"$mw_folder/next"
echo $((mw_number + 1)) >"$mw_folder/next"
section unit "$mw_kind" "${CARGO_PKG_NAME-}" "$mw_name"

if [ -e "$mw_folder/part" ]; then
  mw_heading=$(sed -n "s/^$mw_number //p" "$mw_folder/part")
  [ -n "$mw_heading" ] || exit 0
  list_tests
  run_unit "$mw_heading"
else
  list_tests && list_ignored_tests
fi
