#!/bin/sh
# shellcheck disable=SC1090,SC2048,SC2154,SC2194,SC2195,SC3045
# This program has many names (make, npm, cargo …), under which a shell finds it before the real ones. It hands a call
# that may be heavy to `meshwork run --auto`, and any other call to the real program, without forking.
# On Linux, pass-through.ts replaces the first line so that bash runs it. It must work in any other POSIX shell, too.
# Its variables begin with mw_, since setting one that the caller exports would change it for the real program.
mw_home=@home@ mw_socket=@socket@ mw_node=@node@ mw_cli=@cli@
mw_program=${0##*/}
# The functions for `./gradlew` and the like call the shim by its own name, and give it their program as an argument.
if [ "$mw_program" = meshwork-shim ]; then mw_program=$1; shift; fi

@pass_through@

# Without the shims in the PATH, the next program of this name is the real one, and its children meet no shim.
mw_rest=$PATH: mw_path=''
while case $mw_rest in */@prefix@*) ;; *) false ;; esac; do
  mw_entry=${mw_rest%%:*} mw_rest=${mw_rest#*:}
  case $mw_entry in */@prefix@*) ;; *) mw_path=$mw_path$mw_entry: ;; esac
done
mw_path=$mw_path$mw_rest
mw_path=${mw_path%:}

# A link such as `ln -s "$(which python3)" python` was meant for the real program, and must not find itself again.
case $0 in */@prefix@* | */meshwork-shim) ;; *)
  mw_real=$(command -p readlink "$0")
  case $mw_real in '' | */meshwork-shim) ;; *) mw_program=${mw_real##*/} ;; esac
  PATH=$mw_path mw_rest=$mw_path:
  while [ "$mw_rest" ]; do
    mw_real=${mw_rest%%:*}/$mw_program mw_rest=${mw_rest#*:}
    # A link that the user has made may lead to this very script.
    [ "$mw_real" -ef "$0" ] || [ "$mw_real" -ef "$mw_home/shims/meshwork-shim" ] && continue
    [ -f "$mw_real" ] && [ -x "$mw_real" ] && mw_exec "$mw_real" "$@"
  done
  echo "meshwork: $0 leads to a shim, and the PATH has no real $mw_program. Link it to the real program" >&2
  exit 127
esac

# A wrapper may call this shim in turn, by a path that it has saved or as the next program of its name in the PATH. The
# shim is not first in the PATH then, and must not start that wrapper again.
mw_is_wrapper() {
  case $PATH in */@prefix@*)
    case :${PATH%%/@prefix@*} in *":${1%/*}:"*) return 0 ;; *) return 1 ;; esac
  esac
  case :$MW_SHIM_RAN: in *":$$=$1:"* | *":$PPID=$1:"*) return 0 ;; esac
  # A script also counts as a wrapper if it has the shim's path in its text, or uses a variable that holds that path.
  mw_is_script "$1" && command -p env | command -p sed -n '1{h;s|.*|@prefix@|p;g;}; s|^\([A-Za-z0-9_]*\)=/[^:]*/@prefix@[^:]*$|[$][{]?\1|p' |
    command -p grep -Eqf /dev/stdin "$1"
}
mw_is_script() {
  # Only bash can read just two bytes.
  case $- in *p*) read -r -n 2 mw_entry ;; *) read -r mw_entry ;; esac 2>/dev/null <"$1"
  case $mw_entry in '#!'*) ;; *) false ;; esac
}
case ${0##*/}:${PATH%%:*} in meshwork-shim:* | */@prefix@*) ;; *)
  mw_rest=$mw_path: mw_skipped=''
  while [ "$mw_rest" ]; do
    mw_real=${mw_rest%%:*}/$mw_program mw_rest=${mw_rest#*:}
    [ -f "$mw_real" ] && [ -x "$mw_real" ] || continue
    mw_is_wrapper "$mw_real" && mw_skipped=$mw_real && continue
    [ "$mw_skipped" ] && mw_program=$mw_real mw_skipped=''
    # Records the script in MW_SHIM_RAN, so that it is recognised as a wrapper if it calls this shim again.
    [ "$PATH" = "$mw_path" ] && mw_is_script "$mw_real" && export MW_SHIM_RAN="$MW_SHIM_RAN:$$=$mw_real"
    break
  done
  if [ "$mw_skipped" ] || [ ${#MW_SHIM_RAN} -gt 2000 ]; then
    echo "meshwork: ${mw_skipped:-$mw_real} and the shim $0 call each other. Have it call the real program, which \`which -a\` lists" >&2
    exit 127
  fi
esac

mw_run_real() {
  case $mw_program in @keepers@ | "$mw_keeper")
    # These programs start agents and scripts, whose commands must find the shims, so the PATH stays unchanged.
    set -f
    IFS=:
    for mw_real in $mw_path; do
      mw_real=${mw_real:-.}/$mw_program
      [ -f "$mw_real" ] && [ -x "$mw_real" ] || continue
      # A script or a version manager's stand-in may search the PATH in its turn, and would come back here.
      case $mw_real in */shims/"$mw_program" | *volta/bin/*) break ;; esac
      mw_is_script "$mw_real" && break
      mw_exec "$mw_real" "$@"
    done
  esac
  PATH=$mw_path
  mw_exec "$mw_program" "$@"
}

# `direnv export` prints a PATH for the caller's shell, which it makes from its own. Only `direnv exec` runs a command.
mw_keeper=''
if [ "$mw_program" = direnv ] && [ "$1" != exec ]; then mw_keeper=direnv; mw_run_real "$@"; fi
# A command that leaves a sandbox through the daemon may have been allowed only because of that sandbox.
[ "$SANDBOX_RUNTIME$CODEX_SANDBOX$CODEX_SANDBOX_NETWORK_DISABLED$CURSOR_SANDBOX$SANDBOX" ] && mw_run_real "$@"
# A command within a job has its slot already, and a hook of git works on an index that is locked.
[ "$MESHWORK_JOB_ID$GIT_INDEX_FILE" ] && mw_run_real "$@"
# A command that has just failed on another node runs here at once, too, but via the daemon, to see if it passes.
mw_has_failed() {
  [ -f "$mw_home/shims/failed" ] || return
  while IFS= read -r mw_entry; do [ "$mw_entry" = "$PWD $*" ] && return; done <"$mw_home/shims/failed"
  return 1
}
[ "$MESHWORK" != off ] || mw_has_failed "$mw_program" "$@" || mw_run_real "$@"
# There is no socket while the daemon is down. Under sudo it is another user's, and the job would run as that user.
[ -S "$mw_socket" ] && [ -O "$mw_socket" ] || mw_run_real "$@"
case $#:$1 in 1:--version | 1:--help | 1:-version | 1:-[Vh]) mw_run_real "$@" ;; esac
# A job would have neither the pipe of make's job server nor a file such as that of `<(…)`.
case "$MAKEFLAGS $*" in *--jobserver-* | */dev/fd/* | */proc/self/fd/*) mw_run_real "$@" ;; esac

# This succeeds if one of the words names a program or a file that may be heavy, as in `npx vitest`.
mw_names_one() {
  set -f
  IFS=' ;&|()"'\''
	'
  for mw_word in $*; do
    mw_word=${mw_word##*/}
    case $mw_word in @versioned@) mw_word=${mw_word%%[0-9-]*} ;; esac
    case ' @names@ ' in *" ${mw_word%@*} "*) return 0 ;; esac
    case -$mw_word- in @verbs@) return 0 ;; esac
  done
  return 1
}

