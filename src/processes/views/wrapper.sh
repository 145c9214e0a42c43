#!/bin/sh
# shellcheck disable=SC1007,SC2034
# Wraps the next program of the same name in the PATH, so that it does not reach a server outside of the view.

# The folder that build servers may fill, and the view's own folder.
mw_kept=@kept@
mw_own=@own@
MW_VIEW=${MW_VIEW:-$mw_own}
mw_name=${0##*/}

# Sets mw_program to the first program of this name that follows the wrapper's folder in the PATH, or to nothing.
mw_find_program() {
  mw_program=
  mw_rest=:$PATH:
  mw_rest=${mw_rest#*:"${0%/*}":}
  while [ -n "$mw_rest" ] && [ -z "$mw_program" ]; do
    mw_program=${mw_rest%%:*}/$mw_name
    mw_rest=${mw_rest#*:}
    if [ ! -x "$mw_program" ] || [ -d "$mw_program" ] || [ "$mw_program" -ef "$0" ]; then mw_program=; fi
  done
}

# The functions below change mw_text in place, since to capture their output would start a process.

# Replaces the path $1 by $2 in mw_text, where it is not part of another path and follows the text $3.
mw_swap() {
  mw_rest=$mw_text
  mw_text=
  while mw_rest_contains "$3$1"; do
    mw_text=$mw_text${mw_rest%%"$3$1"*}$3
    mw_rest=${mw_rest#*"$3$1"}
    if mw_is_whole_path; then mw_text=$mw_text$2; else mw_text=$mw_text$1; fi
  done
  mw_text=$mw_text$mw_rest
}

mw_rest_contains() {
  case $mw_rest in
    *"$1"*) return 0 ;;
    *) return 1 ;;
  esac
}

# Whether what stood between mw_text and mw_rest is the beginning of a path, and ends with a whole name. A short option
# such as -v may stand right before it.
mw_is_whole_path() {
  case $mw_rest in [A-Za-z0-9_.-]*) return 1 ;; esac
  case $mw_text in
    '' | -? | *[!A-Za-z0-9_./-]) return 0 ;;
    *) return 1 ;;
  esac
}

# Replaces the project's paths in mw_text by the tree's real ones. With $1, only those that follow this text.
mw_use_real_paths() { @swaps@; }

# Translates one word of a container tool, which is in mw_text. After `run`, `create` and `exec` only the sources of
# mounts change, since other paths are the container's. From word to word, mw_verb keeps which of these three has come,
# mw_expects whether a volume is next, and mw_compose whether the tool reads compose files.
mw_translate_word() {
  mw_given=$mw_text
  case $mw_verb/$mw_expects/$mw_text in
    # The patterns that begin with a slash match until a verb has come.
    /*/compose | /*/stack)
      mw_compose=1 ;;
    /*/run | /*/create | /*/exec)
      case $mw_text in
        */*) mw_use_real_paths ;;
        *) mw_verb=$mw_text ;;
      esac ;;
    /*)
      mw_use_real_paths ;;
    # This is SOURCE:TARGET of a volume, after its option or in one word with it.
    */volume/*:* | *//-v?*:* | *//--volume=*:*)
      mw_text=${mw_given%%:*}
      mw_use_real_paths
      mw_text=$mw_text:${mw_given#*:} ;;
    # Any other word may be the value of --mount.
    *)
      mw_use_real_paths source=
      mw_use_real_paths src=
      mw_use_real_paths device= ;;
  esac

  case $mw_given in
    --volume | -v | -[dit]v | -[dit][dit]v) mw_expects=volume ;;
    *) mw_expects= ;;
  esac
}

# Files of compose can't be changed, so one that spells out the project's path is refused: it could mount somebody's
# checkout. The arguments are the words that may name such a file.
mw_check_compose_files() {
  for mw_file do
    case $mw_file in
      *.env | *.y*ml) [ -f "$mw_file" ] || continue ;;
      *) continue ;;
    esac

    # These are the lines that may name the source of a mount, without comments and without the targets of mounts.
    mw_text=$(grep -v '^ *#' "$mw_file" | grep -E '/[^:]*:|source:|device:|^[A-Za-z0-9_]*=' | sed 's|\(/[^:]*\):.*|\1|')
    mw_given=$mw_text
    mw_use_real_paths
    [ "$mw_text" = "$mw_given" ] && continue

    echo "meshwork: $mw_file spells out the project's path, at which the daemon of $mw_name on this node finds other files or none. Nothing was started. Write that path relative to the compose file, or give it in a variable of the command" >&2
    exit 125
  done
}

