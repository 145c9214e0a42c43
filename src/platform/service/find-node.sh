# shellcheck shell=sh
# Prints the first Node.js of this machine that fits. With the path of dist/cli.js as the first argument, that is one of
# version 26 or newer, and the further arguments are paths to try early. Otherwise it is one that succeeds with the
# arguments. The PATH of a service or of a command through ssh lacks what installers such as nvm have put there.
unset NODE_OPTIONS NODE_V8_COVERAGE
# Where sh is bash, it takes over the options that the caller exports in SHELLOPTS.
set +efu
case ${1-} in
  */cli.js) program=$1 noted=${2-} beside=${3-} ;;
  *) program='' noted='' beside='' ;;
esac

try() {
  # A shim of meshwork only stands for a program that comes later in the PATH.
  case $node in */meshwork-shims-*) return ;; /*) [ -x "$node" ] || return ;; *) return ;; esac
  if [ "$program" ]; then
    # The program itself would start on any version, since it passes its call on.
    case $("$node" --version </dev/null 2>/dev/null) in v2[6-9].* | v[3-9][0-9].* | v[1-9][0-9][0-9].*) ;; *) return ;; esac
  else
    "$node" "$@" </dev/null >/dev/null 2>&1 || return
  fi
  printf '%s\n' "$node"
  exit 0
}

for node in "$(command -v node)" "$noted" "$beside"; do try "$@"; done
rest=${PATH#*:}:
while [ "$rest" ]; do
  node=${rest%%:*}/node rest=${rest#*:}
  try "$@"
done
data=${XDG_DATA_HOME:-$HOME/.local/share}
for node in /usr/local/bin/node /opt/homebrew/bin/node "$HOME"/.local/bin/node \
  "${VOLTA_HOME:-$HOME/.volta}"/tools/image/node/*/bin/node "$HOME"/.volta/bin/node \
  "${NVM_DIR:-$HOME/.nvm}"/versions/node/*/bin/node "$HOME"/.config/nvm/versions/node/*/bin/node \
  "${FNM_DIR:-$data/fnm}"/node-versions/*/installation/bin/node \
  "$HOME/Library/Application Support"/fnm/node-versions/*/installation/bin/node "$HOME"/.fnm/node-versions/*/installation/bin/node \
  "${MISE_DATA_DIR:-$data/mise}"/installs/node/*/bin/node "$HOME"/.asdf/installs/nodejs/*/bin/node \
  /opt/homebrew/opt/node@*/bin/node /usr/local/opt/node@*/bin/node; do
  try "$@"
done

places='the PATH, /usr/local/bin, ~/.local/bin, and the folders of Homebrew, Volta, nvm, fnm, mise and asdf'
[ -z "$program" ] || echo "meshwork: no Node.js 26 or newer was found in $places. Install one; projects can keep their own version" >&2
exit 1
