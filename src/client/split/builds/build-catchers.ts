// Makes the folders that put catch-build.sh into a PATH. They lie in MESHWORK_HOME and outlast the
// run, so that a build goes on working if it has noted the path of a program, as by `which gcc`.
import { hash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { fillScript } from '../../../util/index.ts';
import { ifThere, UNREADABLE } from '../../../platform/if-there.ts';
import type { Home } from '../../types.ts';
import { BUILD_CATCHERS, findInPath, foldersOf, LAUNCHER } from '../catching.ts';
import type { Variables } from '../runner.ts';
import { SESSION_PREFIX } from '../session.ts';
import CATCH_BUILD from './catch-build.sh' with { type: 'text' };
import { CALLS_FOLDER, REQUEST_KEPT, TOLD_VARIABLES } from './caught-programs.ts';
import { failureAnswer } from './distcc-messages.ts';
import KEEP_REQUEST from './keep-request.sh' with { type: 'text' };

/** Also matches names such as `g++-12` and `aarch64-linux-gnu-gcc`. */
export const COMPILER_NAME = /^(?:[\w.]+-)*(?:g?cc|[cg]\+\+|clang(?:\+\+)?)(?:-[\d.]+)?$/;
const TOOLS: readonly string[] = ['ccache', 'cmake', 'gmake', 'make', 'meson', 'ninja'];
const KEEPER = 'meshwork-keep-request';
/**
 * The catchers are links to a file of this name, since ccache passes over such links when it looks
 * for the compiler. Otherwise it would key its cache by the catcher, and miss a new compiler.
 */
const LINKED_FILE = 'ccache';
const NAME_CHARS = 12;

/** Three folders, each of which can be put into a PATH by itself. */
export type BuildCatchers = Readonly<Record<'compilers' | 'tools' | 'launcher', string>>;

/** Only programs that the PATH has get a catcher, so that no script finds one that is missing. */
export function installBuildCatchers(home: Home, env: Variables): BuildCatchers {
  const isInstalled = (name: string): boolean => findInPath(name, env) !== null;
  const links = [
    ...compilerNamesIn(env)
      .filter(isInstalled)
      .map((name) => `compilers/${name}`),
    ...TOOLS.filter(isInstalled).map((name) => `tools/${name}`),
  ];
  const scripts = scriptsByPath();
  const digest = hash('sha256', JSON.stringify([links, scripts]));
  const folder = join(home.buildCatchers, digest.slice(0, NAME_CHARS));
  if (existsSync(folder)) return catchersIn(folder);

  mkdirSync(home.buildCatchers, { recursive: true });
  const draft = mkdtempSync(`${folder}-`);
  try {
    for (const inner of Object.values(catchersIn(draft))) mkdirSync(inner);
    for (const [path, text] of Object.entries(scripts))
      writeFileSync(join(draft, path), `${text}\n`, { mode: 0o700 });
    for (const link of links) symlinkSync(`../${LINKED_FILE}`, join(draft, link));
    // Another run may have made the same folder meanwhile.
    ifThere(() => renameSync(draft, folder), ['ENOTEMPTY', 'EEXIST']);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return catchersIn(folder);
}

const catchersIn = (folder: string): BuildCatchers => ({
  compilers: join(folder, 'compilers'),
  tools: join(folder, 'tools'),
  launcher: join(folder, 'launcher'),
});

function compilerNamesIn(env: Variables): string[] {
  const names = foldersOf(env['PATH'])
    .filter((folder) => isAbsolute(folder))
    .flatMap((folder) => ifThere(() => readdirSync(folder), UNREADABLE) ?? []);
  return [...new Set(names.filter((name) => COMPILER_NAME.test(name)))].toSorted();
}

function scriptsByPath(): Record<string, string> {
  const catcher = fillScript(CATCH_BUILD, {
    catchers: BUILD_CATCHERS,
    session: SESSION_PREFIX,
    calls: CALLS_FOLDER,
    keeper: KEEPER,
    variables: TOLD_VARIABLES.map((name) => `"\${${name}-}"`).join(' '),
  });
  return {
    [LINKED_FILE]: catcher,
    [`launcher/${LAUNCHER}`]: catcher,
    [KEEPER]: fillScript(KEEP_REQUEST, { answer: failureAnswer(REQUEST_KEPT) }),
  };
}
