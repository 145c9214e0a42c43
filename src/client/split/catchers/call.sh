#!/bin/sh
# Every catcher of a split run ends here: call RUNNER COUNT WORD..., where the first COUNT words start the runner.
# The variables that would act on meshwork's own Node.js are passed as arguments, and the runner gets them back.
mw_options=${NODE_OPTIONS-}
mw_coverage=${NODE_V8_COVERAGE-}
unset NODE_OPTIONS NODE_V8_COVERAGE
exec @meshwork@ split-call "${0%/*}" "$mw_options" "$mw_coverage" "$@"
