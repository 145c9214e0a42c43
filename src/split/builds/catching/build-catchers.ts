// Makes the folders that put catch-build.sh into a PATH, under the names of compilers and build
// tools.
import { realpathSync, symlinkSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { fillScript, isPlainPath, quoted } from '../../../util/index.ts';
import { namesIn, UNREADABLE } from '../../../platform/files/if-there.ts';
import {
  passThroughScript,
  starterScript,
  writeIfChanged,
} from '../../../platform/pass-through.ts';
import type { Home } from '../../../client/types.ts';
import { installCatcherFolder } from '../../catcher-folders.ts';
import { CATCHERS, LAUNCHER } from '../../catching.ts';
import { findInPath, foldersOf, type Variables } from '../../variables.ts';
import { SESSION_PREFIX } from '../../catcher-scripts.ts';
import CATCH_BUILD from './catch-build.sh' with { type: 'text' };
import { type CallKind, CALLS_FOLDER, TOLD_VARIABLES } from './caught-programs.ts';
import {
  addLinks,
  makeShadow,
  NOTE_ENDING,
  noteProgram,
  PROGRAMS_ENDING,
} from './shadow-folders.ts';

/** Also matches names such as `g++-12` and `aarch64-linux-gnu-gcc`. */
export const COMPILER_NAME = /^(?:[\w.]+-)*(?:g?cc|[cg]\+\+|clang(?:\+\+)?)(?:-[\d.]+)?$/;
export const TOOLS: readonly string[] = ['ccache', 'cmake', 'gmake', 'make', 'meson', 'ninja'];
/** A Makefile looks for these beside its compiler, also with a prefix or a version in the name. */
const TOOLCHAIN_NAME =
  /^llvm-|(?:^|-)(?:addr2line|ar|as|c\+\+filt|cpp|dsymutil|gcov|gdb|gfortran|ld(?:\.\w+)?|lipo|lld|nm|objcopy|objdump|ranlib|readelf|size|strings|strip|windres)(?:-[\d.]+)?$/;
/** configure notes these by their names, so their links can stand in the PATH of any program. */
const NOTED_BY_NAME = /(?:^|-)(?:ar|objcopy|objdump|ranlib|readelf|size|strip)(?:-[\d.]+)?$/;
const SCRIPT = 'catch-build.sh';
const STEP_SHELL = 'sh';
/**
 * A compiler's catcher is a link to a file of this name, since ccache passes over such links when it
 * looks for the compiler. Otherwise it would key its cache by the catcher, and miss a new compiler.
 */
const LINKED_FILE = 'ccache';

export interface BuildCatchers {
  /** For the PATH: a folder for each one that has compilers. */
  readonly compilers: readonly string[];
  /**
   * The same with links to the whole toolchain. Only make and ninja get these, since configure
   * would note the link to the linker.
   */
  readonly toolchains: readonly string[];
  /** These three are folders for the PATH, too. */
  readonly tools: string;
  readonly launcher: string;
  readonly which: string;
  /** The path of the shell through which make runs each step. */
  readonly stepShell: string;
  /** The folder for the catchers that `which` names. */
  readonly lookups: string;
}

/** A folder of the PATH, with those of its programs that no earlier folder hides. */
interface CompilerFolder {
  readonly path: string;
  /** The folder's entry in the PATH. Unlike `path`, it may lead through symbolic links. */
  readonly spelledPath: string;
  /** For each name, the file that its links lead to. */
  readonly compilers: Readonly<Record<string, string>>;
  readonly toolchain: readonly string[];
}

/** Only programs that the PATH has get a catcher, so that no script finds one that is missing. */
export function installBuildCatchers(home: Home, env: Variables): BuildCatchers {
  const isInstalled = (name: string): boolean => findInPath(name, env) !== null;
  const compilerFolders = compilerFoldersIn(env);
  const nonCompilers: (readonly [CallKind, string])[] = [
    ...TOOLS.filter(isInstalled).map((name) => ['tool', name] as const),
    ...['which'].filter(isInstalled).map((name) => ['which', name] as const),
    ['launcher', LAUNCHER],
    ['step', STEP_SHELL],
  ];
  const script = catcherScript();

  // The folder is named by a hash of this, so it is made anew whenever any of it changes.
  const contentKey = [compilerFolders, nonCompilers, { [SCRIPT]: script }];
  const folder = installCatcherFolder(home, contentKey, (draft, final) => {
    writeIfChanged(join(draft, SCRIPT), `${script}\n`);
    for (const [kind, name] of nonCompilers)
      writeIfChanged(join(catchersOfKind(draft, kind), name), starterOf(final, kind, name));
    for (const [at, one] of compilerFolders.entries()) addCompilers(draft, final, one, at);
  });

  return {
    compilers: compilerFolders.map((one, at) => compilersShadow(folder, one, at)),
    toolchains: compilerFolders.map((one, at) => toolchainShadow(folder, one, at)),
    tools: catchersOfKind(folder, 'tool'),
    launcher: catchersOfKind(folder, 'launcher'),
    which: catchersOfKind(folder, 'which'),
    stepShell: join(catchersOfKind(folder, 'step'), STEP_SHELL),
    lookups: folder,
  };
}

function compilerFoldersIn(env: Variables): CompilerFolder[] {
  return [...new Set(foldersOf(env['PATH']).filter(isAbsolute))].flatMap((path) => {
    const names = namesIn(path, UNREADABLE).toSorted();
    const isFoundHere = (name: string): boolean => findInPath(name, env) === join(path, name);
    const compilers = names.filter((name) => COMPILER_NAME.test(name) && isFoundHere(name));
    if (compilers.length === 0) return [];

    const targets = compilers.map((name) => [name, realpathSync(join(path, name))]);
    return {
      path: realpathSync(path),
      spelledPath: path,
      compilers: Object.fromEntries(targets) as Record<string, string>,
      toolchain: names.filter((name) => isOfToolchain(name) && isFoundHere(name)),
    };
  });
}

const isOfToolchain = (name: string): boolean =>
  TOOLCHAIN_NAME.test(name) && !COMPILER_NAME.test(name);

// What lies where in the folder of catchers. `root` is that folder, or its draft.
const catchersOfKind = (root: string, kind: CallKind): string => join(root, kind);
const compilersShadow = (root: string, { path }: CompilerFolder, at: number): string =>
  shadowIn(root, `compilers-${at}`, path);
const toolchainShadow = (root: string, { path }: CompilerFolder, at: number): string =>
  shadowIn(root, `toolchain-${at}`, path);
const resolvedShadow = (root: string, compiler: string, targetFolder: string): string =>
  shadowIn(root, `resolved-${compiler}`, targetFolder);

const shadowIn = (root: string, top: string, real: string): string =>
  join(root, top, isPlainPath(real) ? basename(real) || 'bin' : 'bin');

function makeShadowWithLinks(shadow: string, real: string, links: readonly string[]): void {
  const parentCount = 1;
  makeShadow(shadow, real, parentCount);
  addLinks(shadow, real, links);
}

function addCompilers(draft: string, final: string, folder: CompilerFolder, at: number): void {
  const compilers = compilersShadow(draft, folder, at);
  const toolchain = toolchainShadow(draft, folder, at);
  const notedByName = folder.toolchain.filter((name) => NOTED_BY_NAME.test(name));
  makeShadowWithLinks(compilers, folder.path, notedByName);
  makeShadowWithLinks(toolchain, folder.path, folder.toolchain);

  for (const [name, target] of Object.entries(folder.compilers)) {
    const targetFolder = dirname(target);
    const resolved = resolvedShadow(draft, name, targetFolder);
    makeShadowWithLinks(
      resolved,
      targetFolder,
      namesIn(targetFolder, UNREADABLE).filter(isOfToolchain),
    );
    writeIfChanged(join(resolved, LINKED_FILE), starterOf(final, 'compiler', name));
    noteProgram(dirname(resolved), join(resolved, LINKED_FILE), target);

    const linked = join(resolvedShadow(final, name, targetFolder), LINKED_FILE);
    for (const shadow of [compilers, toolchain]) {
      symlinkSync(linked, join(shadow, name));
      noteProgram(dirname(shadow), join(shadow, name), join(folder.spelledPath, name));
    }
  }
}

const starterOf = (folder: string, kind: CallKind, name: string): string =>
  starterScript({
    script: `"$mw_folder/${SCRIPT}"`,
    mw_folder: quoted(folder),
    mw_kind: kind,
    mw_name: quoted(name),
  });

function catcherScript(): string {
  const catcher = fillScript(CATCH_BUILD, {
    catchers: CATCHERS,
    session: SESSION_PREFIX,
    calls: CALLS_FOLDER,
    note_ending: NOTE_ENDING,
    programs_ending: PROGRAMS_ENDING,
    variables: TOLD_VARIABLES.map((name) => `"\${${name}-}"`).join(' '),
  });
  return passThroughScript(catcher);
}