# This succeeds if an interpreter's file may be a check or a build, as in `node scripts/build.js`.
mw_runs_check() {
  for mw_word; do
    case $mw_word in -[cep]) break ;; -*) ;; *[./]*) mw_names_one "$mw_word"; return ;; esac
  done
  return 1
}

# This succeeds if meshwork can be started. The Node.js that the daemon has noted comes first, since `restart` may have left
# a broken one behind. Either may have been replaced by another version, as with nvm.
mw_has_meshwork() {
  [ -f "$mw_cli" ] || return
  [ -O "$mw_home/node-js" ] && IFS= read -r mw_word <"$mw_home/node-js" && [ -x "$mw_word" ] && mw_node=$mw_word
  [ -x "$mw_node" ] || mw_node=$(/bin/sh "${mw_cli%/*}/find-node.sh" "$mw_cli" 2>/dev/null)
}

mw_become_meshwork() {
  @set_aside@
  mw_exec "$mw_node" "$mw_cli" "$@"
}

# This reads the rest of its input into mw_text.
mw_read_text() {
  mw_text=''
  while IFS= read -r mw_word || [ "$mw_word" ]; do mw_text="$mw_text$mw_word
"; done
}

# This sets mw_locked to the names that the project at mw_root locks or lists as heavy. They stand in a note, which counts
# only while its copy of the settings is right (lock-notes.ts). Otherwise meshwork parses the settings, or names their fault.
mw_find_locked() {
  mw_file=$mw_root/.meshwork.toml mw_note=$mw_home/shims/locks/${mw_root##*/}
  # The time counts, too, since some shells can't read the text of a file in UTF-16.
  if [ -r "$mw_note" ] && [ -r "$mw_file" ] && ! [ "$mw_file" -nt "$mw_note" ]; then
    { IFS= read -r mw_locked; mw_read_text; } <"$mw_note"
    mw_copy=$mw_text
    mw_read_text <"$mw_file"
    [ "$mw_text" = "$mw_copy" ] && return
  fi
  mw_has_meshwork && mw_locked=$(mw_become_meshwork shim-locks "$mw_home" "$mw_root" </dev/null)
}

# This succeeds if one of the words is a name that the project locks or lists as heavy. The daemon then judges the call.
mw_may_lock() {
  mw_root=$PWD
  until [ -f "$mw_root/.meshwork.toml" ]; do
    case $mw_root in /*/*) [ ! -e "$mw_root/.git" ] || return ;; *) return 1 ;; esac
    mw_root=${mw_root%/*}
  done
  [ "$mw_root" != "$HOME" ] && [ -s "$mw_root/.meshwork.toml" ] && mw_find_locked || return
  set -f
  IFS=' ;&|()"'\'
  for mw_word in $*; do
    mw_word=${mw_word##*/}
    case $mw_word in @versioned@) mw_word=${mw_word%%[0-9-]*} ;; esac
    case " $mw_locked " in *" ${mw_word:-/} "*) return 0 ;; esac
  done
  return 1
}

