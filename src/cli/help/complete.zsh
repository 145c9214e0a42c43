#compdef meshwork mw
_meshwork() {
  local -a lines
  lines=("${(@f)$(meshwork complete -- "${(@Q)words[2,CURRENT]}" 2>/dev/null)}")
  case $lines[1] in
    ':command '*)
      local at=$((${lines[1]#:command } + 1))
      words=("${(@)words[at+1,-1]}")
      ((CURRENT -= at))
      _normal ;;
    :files) _files ;;
    :folders) _files -/ ;;
    *)
      lines=("${(@)lines//:/\\:}")
      lines=("${(@)lines/$'\t'/:}")
      _describe meshwork lines ;;
  esac
}
if [ "${funcstack[1]}" = _meshwork ]; then _meshwork "$@"; else compdef _meshwork meshwork mw; fi
