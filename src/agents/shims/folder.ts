import { hash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { isShimFolder, quoted, SHIM_FOLDER_PREFIX } from '../../util/index.ts';
import { canonicalName } from '../../settings/rules/command-pattern.ts';
import { ifThere, namesIn, textIn, UNREADABLE } from '../../platform/files/if-there.ts';
import { shownFolder } from '../../platform/files/current-folder.ts';
import {
  isProgram,
  passThroughScript,
  starterScript,
  writeIfChanged,
} from '../../platform/pass-through.ts';
import { linesToSetAside } from '../../platform/own-node/node-variables.ts';
import { ensureHome, folderForPath, type Home, homeAt } from '../../client/home-paths.ts';
import { classOfFileName } from '../../commands/rules/classes/names.ts';
import { lockedPrograms } from './lock-notes.ts';
import type { BuiltShims } from './rules.ts';

const HASH_CHARS = 12;
const PRIVATE_MODE = 0o700;
/** Called by this name, shim.sh takes its first argument as the program. */
const GENERIC_SHIM = 'meshwork-shim';
/**
 * Programs in these folders of a project are called by path, which bypasses the PATH, so they get
 * shell functions.
 */
const PROJECT_FOLDERS = ['.venv/bin', 'venv/bin', 'node_modules/.bin', 'vendor/bin', 'bin'];
/**
 * These get a shell function wherever the shell starts, since it may move into a project later.
 * Without one, `./configure` would write the paths of shims into makefiles.
 */
const USUAL_PATHS = ['./gradlew', './mvnw', './configure', '.venv/bin/pytest', '.venv/bin/python'];
/** The scripts in these folders get one if their names say check or build. */
const SCRIPT_FOLDERS = ['.', 'scripts', 'script', 'bin'];

export interface Shims {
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
 * Creates the shims for a shell with this environment and the current directory. Only installed
 * programs get one, or `command -v` would find missing ones. Each set of programs has its own
 * folder, so shells don't affect each other.
 */
export function makeShims(home: Home, cliPath: string, env: NodeJS.ProcessEnv): Shims {
  const built = JSON.parse(
    readFileSync(join(dirname(cliPath), 'shims.json'), 'utf8'),
  ) as BuiltShims;
  if (!existsSync(home.shims)) ensureHome(home);

  const locked = lockedPrograms(home, cliPath, shownFolder());
  const rules = rulesFor(built, locked, env);
  const names = programsInPath(env, rules);
  const paths = programsCalledByPath(locked, rules);

  const namesWithRule = new Set([...names, ...paths.map((path) => basename(path)), 'bash']);
  for (const name of namesWithRule) {
    const rule = rules.get(canonicalName(name)) ?? built.shellRule;
    writeIfChanged(join(home.shims, 'rules', name), `${rule}\n`);
  }

  const program = join(home.shims, GENERIC_SHIM);
  const script = shimScriptFor(built.script, home, cliPath);
  writeIfChanged(program, script);

  const homeWithPlainPath = homeAt(folderForPath(home, env));
  const folder = makeFolderOfShims(homeWithPlainPath.shims, script, names);
  const command = [cliPath, '--home', home.path, 'shims'];
  return { folder, program, paths, command };
}

/**
 * By the name of each program that gets a shim: shell code that succeeds if a call of it may be
 * heavy.
 */
type Rules = ReadonlyMap<string, string>;

const NEVER_HEAVY = 'false';

/** @param locked the programs to which the project gives locks, which need a shim even if light */
function rulesFor(built: BuiltShims, locked: readonly string[], env: NodeJS.ProcessEnv): Rules {
  const rules = new Map(Object.entries(built.rules));
  for (const name of locked.map((path) => canonicalName(basename(path))))
    if (!rules.has(name)) rules.set(name, NEVER_HEAVY);

  // nvm finds the current version with `which node`, and would mistake a shim for the system's
  // Node.js.
  if (env['NVM_DIR']) rules.delete('node');
  return rules;
}

function programsInPath(env: NodeJS.ProcessEnv, rules: Rules): string[] {
  const folders = [...new Set(env['PATH']?.split(':'))].filter(
    (entry) => isAbsolute(entry) && !isShimFolder(entry),
  );
  return [...new Set(folders.flatMap((folder) => programsIn(folder, rules)))].toSorted();
}

/** Each path is given with `./`, and also without if it was found so. */
function programsCalledByPath(locked: readonly string[], rules: Rules): string[] {
  const inProject = PROJECT_FOLDERS.flatMap((folder) =>
    programsIn(folder, rules).map((name) => `${folder}/${name}`),
  );
  const scripts = SCRIPT_FOLDERS.flatMap((folder) =>
    namesIn(folder, UNREADABLE)
      .filter((name) => classOfFileName(name) === 'heavy')
      .map((name) => `${folder}/${name}`)
      .filter((path) => path.endsWith('.sh') || isProgram(path)),
  );
  const lockedPaths = locked.filter((path) => path.includes('/'));
  const paths = [...USUAL_PATHS, ...inProject, ...scripts, ...lockedPaths];
  const spellings = paths.flatMap((path) => (path.startsWith('./') ? path : [path, `./${path}`]));
  return [...new Set(spellings)];
}

const programsIn = (folder: string, rules: Rules): string[] =>
  namesIn(folder, UNREADABLE).filter(
    (name) => rules.has(canonicalName(name)) && isProgram(join(folder, name)),
  );

function shimScriptFor(template: string, home: Home, cliPath: string): string {
  const paths: Readonly<Record<string, string>> = {
    home: home.path,
    socket: home.controlSocket,
    node: process.execPath,
    cli: cliPath,
  };
  const script = template.replace('@set_aside@', () => linesToSetAside().join('\n'));
  return passThroughScript(script).replaceAll(/@(home|socket|node|cli)@/g, (_, name: string) =>
    quoted(paths[name] ?? ''),
  );
}

/**
 * Makes the folder that goes into the PATH. Its shims are links to one starter for each program, so
 * that a shim can tell a link to any other shim of its name.
 */
function makeFolderOfShims(parent: string, script: string, names: readonly string[]): string {
  const folderNameFor = (text: string): string =>
    SHIM_FOLDER_PREFIX + hash('sha256', text, 'hex').slice(0, HASH_CHARS);
  writeIfChanged(join(parent, GENERIC_SHIM), script);

  const starter = starterScript({ script: quoted(join(parent, GENERIC_SHIM)) });
  const startersName = folderNameFor(starter);
  for (const name of names.filter((one) => !existsSync(join(parent, startersName, one))))
    writeIfChanged(join(parent, startersName, name), starter);

  const folder = join(parent, folderNameFor([startersName, ...names].join('/')));
  const targetOf = (name: string): string =>
    join('..', name === GENERIC_SHIM ? '' : startersName, name);
  mkdirSync(folder, { recursive: true, mode: PRIVATE_MODE });
  for (const name of [...names, GENERIC_SHIM].filter((one) => !existsSync(join(folder, one))))
    ifThere(() => symlinkSync(targetOf(name), join(folder, name)), ['EEXIST']);
  return folder;
}

/** Reads the path of the meshwork to which the shims of this folder hand heavy calls. */
export function programOfShims(folder: string): string | undefined {
  const script = textIn(join(folder, GENERIC_SHIM), UNREADABLE) ?? '';
  return / mw_cli='(.*)'$/m.exec(script)?.[1]?.replaceAll(String.raw`'\''`, "'");
}
