import { fillScript, quoted, SHIM_FOLDER_PREFIX } from '../../util/index.ts';
import { system } from '../../platform/system/this-system.ts';
import START_FISH from './start.fish' with { type: 'text' };
import START from './start.sh' with { type: 'text' };
import type { Shims } from './folder.ts';

/**
 * The user's shell has to print this warning, since macOS removes DYLD_* before a shim or this
 * program starts.
 */
const LOADER_NOTE =
  'meshwork: macOS takes your DYLD_* variables from programs that start through a shim. Call a program that needs them by its whole path';

const COMMON = {
  prefix: SHIM_FOLDER_PREFIX,
  isMac: String(system.protectsOwnPrograms),
  loaderNote: quoted(LOADER_NOTE),
};

const quotedForFish = (text: string): string => `'${text.replaceAll(/['\\]/g, String.raw`\$&`)}'`;

/**
 * The startup code for bash and zsh. It wraps `bash` in a function, since a login shell drops the
 * shims from PATH, and for the sake of `bash scripts/test`.
 */
function forBashAndZsh({ folder, program, paths, command }: Shims): string {
  const shim = quoted(program);
  const functionFor = (name: string, when: string): string =>
    `function ${name} { if [[ ${when} && -x ${shim} ]]; then ${shim} ${name} "$@"; else command ${name} "$@"; fi; }`;

  const isLogin =
    '( ${1-} == -lc || ${1-} == -cl || ${2-} == -c && ( $1 == -l || $1 == --login ) )';
  const listed = quoted(` ${paths.join(' ')} `);
  const runsPath = `${listed} == *" \${1:-/} "* || ${listed} == *" ./\${1-} "*`;
  const functions = [
    ...paths.map((path) => functionFor(path, `-x ${path}`)),
    `typeset -f bash >/dev/null || ${functionFor('bash', `( ${isLogin} || ${runsPath} )`)}`,
    `typeset -f hash >/dev/null || ${hashFunction(shim, command)}`,
  ];

  const values = { ...COMMON, folder: quoted(folder), functions: quoted(functions.join('\n')) };
  return `${fillScript(START, values)}\n`;
}

/**
 * The scripts that activate an environment of Python put it first in the PATH, and then call
 * `hash -r`. So does `nvm use` with its Node.js. This function then puts the shims first again,
 * unless they can't be made: in a sandbox, or after nvm has removed the meshwork that made them.
 */
function hashFunction(shim: string, command: readonly string[]): string {
  const isActivated = ['"${VIRTUAL_ENV:-:}"', '"${CONDA_PREFIX:-:}"', '"${NVM_DIR:-:}"/*']
    .map((folder) => `${folder}/bin:*/${SHIM_FOLDER_PREFIX}*`)
    .join(' | ');
  const canMake = `-x ${shim} && -w ${shim} && -x ${quoted(command[0] ?? '')}`;
  // nvm does not export an NVM_DIR that the user has set.
  const make = `NVM_DIR=\${NVM_DIR-} ${command.map(quoted).join(' ')} bash`;
  const putFirst = `if [[ ${canMake} ]]; then eval "$(${make})"; fi`;
  return `function hash { builtin hash "$@" || return; case $PATH in ${isActivated}) ${putFirst} ;; esac; }`;
}

function forFish({ folder, program, paths, command }: Shims): string {
  const again = command.map(quotedForFish).join(' ');
  const abbreviations = paths
    .map((path) => `abbr --add -g -- ${path} 'meshwork-shim ${path}'`)
    .join('\n');
  const places = { folder: quotedForFish(folder), shim: quotedForFish(program) };
  return `${fillScript(START_FISH, { ...COMMON, ...places, abbreviations, again })}\n`;
}

/**
 * For each shell, this writes the code that puts the shims first in its PATH, in place of earlier
 * ones.
 */
export const SHELL_CODE = { bash: forBashAndZsh, zsh: forBashAndZsh, fish: forFish } as const;
