#!/bin/sh
# shellcheck disable=SC2317,SC2329
# Stands first in the PATH of a split run, under the names of compilers and build tools, and as the
# launcher `env`. It tells the run's first process of the call, and does what that answers (see
# caught-programs.ts). Outside of a split run it only starts the real program.
mw_name=${0##*/}
mw_own=${0%/*}
mw_calls='' mw_real='' mw_plain_path=''

mw_rest=$PATH:
while [ -n "$mw_rest" ]; do
  mw_entry=${mw_rest%%:*}
  mw_rest=${mw_rest#*:}
  case $mw_entry in
    # A program of this name that stands before this script is a wrapper, which has called it.
    "$mw_own") mw_real='' ;;
    */@catchers@/*) ;;
    */@session@*) mw_calls=${mw_calls:-$mw_entry/@calls@} ;;
    *)
      mw_plain_path=$mw_plain_path:$mw_entry
      mw_entry=${mw_entry:-.}/$mw_name
      [ -z "$mw_real" ] && [ -f "$mw_entry" ] && [ -x "$mw_entry" ] && mw_real=$mw_entry
      ;;
  esac
done
mw_plain_path=${mw_plain_path#:}

mw_run_uncaught() {
  PATH=$mw_plain_path
  exec "${mw_real:-$mw_name}" "$@"
}
[ -n "$mw_real" ] || mw_run_uncaught "$@"

mw_kind=${mw_own##*/}
if [ "$mw_kind" = launcher ]; then
  case ${1-} in
    *=* | */@catchers@/*) exec "$mw_real" "$@" ;;
    /*cc | /*cc-[0-9]* | /*++ | /*++-[0-9]* | /*clang | /*clang-[0-9]*) mw_real=$1 ;;
    *) exec "$mw_real" "$@" ;;
  esac
  shift
fi
if [ "$mw_kind" != tools ]; then
  case " $* " in *" -c "*) ;; *) mw_run_uncaught "$@" ;; esac
fi

mw_call=$mw_calls/$$
mw_begin_call() {
  # A process that can't see the first one, as in a sandbox, has an id that means nothing there.
  [ -n "$mw_calls" ] && read -r mw_entry <"$mw_calls/pid" && kill -0 "$mw_entry" &&
    command -p mkfifo "$mw_call.answer" &&
    printf '%s\0' "$mw_kind" "$mw_real" "$PWD" @variables@ "$@" >"$mw_call.words"
}
mw_begin_call "$@" 2>/dev/null || mw_run_uncaught "$@"

mw_tell() {
  [ -p "$mw_calls/news" ] && echo "$$ $1" 1<>"$mw_calls/news"
}

# The pipe is open only during the question, since make's job server may use any other descriptor.
mw_ask() {
  mw_tell "$1" && IFS= read -r mw_answer
}

mw_compile_here() {
  PATH=$mw_plain_path "$mw_real" "$@"
  mw_code=$?
  mw_tell "$mw_code"
  exit "$mw_code"
}

# distcc preprocesses the source, and writes its request to what it takes for ssh. Its own messages
# are dropped, since the file compiles here after any fault.
mw_make_request() {
  PATH=$mw_plain_path:${mw_own%/*} TMPDIR=$mw_call DISTCC_DIR=$mw_call DISTCC_LOG=/dev/null \
    DISTCC_HOSTS=@node DISTCC_SSH=@keeper@ DISTCC_FALLBACK=0 DISTCC_SKIP_LOCAL_RETRY=1 \
    DISTCC_BACKOFF_PERIOD=60 DISTCC_NO_REWRITE_CROSS=1 \
    distcc "$mw_real" "$@" </dev/null >"$mw_call/messages" 2>&1
}

mw_check_source() {
  PATH=$mw_plain_path "$mw_real" "$@" -fsyntax-only </dev/null >"$mw_call/messages" 2>&1 &&
    ! [ -s "$mw_call/messages" ]
}

mw_code=new
while mw_ask "$mw_code" 2>/dev/null <>"$mw_call.answer"; do
  eval "$mw_answer"
  mw_code=$?
done
mw_run_uncaught "$@"
