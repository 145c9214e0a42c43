// vitest and jest only look for a path among the files of their suite. pytest, Go and Cargo also run a
// path or target that their suite leaves out, and a pass of the suite says nothing about such a one.
import { basename, dirname, join, relative, resolve } from 'node:path';
import { PYTEST_INI } from '../../toolchains/python.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { holdsPath, matchesPath, pathPattern, wordsIn } from '../../util/index.ts';
import type { ClassLists } from '../rules/classes/class-lists.ts';
import type { Invocation } from '../rules/shell/command-walk.ts';
import {
  fileOf,
  type RunnerCall,
  runnerCallOf,
  selectionOf,
  type TestSelection,
} from '../rules/test-selection.ts';
import { readScripts } from './project-files.ts';
import { type Caller, directoryOf } from './tool-calls.ts';

/** `./...` leaves out `vendor`, `testdata`, and folders that begin with a dot or an underscore. */
const GO_PACKAGE = /^\.(?:\/(?![._]|vendor\b|testdata\b)[\w-]+)*(?:\/|\/\.\.\.)?$/;
/** `cargo test` runs no tests of examples and benchmarks. */
const TESTED_TARGET = /^--(?:lib|doc|bins?|tests?)\b/;
/** A manifest may leave a target out, and so may that of a workspace's member, which is not read. */
const MAY_LEAVE_OUT_TARGETS = /test["']?\s*=\s*false|\[workspace\b/;
const OTHER_PACKAGE = /^(?:-p|--(?:package|workspace|all$|manifest-path))/;
/** With these options, pytest runs in another folder or has other settings than those read here. */
const OTHER_SETTINGS = /^(?:-[Cco]|--(?:directory|config-file|override-ini|rootdir))/;
const NAMES_TESTS = /[\s"']-k/;
/** Matches up to the path in `["--ignore", "docs"]`. */
const IGNORE_IN_LIST = /--ignore["'],\s*["'](?=[\w./-]+["'])/g;
const IGNORED_PATH = /(?<=--ignore[= ])[^\s"']+/g;
/** These leave out paths that IGNORED_PATH does not find, as in `--ignore="e2e"`. */
const UNREAD_IGNORE = /--ignore(?:-glob|(?![\w-]|[= ][\w./]))/;
const DEFAULT_NORECURSEDIRS = wordsIn('*.egg .* _darcs build CVS dist node_modules venv {arch}');
const DEFAULT_PYTHON_FILES = wordsIn('test_*.py *_test.py');
/** The pass of a deeper folder covers no paths. */
const FOLDER_DEPTH_MAX = 12;

/** Undefined if the line starts no test runner whose words are known. */
export async function testSelectionOf(
  invocations: readonly Invocation[],
  { cwd, reader }: Pick<Caller, 'reader'> & { readonly cwd: string },
  lists: ClassLists,
): Promise<TestSelection | undefined> {
  const found = runnerCallOf(invocations, lists, (one) => relative(cwd, directoryOf(one, cwd)));
  if (found === null) return undefined;

  const folder = directoryOf(found.call, cwd);
  const fitsScript = found.aroundInScript !== null && (await hasPlainTestScript(folder, reader));
  const call = fitsScript ? found : { ...found, aroundInScript: null };
  if (call.runner === 'pytest') return pytestSelectionOf(call, folder, reader);
  if (call.runner === 'cargo') {
    const testsAll = await testsAllTargets(call, folder, reader);
    return selectionOf(call, (target) => testsAll && TESTED_TARGET.test(target));
  }
  if (call.runner === 'go') {
    const patternsOf = (path: string) => foldersDownTo(path, folder).map((one) => `${one}/...`);
    return selectionOf(call, (path) => GO_PACKAGE.test(path), patternsOf);
  }
  return selectionOf(
    call,
    () => true,
    (filter) => foldersOfFilter(filter, folder),
  );
}

/** A script such as `vitest run || true` passes whatever its tests do. */
async function hasPlainTestScript(folder: string, reader: SmallFileReader): Promise<boolean> {
  if (!(await reader.exists(join(folder, 'package.json')))) return false;
  return /^(?:[^;&|\n]|&&)+$/.test((await readScripts(folder, reader))['test'] ?? '');
}

async function testsAllTargets(
  { args }: RunnerCall,
  folder: string,
  reader: SmallFileReader,
): Promise<boolean> {
  if (args.some((word) => OTHER_PACKAGE.test(word))) return false;
  const manifest = (await reader.text(join(folder, 'Cargo.toml'))) ?? '';
  return manifest !== '' && !MAY_LEAVE_OUT_TARGETS.test(manifest);
}

/** For `a/b`, these are `.`, `./a` and `./a/b`. There are none for a path outside of the folder. */
function foldersDownTo(named: string, folder: string): string[] {
  const path = resolve(folder, named);
  if (!holdsPath(folder, path)) return [];
  const names = ['.', ...relative(folder, path).split('/', FOLDER_DEPTH_MAX).filter(Boolean)];
  return names.map((_, at) => names.slice(0, at + 1).join('/'));
}

/** A pass is stored under its words as they were typed. */
const spellingsOf = (folder: string): string[] =>
  [folder, join(folder)].flatMap((one) => [one, `${one}/`]);

/**
 * vitest and jest search all paths for a word, so `test` finds more than the folder `test/` has. So
 * does `src/a|b`, which jest reads as a regular expression.
 */
function foldersOfFilter(filter: string, folder: string): string[] {
  if (filter.includes('|')) return [];
  return foldersDownTo(filter.slice(0, filter.lastIndexOf('/') + 1), folder).flatMap(spellingsOf);
}

async function pytestSelectionOf(
  call: RunnerCall,
  folder: string,
  reader: SmallFileReader,
): Promise<TestSelection | undefined> {
  const words = [...call.around, ...call.args];
  if (words.some((word) => OTHER_SETTINGS.test(word))) return selectionOf(call, () => false);

  const settings = await pytestSettingsAt(folder, reader);
  // A `-k` on the line replaces that of the settings, and may bring back tests that it left out.
  if (NAMES_TESTS.test(settings.text)) return undefined;

  const paths = call.args.map((word) => resolve(folder, fileOf(word)));
  const ignoring = await foldersWithCollectIgnore(paths, reader);
  const isInSuite = (named: string): boolean => {
    const path = resolve(folder, named);
    const isIgnored = ignoring.some((one) => holdsPath(one, dirname(path)));
    return holdsPath(folder, path) && !isIgnored && isCollected(path, settings, words);
  };

  // pytest takes the settings that are nearest to its paths, so `pytest api` has had those of `api`.
  const nearest = await Promise.all(paths.map((path) => pytestSettingsAt(path, reader)));
  return selectionOf(call, isInSuite, (named) => {
    const path = resolve(folder, named);
    const own = nearest[paths.indexOf(path)];
    const isLeftOut = own?.text && (NAMES_TESTS.test(own.text) || !isCollected(path, own, words));
    return isLeftOut ? [] : foldersDownTo(path, folder).flatMap(spellingsOf);
  });
}

/** Whether pytest finds the path by itself, with these settings and these words on its line. */
function isCollected(path: string, { top, text }: PytestSettings, words: string[]): boolean {
  const options = `${text.replaceAll(IGNORE_IN_LIST, '--ignore=')} ${words.join(' ')}`;
  if (UNREAD_IGNORE.test(options)) return false;

  const below = relative(top, path);
  const ignored = options.match(IGNORED_PATH) ?? [];
  if (ignored.some((one) => `/${below}/`.includes(join('/', one, '/')))) return false;

  const names = below.split('/');
  const folders = names.filter((name) => !name.endsWith('.py'));
  if (fitsAny(listIn(text, 'norecursedirs') ?? DEFAULT_NORECURSEDIRS, folders)) return false;

  const fileGlobs = listIn(text, 'python_files') ?? DEFAULT_PYTHON_FILES;
  if (basename(path).includes('.') && !fitsAny(fileGlobs, names)) return false;

  const testPaths = listIn(text, 'testpaths') ?? [];
  return testPaths.length === 0 || testPaths.some((one) => holdsPath(resolve(top, one), path));
}

const fitsAny = (globs: readonly string[], names: readonly string[]): boolean =>
  globs.some((glob) => matchesPath(pathPattern(join('**', glob, '.'), true), names));

/** Those above the paths whose `conftest.py` leaves out something. Only Python could tell what. */
async function foldersWithCollectIgnore(
  paths: readonly string[],
  reader: SmallFileReader,
): Promise<string[]> {
  const folders = [...new Set(paths.flatMap((path) => withParents(dirname(path))))];
  const texts = await Promise.all(folders.map((one) => reader.text(join(one, 'conftest.py'))));
  return folders.filter((_, at) => /collect_ignore|pytest_ignore_collect/.test(texts[at] ?? ''));
}

interface PytestSettings {
  readonly top: string;
  readonly text: string;
}

async function pytestSettingsAt(folder: string, reader: SmallFileReader): Promise<PytestSettings> {
  for (const top of withParents(folder)) {
    for (const [name, section] of Object.entries(PYTEST_INI)) {
      const text = (await reader.text(join(top, name))) ?? '';
      const start = text === '' ? -1 : text.search(section);
      if (start >= 0) return { top, text: text.slice(start) };
    }
  }
  return { top: folder, text: '' };
}

/** The items of a list as TOML writes it, or as an INI file does on indented lines. */
function listIn(text: string, key: string): string[] | null {
  const list = new RegExp(
    String.raw`^[ \t]*${key}[ \t]*[=:][ \t]*(\[(?:"[^"]*"|'[^']*'|[^\]"'])*|.*(?:\n[ \t].*)*)`,
    'm',
  );
  const items = list.exec(text.replaceAll(/#.*/g, ''))?.[1];
  if (items === undefined) return null;
  return items.replace(/^\[/, '').match(/[^\s"',]+/g) ?? [];
}
