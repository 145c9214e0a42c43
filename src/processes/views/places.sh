# shellcheck shell=sh disable=SC2154
# Calls the function $1 for each place of the view, until a call fails. It gets three arguments: the place's path, the
# tree's folder that belongs there, and a word that is empty unless this is an extra path in the account's home.
mw_each_place() { @calls@; }

# Whether a place leads to its folder of the tree. One in the home also passes if make.sh had to leave it out.
mw_is_shown() {
  if [ "$1" -ef "$2" ]; then return 0; fi
  [ -n "$3" ] && [ -e "$mw_own/left-out" ] && [ ! -x "$1" ]
}
