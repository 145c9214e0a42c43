# shellcheck shell=bash
# A start file of bash or zsh reads this. Dash, which may read ~/.profile, gets only the PATH: it cannot even parse the
# functions, so they are inside an `eval`. An empty PATH is left alone, since it would hold nothing but shims.
if [ -n "${PATH-}" ]; then
  mw_rest=$PATH: mw_path=@folder@
  while [ -n "$mw_rest" ]; do
    case ${mw_rest%%:*} in */@prefix@*) ;; *) mw_path=$mw_path:${mw_rest%%:*} ;; esac
    mw_rest=${mw_rest#*:}
  done
  export PATH="$mw_path"
  unset mw_rest mw_path
fi
# If the shims are removed meanwhile, the functions and `checkhash` lead to the real programs.
if [ -n "${BASH_VERSION-}" ]; then shopt -s checkhash; fi
case ${BASH_VERSION-}${ZSH_VERSION-}:${SHELLOPTS-}: in :* | *:posix:*) ;; *) eval @functions@ ;; esac
if @isMac@ && export -p | grep -Eq '^[a-z]+ (-[a-zA-Z]+ )*DYLD_'; then echo @loaderNote@ >&2; fi
