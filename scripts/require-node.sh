# shellcheck shell=sh
# scripts/test and scripts/demo read this first, since an older Node.js would fail on their code without a reason.

if ! command -v node >/dev/null || ! command -v npm >/dev/null; then
  echo "$0: needs Node.js 26 or newer and npm (https://nodejs.org)" >&2
  exit 1
fi
if ! node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)'; then
  echo "$0: needs Node.js 26 or newer; this is $(node --version)" >&2
  exit 1
fi
