# shellcheck shell=sh
# Puts this node's store into pnpm's record of an install. It fails if the record has to go.
record=@record@

# Fetching the pnpm that a project pins is left to a command that needs it. The first setting is that of pnpm 10.
export npm_config_manage_package_manager_versions=false pnpm_config_pm_on_fail=ignore

if ! answer=$(pnpm store path); then
  # Until corepack has fetched a pnpm, there is none to ask. nx takes a record with any store, so it stays. It keeps its
  # date, too, by which pnpm is asked again before the next command.
  [ -f nx.json ] && pnpm --version 2>&1 | grep -q 'Network access disabled'
  exit
fi
# pnpm prints its warnings before the answer.
store=$(printf '%s\n' "$answer" | tail -n 1)

# A store's last folder is the version of its format. A pinned pnpm has the same on both sides, whichever has answered.
if grep -qs '"packageManager"' package.json; then
  store=${store%/*}/$(sed -n 's|.*storeDir.*/\(v[0-9]*\).*|\1|p' "$record")
fi

text=$(sed "s|\(storeDir\"*: \).*[^,]|\1\"$store\"|" "$record") && printf '%s\n' "$text" >"$record"
