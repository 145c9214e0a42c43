// Creates the folder of shims (scripts that send heavy calls to meshwork), and the code that puts
// it first in PATH.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { fillScript, isShimFolder, quoted, SHIM_FOLDER_PREFIX } from '../../util/index.ts';
import { canonicalName } from '../../settings/rules/command-pattern.ts';
import { ifThere, UNREADABLE } from '../../platform/if-there.ts';
import { shownFolder } from '../../platform/current-folder.ts';
import {
  isProgram,
  passThroughScript,
  starterScript,
  writeIfChanged,
} from '../../platform/pass-through.ts';
import { ensureHome, folderForPath, type Home, homeAt } from '../../client/home-paths.ts';
import { lockedPrograms } from './lock-notes.ts';
import type { ShimParts } from './rules.ts';
import { system } from '../../platform/system/this-system.ts';
import START_FISH from './start.fish' with { type: 'text' };
import START from './start.sh' with { type: 'text' };

const HASH_CHARS = 12;
const PRIVATE_MODE = 0o700;
/** Called by this name, shim.sh takes its first argument as the program. */
const PROGRAM = 'meshwork-shim';
/**
 * Programs in these folders of a project are called by path, which bypasses the PATH, so they get
 * shell functions.
 */
const PROJECT_FOLDERS = ['.venv/bin', 'venv/bin', 'node_modules/.bin'];
/**
 * These get a shell function wherever the shell starts, since it may move into a project later.
 * Without one, `./configure` would write the paths of shims into makefiles.
 */
const USUAL_PATHS = ['./gradlew', './mvnw', './configure', '.venv/bin/pytest', '.venv/bin/python'];

/**
 * Creates the shims for a shell with this environment and the current directory. Only installed
 * programs get one, or `command -v` would find missing ones. Each set of programs has its own
 * folder, so shells don't affect each other.
 */
export function makeShims(home: Home, cliPath: string, env: NodeJS.ProcessEnv): Shims {
  const parts = JSON.parse(readFileSync(join(dirname(cliPath), 'shims.json'), 'utf8')) as ShimParts;
  // A program's rule is shell code that succeeds if a call may be heavy. Only programs with a rule
  // get a shim.
  const rules = new Map(Object.entries(parts.rules));
  if (!existsSync(home.shims)) ensureHome(home);
  const locked = lockedPrograms(home, cliPath, shownFolder());
  for (const name of locked.map((path) => canonicalName(basename(path))))
    rules.set(name, rules.get(name) ?? 'false');
  const programsIn = (folder: string): string[] =>
    (ifThere(() => readdirSync(folder), UNREADABLE) ?? []).filter(
      (name) => rules.has(canonicalName(name)) && isProgram(join(folder, name)),
    );
  // nvm finds the current version with `which node`, and would mistake a shim for the system's
  // Node.js.
  if (env['NVM_DIR']) rules.delete('node');
  const entries = [...new Set(env['PATH']?.split(':'))].filter(
    (entry) => isAbsolute(entry) && !isShimFolder(entry),
  );
  const names = [...new Set(entries.flatMap(programsIn))].toSorted();
  const inProject = PROJECT_FOLDERS.flatMap((own) =>
    programsIn(own).map((name) => `${own}/${name}`),
  );
  const paths = [
    ...USUAL_PATHS,
    ...inProject,
    ...locked.filter((path) => path.includes('/')),
  ].flatMap((path) => (path.startsWith('./') ? path : [path, `./${path}`]));

  for (const name of new Set([...names, ...paths.map((path) => basename(path)), 'bash']))
    writeIfChanged(
      join(home.shims, 'rules', name),
      `${rules.get(canonicalName(name)) ?? parts.shellRule}\n`,
    );
  const own: Readonly<Record<string, string>> = {
    home: home.path,
    socket: home.controlSocket,
    node: process.execPath,
    cli: cliPath,
  };
  const program = join(home.shims, PROGRAM);
  const script = passThroughScript(parts.script).replaceAll(
    /@(home|socket|node|cli)@/g,
    (_, name: string) => quoted(own[name] ?? ''),
  );
  // Shells of release 1.1 have links to this file in their PATH, wherever the newer shims lie.
  writeIfChanged(program, script);
  const folder = makeFolderOfShims(homeAt(folderForPath(home, env)).shims, script, names);
  const command = [process.execPath, cliPath, '--home', home.path, 'shims'];
  return { folder, program, paths: [...new Set(paths)], command };
}

