# shellcheck shell=sh
# Prints the first Node.js of this machine that succeeds with the given arguments. The PATH of a service or of a command
# through ssh lacks what installers such as nvm have put there, since only interactive shells start those.
for node in "$(command -v node)" /usr/local/bin/node /opt/homebrew/bin/node "$HOME"/.volta/bin/node "$HOME"/.local/bin/node \
  "$HOME"/.nvm/versions/node/*/bin/node "$HOME"/.config/nvm/versions/node/*/bin/node \
  "$HOME"/.local/share/fnm/node-versions/*/installation/bin/node \
  "$HOME/Library/Application Support"/fnm/node-versions/*/installation/bin/node "$HOME"/.fnm/node-versions/*/installation/bin/node \
  "$HOME"/.local/share/mise/installs/node/*/bin/node "$HOME"/.asdf/installs/nodejs/*/bin/node \
  /opt/homebrew/opt/node@*/bin/node /usr/local/opt/node@*/bin/node; do
  if [ -x "$node" ] && "$node" "$@" </dev/null >/dev/null 2>&1; then printf '%s\n' "$node"; exit; fi
done
exit 1
