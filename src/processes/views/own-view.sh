# shellcheck shell=sh disable=SC2123,SC2155
# Makes a view for one command, and becomes that command. Three shells run this script one after the other in one
# process: `unshare` enters new namespaces, `mount` runs make.sh there, and `start` runs the command without the right to
# mount. Each gets the script's text as $0, its step as $1, and the command's own PATH as $2, which the last restores.
# The words that run make.sh follow, and then those of the command.
mw_give_up() {
  echo 'meshwork: this machine of the cluster cannot show the project at its own path. Nothing was run' >&2
  exit 125
}

mw_step=$1 mw_command_path=$2
shift 2
case $mw_step in
  unshare)
    mw_command_path=$PATH
    PATH=@path@
    # Without the first try, a refusal would look like the command's own exit code 1.
    unshare @options@ true || mw_give_up
    exec unshare @options@ /bin/sh -c "$0" "$0" mount "$mw_command_path" "$@" ;;
  mount)
    env -i PATH="$PATH" LC_ALL=C @make@ </dev/null >/dev/null || mw_give_up
    shift @makeCount@
    exec @dropRights@ /bin/sh -c "$0" "$0" start "$mw_command_path" "$@" ;;
esac

# A background loop lives as long as the command. Its cwd in /proc gives the private folder a short path for sockets.
export MW_VIEW="$(
  cd @own@ || exit
  @ignoreSignals@
  (while kill -0 $$; do sleep 1; done) </dev/null >/dev/null 2>&1 &
  echo /proc/$!/cwd
)"
@variables@
PATH=$mw_command_path
exec "$@"
