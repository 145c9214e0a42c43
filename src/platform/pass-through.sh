# shellcheck shell=sh disable=SC2016,SC2034,SC3028,SC3045
# Shims and catchers share these functions. pass-through.ts puts them into their scripts.

# Bash has put its own options into SHELLOPTS and BASHOPTS. If the caller exports these, the program gets the caller's.
mw_exec() {
  case $- in *p*) case ${SHELLOPTS@a}${BASHOPTS@a} in *x*)
    while IFS= read -r -d '' mw_entry; do
      case $mw_entry in SHELLOPTS=* | BASHOPTS=*) set -- "$mw_entry" "$@" ;; esac
    done </proc/$$/environ
    exec /usr/bin/env "$@"
  esac esac
  exec "$@"
}

# Node.js resets the signals that its caller ignores, so only a shell can tell them: it can't trap those.
mw_print_ignored_signals() {
  /bin/sh -c 'for signal in HUP INT QUIT TERM USR1 USR2; do
    came=; trap came=yes $signal; kill -$signal $$; [ "$came" ] || printf "%s " $signal
  done' 2>/dev/null
}

# This sets mw_open to the open descriptors from 3 to 9, and those that the words name, as `<(…)` does.
# Shells and editors keep their own ones above 9.
mw_find_open_descriptors() {
  mw_open=''
  for mw_word in /dev/fd/3 /dev/fd/4 /dev/fd/5 /dev/fd/6 /dev/fd/7 /dev/fd/8 /dev/fd/9 "$@"; do
    case $mw_word in */dev/fd/[012]) ;; */dev/fd/[0-9]*)
      if [ -e "/dev/fd/${mw_word##*/}" ]; then mw_open="$mw_open${mw_word##*/} "; fi
    esac
  done
}

# macOS has removed the DYLD_* variables when it started this shell. loader-variables.ts has made their copy.
mw_restore_loader_variables() {
  [ -z "${MW_LOADER_VARIABLES-}" ] || eval "export $MW_LOADER_VARIABLES"
}
