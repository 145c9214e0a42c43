# shellcheck shell=sh
# Runs before a command on a node without views, for each link that has to lead from the project's path to the tree.
[ @path@ -ef @real@ ] || { printf '%s\n' @refusal@ >&2; exit 125; }