/**
 * Makes the folder that goes into the PATH. Its shims are links to one starter for each program, so
 * that a shim can tell a link to any other shim of its name.
 */
function makeFolderOfShims(parent: string, script: string, names: readonly string[]): string {
  const folderFor = (text: string): string =>
    SHIM_FOLDER_PREFIX + createHash('sha256').update(text).digest('hex').slice(0, HASH_CHARS);
  writeIfChanged(join(parent, PROGRAM), script);

  const starter = starterScript({ script: quoted(join(parent, PROGRAM)) });
  const starters = folderFor(starter);
  for (const name of names.filter((one) => !existsSync(join(parent, starters, one))))
    writeIfChanged(join(parent, starters, name), starter);

  const folder = join(parent, folderFor([starters, ...names].join('/')));
  const targetOf = (name: string): string => join('..', name === PROGRAM ? '' : starters, name);
  mkdirSync(folder, { recursive: true, mode: PRIVATE_MODE });
  for (const name of [...names, PROGRAM].filter((one) => !existsSync(join(folder, one))))
    ifThere(() => symlinkSync(targetOf(name), join(folder, name)), ['EEXIST']);
  return folder;
}

/**
 * Reads the paths of the Node.js and the meshwork to which the shims of this folder hand heavy
 * calls.
 */
export function neededByShims(folder: string): string[] {
  const script = ifThere(() => readFileSync(join(folder, PROGRAM), 'utf8'), UNREADABLE) ?? '';
  const paths = / mw_node='(.*)' mw_cli='(.*)'$/m.exec(script)?.slice(1) ?? [];
  return paths.map((path) => path.replaceAll(String.raw`'\''`, "'"));
}

interface Shims {
  readonly folder: string;
  /**
   * The path of the generic shim, whose arguments are the name or path of a program and that
   * program's arguments.
   */
  readonly program: string;
  /**
   * Programs that are called by path, such as `./gradlew`, so that a shim in the PATH can't
   * intercept them.
   */
  readonly paths: readonly string[];
  /** The command line that runs `meshwork shims` for this node, without relying on the PATH. */
  readonly command: readonly string[];
}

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
 * shims from PATH.
 */
function forBashAndZsh({ folder, program, paths, command }: Shims): string {
  const shim = quoted(program);
  const call = (name: string, when: string): string =>
    `function ${name} { if [[ ${when} && -x ${shim} ]]; then ${shim} ${name} "$@"; else command ${name} "$@"; fi; }`;
  const isLogin =
    '( ${1-} == -lc || ${1-} == -cl || ${2-} == -c && ( $1 == -l || $1 == --login ) )';
  const functions = [
    ...paths.map((path) => call(path, `-x ${path}`)),
    `typeset -f bash >/dev/null || ${call('bash', isLogin)}`,
    // The scripts that activate an environment of Python put it first in the PATH, and then call
    // `hash -r`.
    `typeset -f hash >/dev/null || function hash { builtin hash "$@" || return; case $PATH in "\${VIRTUAL_ENV:-:}"/bin:*/${SHIM_FOLDER_PREFIX}* | "\${CONDA_PREFIX:-:}"/bin:*/${SHIM_FOLDER_PREFIX}*) if [[ -x ${shim} ]]; then eval "$(${command.map(quoted).join(' ')} bash)"; fi ;; esac; }`,
  ];
  return `${fillScript(START, { ...COMMON, folder: quoted(folder), functions: quoted(functions.join('\n')) })}\n`;
}

function forFish({ folder, program, paths, command }: Shims): string {
  const again = command.map(quotedForFish).join(' ');
  const abbreviations = paths
    .map((path) => `abbr --add -g -- ${path} 'meshwork-shim ${path}'`)
    .join('\n');
  return `${fillScript(START_FISH, { ...COMMON, folder: quotedForFish(folder), shim: quotedForFish(program), abbreviations, again })}\n`;
}

/**
 * For each shell, this writes the code that puts the shims first in its PATH, in place of earlier
 * ones.
 */
export const SHELL_CODE = { bash: forBashAndZsh, zsh: forBashAndZsh, fish: forFish } as const;
