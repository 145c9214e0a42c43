# shellcheck shell=bash disable=SC2207
# macOS has bash 3.2, without `compopt` or `mapfile`.
_meshwork() {
  local line cur=${COMP_WORDS[COMP_CWORD]} IFS=$'\n'
  COMPREPLY=()
  while read -r line; do
    case $line in
      ':command '*)
        local at=$((${line#:command } + 1))
        if type _command_offset >/dev/null 2>&1; then IFS=$' \t\n'; _command_offset "$at"
        elif [ "$at" = "$COMP_CWORD" ]; then COMPREPLY=($(compgen -c -- "$cur"))
        else COMPREPLY=($(compgen -f -- "$cur")); fi
        return ;;
      :files) COMPREPLY=($(compgen -f -- "$cur")); return ;;
      :folders) COMPREPLY=($(compgen -d -- "$cur")); return ;;
      *) COMPREPLY+=("${line%%$'\t'*}") ;;
    esac
  done < <(meshwork complete -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -F _meshwork meshwork mw
