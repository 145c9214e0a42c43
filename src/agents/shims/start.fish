set -gx PATH @folder@ (string match -v -- '*/@prefix@*' $PATH)
# A fish function can't be named like a path, so abbreviations are used instead. They work only at the prompt.
@abbreviations@
functions -q bash; or function bash
  if string match -qr -- '^(-lc|-cl|(-l|--login) -c) ' "$argv"; and test -x @shim@; @shim@ bash $argv; else; command bash $argv; end
end
# A Python environment that is activated later puts itself first in the PATH, so the shims are put first again.
functions -q __meshwork_path; or function __meshwork_path --on-variable PATH
  if contains -- "$PATH[1]" $VIRTUAL_ENV/bin $CONDA_PREFIX/bin; and string match -q -- '*/@prefix@*' $PATH; and test -x @shim@; @again@ fish | source; end
end
if @isMac@; and set -xn | string match -q 'DYLD_*'; echo @loaderNote@ >&2; end
true
