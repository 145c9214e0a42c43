// The code that `meshwork shims` prints for bash, zsh and fish, which puts the shims first in the shell's PATH.
import { filled, quoted, SHIM_FOLDER_PREFIX } from '../../util/index.ts';
import { system } from '../../platform/system/this-system.ts';
import START_FISH from './start.fish' with { type: 'text' };
import START from './start.sh' with { type: 'text' };

export interface Shims {
  readonly folder: string;
  /** This shim takes the name or path of a program, and its arguments. */
  readonly program: string;
  /** These programs are called by a path, such as `./gradlew`, so no folder of the PATH can stand before them. */
  readonly paths: readonly string[];
  /** The words of `meshwork shims` for this node, whatever the PATH is. */
  readonly command: readonly string[];
}

/** Only the user's shell sees these variables: they are gone before a shim or this program begins. */
const LOADER_NOTE =
  'meshwork: macOS takes your DYLD_* variables from programs that start through a shim. Call a program that needs them by its whole path';
const COMMON = {
  prefix: SHIM_FOLDER_PREFIX,
  isMac: String(system.protectsOwnPrograms),
  loaderNote: quoted(LOADER_NOTE),
};

const quotedForFish = (text: string): string => `'${text.replaceAll(/['\\]/g, String.raw`\$&`)}'`;

/** `bash` has a function because a login shell drops the shims from its PATH. */
function forBashAndZsh({ folder, program, paths, command }: Shims): string {
  const shim = quoted(program);
  const call = (name: string, when: string): string =>
    `function ${name} { if [[ ${when} && -x ${shim} ]]; then ${shim} ${name} "$@"; else command ${name} "$@"; fi; }`;
  const isLogin = '( ${1-} == -lc || ${1-} == -cl || ${2-} == -c && ( $1 == -l || $1 == --login ) )';
  const functions = [
    ...paths.map((path) => call(path, `-x ${path}`)),
    `typeset -f bash >/dev/null || ${call('bash', isLogin)}`,
    // The scripts that activate an environment of Python put it first in the PATH, and then call `hash -r`.
    `typeset -f hash >/dev/null || function hash { builtin hash "$@" || return; case $PATH in "\${VIRTUAL_ENV:-:}"/bin:*/${SHIM_FOLDER_PREFIX}* | "\${CONDA_PREFIX:-:}"/bin:*/${SHIM_FOLDER_PREFIX}*) if [[ -x ${shim} ]]; then eval "$(${command.map(quoted).join(' ')} bash)"; fi ;; esac; }`,
  ];
  return `${filled(START, { ...COMMON, folder: quoted(folder), functions: quoted(functions.join('\n')) })}\n`;
}

function forFish({ folder, program, paths, command }: Shims): string {
  const again = command.map(quotedForFish).join(' ');
  const abbreviations = paths.map((path) => `abbr --add -g -- ${path} 'meshwork-shim ${path}'`).join('\n');
  return `${filled(START_FISH, { ...COMMON, folder: quotedForFish(folder), shim: quotedForFish(program), abbreviations, again })}\n`;
}

/** For each shell, this writes the code that puts the shims first in its PATH, in place of earlier ones. */
export const SHELL_CODE = { bash: forBashAndZsh, zsh: forBashAndZsh, fish: forFish } as const;