# A compose file may take a path from any variable, so all are translated that have a slash in their value.
mw_translate_variables() {
  for mw_variable in $(env | sed -n 's|^\([A-Za-z_][A-Za-z0-9_]*\)=.*/.*|\1|p'); do
    eval "mw_text=\${$mw_variable-}"
    mw_given=$mw_text
    mw_use_real_paths
    [ "$mw_text" = "$mw_given" ] || export "$mw_variable=$mw_text"
  done
}

# Whether mw_store_line is in the user's file $1, or in a file named $2 in or above the folders that follow.
mw_sets_store() {
  grep -qsE "$mw_store_line" "$1" && return
  mw_file=$2
  shift 2
  for mw_folder in . "$@"; do
    mw_folder=${mw_folder#--dir=}
    until [ ! -d "$mw_folder" ] || [ "$mw_folder" -ef / ]; do
      [ -f "$mw_folder/$mw_file" ] && grep -qE "$mw_store_line" "$mw_folder/$mw_file" && return
      mw_folder=$mw_folder/..
    done
  done
  return 1
}

# No hard link leaves a mount, so pnpm would make a store in the project. A variable beats all files, so it is set only
# if these name no store. Version 10 reads npm's files and variables, and later ones don't.
mw_choose_pnpm_store() {
  # The shim of a version manager would find this wrapper again.
  PATH=${PATH%%"${0%/*}":*}${PATH#*"${0%/*}":}

  # pnpm refuses to install into a node_modules that is linked from another store.
  mw_store_line='storeDir.*/\.pnpm-store/'
  mw_sets_store /dev/null node_modules/.modules.yaml "$@" && return

  mw_store_line='^[^#;]*store(-d|D)ir'
  mw_store=${PNPM_HOME:-${XDG_DATA_HOME:-$HOME/.local/share}/pnpm}/store
  mw_settings=${XDG_CONFIG_HOME:-$HOME/.config}/pnpm
  mw_sets_store "$mw_settings/config.yaml" pnpm-workspace.yaml "$@" && return
  [ -n "${PNPM_CONFIG_STORE_DIR-}" ] || export pnpm_config_store_dir="${pnpm_config_store_dir:-$mw_store}"
  mw_sets_store "$mw_settings/rc" .npmrc "$HOME" "$@" && return

  # An npm in a script warns of the next variable, so a project that a later version has installed does not get it.
  mw_store_line='packageManager.*pnpm@1[1-9]'
  mw_sets_store /dev/null node_modules/.modules.yaml "$@" && return
  [ -n "${NPM_CONFIG_STORE_DIR-}" ] || export npm_config_store_dir="${npm_config_store_dir:-$mw_store}"
}

mw_find_program
if [ -z "$mw_program" ]; then
  echo "$mw_name: command not found" >&2
  exit 127
fi

# These are the lines that server-tools.ts has for single tools.
@servers@

case $mw_name in @pnpm@) mw_choose_pnpm_store "$@" ;; esac

# The daemon of a container tool runs outside of the view. So the tool gets the tree's real paths: as its directory, in
# its words, and for compose in its variables.
case $mw_name in @containers@)
  mw_text=$(pwd -P)
  mw_use_real_paths
  cd "$mw_text" || exit 125

  mw_verb= mw_expects= mw_compose=
  case $mw_name in *-compose) mw_compose=1 ;; esac
  # Each word is taken from the front of the arguments, and its translation is put at their end.
  for mw_text do
    shift
    mw_translate_word
    set -- "$@" "$mw_text"
  done

  if [ -n "$mw_compose" ]; then
    # shellcheck disable=SC2035 # The function takes no options.
    mw_check_compose_files .env *compose*.y*ml "$@"
    mw_translate_variables
  fi
esac

# A program that switches to another account, such as sudo, is still tried. Its failure gets an explanation.
case $mw_name in @needAccounts@)
  "$mw_program" "$@" && exit
  mw_code=$?
  echo "meshwork: $mw_name failed. On this node it can't work in a command that sees the project at its own path, since that takes a user namespace with one account. Give run or shell the option --need tool:$mw_name (in MCP: requires), and it runs without that view" >&2
  exit $mw_code
esac

exec "$mw_program" "$@"
