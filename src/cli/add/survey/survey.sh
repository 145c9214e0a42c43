# shellcheck shell=sh
# Runs as a child of a login shell. Each line of the report has a prefix, since profiles may print, too.
find_node=@findNode@
is_new_enough=@isNewEnough@
is_package=@isPackage@
read_build=@readBuild@
read_trust=@readTrust@
say() { printf 'meshwork:%s=%s\n' "$1" "$2"; }
# A greeting may lack its last newline.
echo
say system "$(uname -s)"
say machine "$(uname -m)"
say home "$HOME"
say free "$(df -Pk "$HOME" | awk 'END { print $4 }')"
say path ":$PATH:"
node=$(sh -c "$find_node" sh -e "$is_new_enough" @nodeVersionMin@)
say node "$node"
say version "$("${node:-$(sh -c "$find_node" sh --version)}" --version 2>/dev/null)"
# The search passes over a Node.js that can't start. The last path is where the install line tries a new one.
for program in "$(command -v node)" "$HOME"/.local/bin/node "$HOME"/.local/node-v*/bin/node; do
  [ ! -x "$program" ] || fault=$("$program" --version 2>&1) || say node_fault "$(printf '%s\n' "$fault" | head -n 1)"
done
case "$(uname -s)" in Darwin) data="$HOME/Library/Application Support" ;; *) data="${XDG_DATA_HOME:-$HOME/.local/share}" ;; esac
say meshwork_home "$MESHWORK_HOME"
mesh="${MESHWORK_HOME:-$data/meshwork}"
[ ! -e "$mesh" ] || say has_home yes
say node_home "$mesh"
missing=''
for folder in .local .local/bin .local/lib .ssh; do [ -e "$HOME/$folder" ] || missing="$missing $folder"; done
say missing "$missing"
lib="$HOME/.local/lib/meshwork"
[ ! -e "$lib/dist/cli.js" ] || say installed "$("$node" -e "$read_build" "$lib" 2>/dev/null)"
# install.sh replaces these folders. Replacing a link loses nothing.
for path in "$lib" "$lib.old"; do
  [ ! -e "$path" ] || [ -L "$path" ] || "$node" -e "$is_package" "$path" 2>/dev/null || say in_the_way "$path"
done
[ ! -e "$mesh/trust.json" ] || say mesh "$("$node" -e "$read_trust" "$mesh/trust.json" 2>/dev/null)"
