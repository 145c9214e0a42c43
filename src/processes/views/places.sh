# shellcheck shell=sh disable=SC2154
# Calls the function $1 for each path of the view, with the tree's folder that belongs there, until a call fails.
mw_each_place() { @calls@; }
# Whether the path $1 leads to the folder $2. With $3 it is a path in the home, which make.sh may have had to leave out.
mw_is_shown() { [ "$1" -ef "$2" ] || { [ -n "$3" ] && [ -e "$mw_own/left-out" ] && [ ! -x "$1" ]; }; }
