# shellcheck shell=sh
# Runs as a child of a login shell. Each line of the report has a prefix, since profiles may print, too.
is_new_enough='const [a, b] = process.versions.node.split("."); process.exit(a > 20 || (a == 20 && b >= 19) ? 0 : 1)'
# Prints the id of a mesh and how many members it has, from the trust.json that is named.
read_trust='const { mesh_id, statements } = JSON.parse(fs.readFileSync(process.argv[1], "utf8"));
const named = (kind) => statements.filter((one) => one.kind === kind && !(one.expires < Date.now())).map(({ node }) => node);
const revoked = named("revoke");
console.log(mesh_id, new Set(named("grant").filter((node) => !revoked.includes(node))).size);'
# Prints the version and the hash of the package in the folder that is named, as `buildOf` computes them.
read_build='process.chdir(process.argv[1]);
const { version, files = [] } = JSON.parse(fs.readFileSync("package.json", "utf8"));
function filesAt(place) {
  if (!fs.existsSync(place)) return [];
  if (!fs.statSync(place).isDirectory()) return [[place, fs.readFileSync(place, "base64")]];
  return fs.readdirSync(place).sort().flatMap((name) => filesAt(path.join(place, name)));
}
const all = JSON.stringify(["package.json", ...files].flatMap(filesAt));
console.log(version, require("node:crypto").createHash("sha256").update(all).digest("hex"));'
# Succeeds if the folder that is named holds nothing but a package of meshwork.
is_package='const [, folder] = process.argv;
const { name, files } = JSON.parse(fs.readFileSync(folder + "/package.json", "utf8"));
const own = ["package.json", "node_modules", ".DS_Store", ".previous", ...files.map((path) => path.split("/")[0])];
process.exit(name === "meshwork" && fs.readdirSync(folder).every((one) => own.includes(one)) ? 0 : 1);'
say() { printf 'meshwork:%s=%s\n' "$1" "$2"; }
say system "$(uname -s)"
say machine "$(uname -m)"
say home "$HOME"
say free "$(df -Pk "$HOME" | awk 'END { print $4 }')"
say path ":$PATH:"
# A login shell may not find what installers such as nvm have put there, since only interactive shells start those.
for node in "$(command -v node)" /usr/local/bin/node /opt/homebrew/bin/node "$HOME"/.volta/bin/node "$HOME"/.local/bin/node \
  "$HOME"/.nvm/versions/node/*/bin/node "$HOME"/.local/share/fnm/node-versions/*/installation/bin/node \
  "$HOME/Library/Application Support"/fnm/node-versions/*/installation/bin/node "$HOME"/.fnm/node-versions/*/installation/bin/node; do
  [ -x "$node" ] || continue
  say version "$("$node" --version)"
  if "$node" -e "$is_new_enough"; then say node "$node"; break; fi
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
