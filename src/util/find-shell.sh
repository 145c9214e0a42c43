# shellcheck shell=sh
# Finds the shell that the runner would use for a line, and puts that shell before the arguments.
for mw_shell in bash /bin/bash sh /bin/sh; do command -v "$mw_shell" >/dev/null && break; done
set -- "$mw_shell" -c "$@"
