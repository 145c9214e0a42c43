#!/bin/sh
# shellcheck disable=SC2086,SC2154,SC2317,SC2329
# Stands first in the PATH of a split run, under the names of compilers and build tools, as `which`,
# and as the launcher `env`. It tells the run's first process of the call, and does what that answers
# (see caught-programs.ts). Outside of a split run it only starts the real program.
# Its starter has set mw_folder, mw_kind and mw_name, and mw_stands_for if it is bound to one program.
@pass_through@
mw_restore_loader_variables

mw_own=${0%/*}
mw_calls='' mw_real='' mw_plain_path=''

# This runs for each file of a build, and bash cuts a long text slowly by patterns.
mw_entries=$PATH:
set -f
IFS=:
for mw_entry in $mw_entries; do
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
unset IFS
set +f
mw_plain_path=${mw_plain_path#:}
mw_real=${mw_stands_for:-$mw_real}
[ "$mw_kind" != step ] || mw_real=/bin/sh

mw_run_uncaught() {
  PATH=$mw_plain_path
  mw_exec "${mw_real:-$mw_name}" "$@"
}
[ -n "$mw_real" ] || mw_run_uncaught "$@"

if [ "$mw_kind" = launcher ]; then
  case ${1-} in
    *=* | */@catchers@/*) mw_exec "$mw_real" "$@" ;;
    /*cc | /*cc-[0-9]* | /*++ | /*++-[0-9]* | /*clang | /*clang-[0-9]*) mw_real=$1 ;;
    *) mw_exec "$mw_real" "$@" ;;
  esac
  shift
fi

# Replaces the paths of shadow folders in mw_word by the real ones, which shadow-folders.ts has noted.
# $1 is the folder of all catchers, in the spelling to look for.
mw_leave_shadows() {
  mw_rest=$mw_word mw_word=''
  while case $mw_rest in *"$1"/*/*) ;; *) false ;; esac do
    mw_word=$mw_word${mw_rest%%"$1"/*}
    mw_rest=${mw_rest#*"$1"/}
    mw_top=${mw_rest#*/}
    mw_top=${mw_rest%%/*}/${mw_top%%[!A-Za-z0-9_.+-]*}
    mw_rest=${mw_rest#"$mw_top"}
    if { IFS= read -r mw_entry <"$1/$mw_top@programs_ending@$mw_rest"; } 2>/dev/null; then
      mw_rest=''
    else
      { IFS= read -r mw_entry <"$1/$mw_top@note_ending@"; } 2>/dev/null || mw_entry=$1/$mw_top
      case $mw_rest in /*) ;; *) mw_entry=${mw_entry:-/} ;; esac
    fi
    mw_word=$mw_word$mw_entry
  done
  mw_word=$mw_word$mw_rest
}

# A path of meshwork must not get into a program or a tree. make, its steps and `cmake -E` keep such
# paths, since they only pass them on: as the compiler that is caught in its turn, or as a PATH.
case $mw_kind:$mw_name:${1-} in step:* | tool:make:* | tool:gmake:* | tool:cmake:-E) ;; *)
  case $* in */@catchers@/*)
    mw_resolved=$(cd -P "${mw_folder%/*}" && pwd)
    # A link may have thousands of words, so they are set once, and not one by one.
    mw_words='' mw_count=0
    for mw_word do
      mw_count=$((mw_count + 1))
      case $mw_word in
        */@catchers@/*)
          mw_leave_shadows "$mw_resolved"
          mw_leave_shadows "${mw_folder%/*}"
          eval "mw_word_$mw_count=\$mw_word"
          mw_words="$mw_words \"\$mw_word_$mw_count\""
          ;;
        *) mw_words="$mw_words \"\${$mw_count}\"" ;;
      esac
    done
    eval "set -- $mw_words"
  esac
esac

case $mw_kind in
  compiler | launcher) case " $* " in *" -c "*) ;; *) mw_run_uncaught "$@" ;; esac ;;
  which) [ $# = 1 ] || mw_run_uncaught "$@" ;;
  # make exports what its command line sets.
  step) [ "${SHELL-}" != "$0" ] || unset SHELL ;;
esac

mw_call=$mw_calls/$$
mw_begin_call() {
  # A process that can't see the first one, as in a sandbox, has an id that means nothing there.
  [ -n "$mw_calls" ] && read -r mw_entry <"$mw_calls/pid" && kill -0 "$mw_entry" &&
    command -p mkfifo -m 600 "$mw_call.answer" &&
    { umask && printf '\0%s' "$mw_kind" "$mw_real" "$PWD" @variables@ "$@"; } >"$mw_call.words" &&
    [ -r "$mw_call.words" ]
}
mw_begin_call "$@" 2>/dev/null || mw_run_uncaught "$@"

mw_tell() {
  [ -p "$mw_calls/news" ] && echo "$$ $1" 1<>"$mw_calls/news"
}

# The pipe is open only during the question, since make's job server may use any other descriptor.
mw_ask() {
  mw_tell "$1" && IFS= read -r mw_answer
}

mw_run_and_exit() {
  ("$@")
  mw_code=$?
  mw_tell "$mw_code"
  exit "$mw_code"
}

mw_compile_here() {
  mw_run_and_exit mw_run_uncaught "$@"
}

# As make does, this starts a line of plain words without a shell, which might drop variables.
mw_start_step() {
  case $#:$2 in
    *[!\ [:alnum:]_@%+=:,./-]*) ;;
    2:/* | '2:env '*) mw_exec $2 ;;
  esac
  mw_exec "$mw_real" "$@"
}

# This takes ninja's path, its tree and its manifest. It fails if ninja can't read the manifest, and
# ends the call if ninja can't renew it.
mw_renew_manifest() {
  if ! "$1" -C "$2" -f "$3" -t query "$3" >/dev/null 2>&1; then
    "$1" -C "$2" -f "$3" -t targets >/dev/null 2>&1
    return
  fi
  mw_said=$(cd -P "$2" && mw_exec "$1" -j1 -f "$3" "$3")
  mw_code=$?
  [ "$mw_code" = 0 ] || { printf '%s\n' "$mw_said"; exit "$mw_code"; }
  printf %s "${mw_said%ninja: no work to do.}"
}

# Runs a command of the first process with the variables and in the folder of this call.
mw_run_aside() {
  # shellcheck source=/dev/null
  command . "$mw_call.command" 2>/dev/null || return
  (PATH=$mw_plain_path && mw_exec "$@") </dev/null >"$mw_call.output" 2>&1
}

mw_code=new
while mw_ask "$mw_code" 2>/dev/null <>"$mw_call.answer"; do
  eval "$mw_answer"
  mw_code=$?
done
mw_run_uncaught "$@"
