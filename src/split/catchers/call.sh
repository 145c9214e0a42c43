#!/bin/sh
# shellcheck disable=SC2154,SC3045
# Every catcher of a test runner ends here: call RUNNER COUNT WORD..., where the first COUNT words start the runner.
@pass_through@
mw_restore_loader_variables

# inheritance.ts reads this.
mw_find_open_descriptors "$@"
MW_INHERITED=$(mw_print_ignored_signals; echo ":$mw_open:"; ulimit -S -n)
export MW_INHERITED

# The variables that would act on meshwork's own Node.js are passed as arguments, and the runner gets them back.
mw_options=${NODE_OPTIONS-}
mw_coverage=${NODE_V8_COVERAGE-}
unset NODE_OPTIONS NODE_V8_COVERAGE
mw_exec @stand_in@ "${0%/*}" "$mw_options" "$mw_coverage" "$@"