# The rule succeeds if the class lists may call these words heavy, and the daemon then judges the call. Each program has
# its own file, since reading the rules of all programs would take half a millisecond.
mw_rule=$mw_home/shims/rules/${mw_program##*/}
[ -f "$mw_rule" ] && . "$mw_rule" || mw_may_lock "$mw_program" "$@" || mw_run_real "$@"

# This succeeds if the tool mw_name is a language server, or formats or lints its stdin, when it gets these words.
mw_takes_text() {
  mw_call="$mw_name  $* "
  case $mw_call in @alwaysOfEditor@) return 0 ;; "$mw_name  format "* | "$mw_name  fmt "* | @linters@)
    case $mw_call in
      *' --stdin'* | *'-stdin '* | *' /dev/stdin '* | *' --lsp '* | *' --lang'*'server '*) return 0 ;;
      *' - '*) case ${mw_call%' - '*} in *' -o' | *' --output') ;; *) return 0 ;; esac ;;
    esac
  esac
  @findValuedOptions@ || return
  # A script of that name, as in `npm run prettier`, has its files in package.json.
  mw_lacks_file=$mw_is_program
  while [ $# -gt 0 ]; do
    case $1 in [-+]*) mw_word=${1#-} ;; *) return 1 ;; esac
    case " $mw_valued " in *[' -']"-${mw_word#-} "*) mw_lacks_file=true; [ $# = 1 ] || shift ;; esac
    shift
  done
  $mw_lacks_file
}

# This succeeds if an editor may wait for the call. It finds the tool behind launchers, as in `uv run --frozen black -`.
mw_serves_editor() {
  case " $* " in *' --stdio '* | *' --stdin-file'*) return 0 ;; esac
  mw_is_program=true mw_previous=''
  for mw_argument; do
    shift
    mw_name=${mw_argument##*/}
    mw_name=${mw_name%%[@=]*}
    case $mw_name in @versioned@) mw_name=${mw_name%%[0-9-]*} ;; esac
    mw_takes_text "$@" && return
    case $mw_name in
      @scriptRunners@) mw_is_program=false ;;
      run | timeout | [0-9.]*) ;;
      @launcherWords@) mw_is_program=true ;;
      # Any other word ends the search, unless it is an option or may be the value of one.
      *) case $mw_argument in -*) ;; *) case $mw_previous in -m | -- | *=* | [!-]* | '') return 1 ;; esac ;; esac ;;
    esac
    mw_previous=$mw_argument
  done
  return 1
}
# An editor freezes while a job waits for its slot, and may take a word on stderr for a part of the text.
mw_serves_editor "$mw_program" "$@" && mw_run_real "$@"

# A job would not inherit an extra descriptor, as in `make 3>log`.
mw_find_open_descriptors
[ -z "$mw_open" ] || mw_run_real "$@"
# A job consumes all of stdin, even if its command reads none. If the calling shell shares it, a loop may need it.
if [ /dev/stdin -ef "/proc/$PPID/fd/0" ]; then
  [ -f /dev/stdin ] && [ -s /dev/stdin ] && mw_run_real "$@"
  # A shell can't tell whether a pipe holds data without consuming the data.
  [ -p /dev/stdin ] && mw_run_real "$@"
fi
# A sandbox that sets no variable still forbids writing here.
true 2>/dev/null >>"$mw_home/shims/writable" || mw_run_real "$@"
mw_has_meshwork || mw_run_real "$@"
PATH=$mw_path
command -v "$mw_program" >/dev/null || mw_run_real "$@"
# A job can outlast a hangup, as under nohup. A script ignores INT and QUIT for any `make &`, without meaning to.
# Whoever ignores other signals relies on that, and a job would end by them.
case $(mw_print_ignored_signals) in
  '' | 'INT QUIT ') mw_nohup='' ;;
  'HUP ' | 'HUP INT QUIT ') mw_nohup=yes ;;
  *) mw_run_real "$@" ;;
esac
mw_become_meshwork --home "$mw_home" run --auto --shim ${mw_nohup:+--nohup} -- "$mw_program" "$@"
