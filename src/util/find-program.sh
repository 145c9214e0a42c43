# shellcheck shell=sh
# If the program does not exist, the message and the exit code are those of a shell.
case $1 in
  */*) [ -e "$1" ] || { printf '%s: No such file or directory\n' "$1" >&2; exit 127; };;
  *) command -v -- "$1" >/dev/null || { printf '%s: command not found\n' "$1" >&2; exit 127; };;
esac
