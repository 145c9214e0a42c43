# shellcheck shell=sh
# scripts/test and scripts/demo read this first, since an older Node.js would fail on their code without a reason.

# Takes the oldest minor version of Node.js 22 that will do.
require_node() {
  if ! command -v node >/dev/null || ! command -v npm >/dev/null; then
    echo "$0: needs Node.js 20.19 or newer and npm (https://nodejs.org)" >&2
    exit 1
  fi
  if ! node -e 'const [a, b] = process.versions.node.split(".").map(Number); process.exit((a === 20 && b >= 19) || (a === 22 && b >= Number(process.argv[1])) || a > 22 ? 0 : 1)' "$1"; then
    echo "$0: needs Node.js 20.19 or a later 20.x, or 22.$1 or newer; this is $(node --version)" >&2
    exit 1
  fi
}
