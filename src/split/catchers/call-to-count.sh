#!/bin/sh
# Takes the place of a session's `call` in a job whose skipped tests are counted: call RUNNER 1 WORD...
# The command may not see meshwork's files, or a tool may have dropped the variable. The runner then starts as it is.
@pass_through@
mw_restore_loader_variables

if [ -x @node@ ] && [ -r @cli@ ] && [ -w "${MW_COUNTS_FILE-}" ]; then mw_exec "${0%/*}/stand-in" "$@"; fi
shift 2
mw_exec "$@"
