set -gx PATH @folder@ (string match -v -- '*/@prefix@*' $PATH)
# No function of fish can be named like a path, so abbreviations stand in, which work at the prompt alone.
@abbreviations@
functions -q bash; or function bash
  if string match -qr -- '^(-lc|-cl|(-l|--login) -c) ' "$argv"; and test -x @shim@; @shim@ bash $argv; else; command bash $argv; end
end
# An environment of Python that is activated later puts itself first in the PATH.
functions -q __meshwork_path; or function __meshwork_path --on-variable PATH
  if contains -- "$PATH[1]" $VIRTUAL_ENV/bin $CONDA_PREFIX/bin; and string match -q -- '*/@prefix@*' $PATH; and test -x @shim@; @again@ fish | source; end
end
if @isMac@; and set -xn | string match -q 'DYLD_*'; echo @loaderNote@ >&2; end
true
