set -gx PATH @folder@ (string match -v -- '*/@prefix@*' $PATH)
# No function of fish can be named like a path, so abbreviations stand in, which work at the prompt alone.
@abbreviations@
functions -q bash; or function bash
  if string match -qr -- '^(-lc|-cl|(-l|--login) -c) ' "$argv"; and test -x @shim@; @shim@ bash $argv; else; command bash $argv; end
end
if @isMac@; and set -xn | string match -q 'DYLD_*'; echo @loaderNote@ >&2; end
true
