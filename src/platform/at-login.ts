import { quoteArgument } from '../util/index.ts';

/**
 * A line of `sh` that has a login shell start the script in the variable LOGIN_SCRIPT, by words that
 * mean the same in every shell. They are also its stdin: a profile may end by starting another shell,
 * as with `exec zsh -l`, and csh takes no option beside `-l`.
 */
export const RUN_AT_LOGIN = [
  'export LOGIN_SCRIPT',
  'line="printenv LOGIN_SCRIPT | sh"',
  'case $SHELL in *csh) set -- -l;; *) set -- -lc "$line";; esac',
  'echo "$line" | "${SHELL:-sh}" "$@"',
].join('; ');

/** Makes a script run with the environment of a login, and without input. */
export const atLogin = (script: string): string =>
  `LOGIN_SCRIPT=${quoteArgument(`{ unset LOGIN_SCRIPT; ${script}\n} </dev/null`)}; ${RUN_AT_LOGIN}`;
