// Tells which tests of which package a runner's paths choose. vitest and jest only look for a path among
// the files of their suite. The others also run a path or target that their suite leaves out, and a pass
// of the suite says nothing about such a one.
import { basename, dirname, join, relative, resolve } from 'node:path';
import { PYTEST_INI } from '../../toolchains/python.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { holdsPath, itemsBefore, matchesPath, pathPattern, wordsIn } from '../../util/index.ts';
import { ALL_TESTS, type TestPath, WHOLE_PACKAGE } from '../rules/known-check.ts';
import { fileOf, type RunnerWords } from '../rules/test-selection.ts';
import { nearestWith } from './project-files.ts';

/** `./...` leaves out other modules, `vendor`, `testdata`, and folders that begin with a dot or an underscore. */
const IN_GO_SUITE = /^(?:(?![._]|vendor\b|testdata\b)[\w.-]+(?:\/|$))*$/;
/** `cargo test` runs no tests of examples and benchmarks. */
const TESTED_TARGET = /^--(?:lib|doc|bins?|tests?)\b/;
/** These have no test in common. */
const SINGLE_TARGET = /^--(?:lib$|doc$|bin |test )/;
const NAMED_CRATE = /^(?:-p|--package) /;
const ALL_CRATES = /^--(?:workspace|all)$/;
/** Stands for the `default-members` of a workspace. */
const DEFAULT_CRATES = '(default)';
const MEMBERS_MAX = 64;
/** The files that `node --test` finds by itself. */
const IN_NODE_SUITE = /(?:(?:^|\/)(?:test\/.*|test|test-[^/]*)|[._-]test)\.[cm]?[jt]s$/;
const GLOB = /[*?[]/;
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

interface Selected {
  /** The folder of the package. */
  readonly top: string;
  readonly paths: readonly TestPath[];
  readonly extras?: readonly string[];
}

type Selector = (words: RunnerWords, folder: string, reader: SmallFileReader) => Promise<Selected>;

const SELECTORS: Readonly<Record<string, Selector>> = {
  pytest: selectedByPytest,
  go: selectedByGo,
  cargo: selectedByCargo,
  node: selectedByNode,
  // jest looks upwards for its package, and vitest stays where it is.
  jest: async (words, folder, reader) =>
    selectedByFilters(words, await topOfSuite(words, folder, reader), reader),
  vitest: selectedByFilters,
};

/** @param folder where the runner starts */
export async function selectedIn(
  runner: string,
  words: RunnerWords,
  folder: string,
  reader: SmallFileReader,
): Promise<Required<Selected> | null> {
  const selected = await SELECTORS[runner]?.(words, folder, reader);
  return selected === undefined ? null : { extras: words.extras, ...selected };
}

/** For `a/b`, these are the whole package, `a` and `a/b`. A path outside of the package has no folders. */
function scopesDownTo(path: string): string[] {
  const names = path.startsWith('..') ? [] : path.split('/', FOLDER_DEPTH_MAX).filter(Boolean);
  const plain = itemsBefore(names, (name) => GLOB.test(name));
  return [WHOLE_PACKAGE, ...plain.map((_, at) => plain.slice(0, at + 1).join('/'))];
}

/** Nothing is known to include it, and it may overlap with anything. */
const unplaced = (own: string): TestPath => ({ ...ALL_TESTS, own });

async function selectedByGo(
  { paths }: RunnerWords,
  folder: string,
  reader: SmallFileReader,
): Promise<Selected> {
  const top = (await nearestWith('go.mod', folder, reader)) ?? folder;
  const pathOf = async (word: string): Promise<TestPath> => {
    if (!/^\.\.?(?:\/|$)/.test(word) || word.endsWith('.go')) return unplaced(`${folder} ${word}`);
    const named = relative(top, resolve(folder, word.replace(/\/\.\.\.$/, '')));
    // A folder stands for all packages in it, so one package needs a scope of its own.
    const own = word.endsWith('/...') ? named : `${named}/.`;
    const scopes = scopesDownTo(named);
    const module = (await nearestWith('go.mod', join(top, named), reader)) ?? top;
    const isInSuite = module === top && IN_GO_SUITE.test(named);
    return { own, within: isInSuite ? scopes : [], place: [...scopes, own] };
  };
  return { top, paths: await Promise.all((paths.length === 0 ? ['.'] : paths).map(pathOf)) };
}

/** A folder with settings of its own has a suite of its own, which that of its package may leave out. */
async function topOfSuite(
  { syntax }: RunnerWords,
  folder: string,
  reader: SmallFileReader,
): Promise<string> {
  const top = (await nearestWith('package.json', folder, reader)) ?? folder;
  for (const at of itemsBefore(withParents(folder), (one) => one === top))
    if ((await reader.names(at)).some((name) => syntax.settingsFile?.test(name))) return at;
  return top;
}

/**
 * vitest and jest search all paths for a word, so `test` finds more than the folder `test/` has. So
 * does `src/a|b`, which jest reads as a regular expression.
 */
async function selectedByFilters(
  words: RunnerWords,
  folder: string,
  reader: SmallFileReader,
): Promise<Selected> {
  const { paths } = words;
  const top = await topOfSuite(words, folder, reader);
  const pathOf = async (word: string): Promise<TestPath> => {
    if (word.includes('|')) return { ...unplaced(word), within: [WHOLE_PACKAGE] };
    const filter = word.replace(/^--\w+[= ]/, '');
    const named = relative(top, resolve(folder, filter));
    const file = named.replace(/:\d+$/, '');
    const own = filter.endsWith('/') && named !== '' ? `${named}/` : named;
    const folders = scopesDownTo(own.slice(0, own.lastIndexOf('/') + 1));
    return {
      own,
      within: [file, ...folders.flatMap((one) => [one, `${one}/`])],
      place: (await reader.exists(join(top, file))) ? scopesDownTo(file) : [WHOLE_PACKAGE],
    };
  };
  return { top, paths: await Promise.all((paths.length === 0 ? ['./'] : paths).map(pathOf)) };
}

async function selectedByNode(
  { paths }: RunnerWords,
  folder: string,
  reader: SmallFileReader,
): Promise<Selected> {
  const top = (await nearestWith('package.json', folder, reader)) ?? folder;
  const pathOf = (word: string): TestPath => {
    const own = relative(top, resolve(folder, word));
    const place = scopesDownTo(own);
    const isFound = word === '.' || (IN_NODE_SUITE.test(own) && !own.includes('node_modules/'));
    const suites = isFound && !own.startsWith('..') ? [WHOLE_PACKAGE] : [];
    return { own, place, within: [...suites, ...globsThatFit(own)] };
  };
  return { top, paths: (paths.length === 0 ? ['.'] : paths).map(pathOf) };
}

/** The track record has only hashes, so the usual globs for a file are spelled out. */
function globsThatFit(file: string): string[] {
  const name = basename(file);
  const endings = [...name.matchAll(/[._-]/g)].map(({ index }) => `*${name.slice(index)}`);
  const deep = scopesDownTo(dirname(file)).map((folder) => join(folder, '**'));
  return [dirname(file), ...deep].flatMap((start) => endings.map((end) => join(start, end)));
}

async function selectedByCargo(
  words: RunnerWords,
  folder: string,
  reader: SmallFileReader,
): Promise<Selected> {
  const manifestIn = async (at: string) => (await reader.text(join(at, 'Cargo.toml'))) ?? '';
  const above = withParents(folder);
  const manifests = await Promise.all(above.map(manifestIn));
  const nearest = manifests.find((text) => text !== '') ?? '';
  const root = manifests.find((text) => /^\[workspace\b/m.test(text)) ?? nearest;
  const top = above[manifests.indexOf(root)] ?? folder;

  const options = words.paths.map((option) => option.replace('=', ' '));
  const named = options.filter((one) => NAMED_CRATE.test(one));
  const targets = options.filter((one) => !named.includes(one) && !ALL_CRATES.test(one));
  const isOfAll = options.some((one) => ALL_CRATES.test(one));
  const crates =
    named.length > 0 && !isOfAll
      ? named.map((one) => one.replace(NAMED_CRATE, ''))
      : [crateWithoutName(nearest, isOfAll && /^\[workspace\b/m.test(root))];

  const members = targets.length === 0 ? [] : await membersOf(top, root, reader);
  const texts = [root, nearest, ...(await Promise.all(members.map(manifestIn)))];
  const isTested = (target: string): boolean => {
    const leavesOut = target === '--doc' ? /doctest["']?\s*=\s*false/ : /\btest["']?\s*=\s*false/;
    const isRead = root !== '' && !words.others.some((one) => one.startsWith('--manifest-path'));
    return isRead && TESTED_TARGET.test(target) && !texts.some((text) => leavesOut.test(text));
  };

  const pathsIn = (crate: string): TestPath[] => {
    const place = scopesDownTo(crate === DEFAULT_CRATES ? WHOLE_PACKAGE : crate);
    if (targets.length === 0) return [{ own: crate, within: [WHOLE_PACKAGE], place }];
    return targets.map((target) => {
      const own = `${crate} ${target}`;
      const suites = isTested(target) ? [WHOLE_PACKAGE, crate] : [];
      const isApart = place.length > 1 && SINGLE_TARGET.test(target);
      const within = [...suites, `${WHOLE_PACKAGE} ${target}`];
      return { own, within, place: isApart ? [...place, own] : place };
    });
  };
  return { top, paths: crates.flatMap(pathsIn) };
}

/** The scope that Cargo tests without `-p`, by the nearest manifest. */
function crateWithoutName(manifest: string, isOfAll: boolean): string {
  if (isOfAll) return WHOLE_PACKAGE;
  if (/^default-members\b/m.test(manifest)) return DEFAULT_CRATES;
  const [, fields = ''] = manifest.split(/^\[package\]/m);
  return /^name\s*=\s*["']([\w-]+)/m.exec(fields)?.[1] ?? WHOLE_PACKAGE;
}

async function membersOf(top: string, manifest: string, reader: SmallFileReader) {
  const listed = (listIn(manifest, 'members') ?? []).map(async (member) => {
    if (!GLOB.test(basename(member))) return [join(top, member)];
    const parent = join(top, dirname(member));
    return (await reader.names(parent)).map((name) => join(parent, name));
  });
  return (await Promise.all(listed)).flat().slice(0, MEMBERS_MAX);
}

async function selectedByPytest(
  { paths, others, names, extras }: RunnerWords,
  folder: string,
  reader: SmallFileReader,
): Promise<Selected> {
  const settings = await pytestSettingsAt(folder, reader);
  const { top, text } = settings;
  const listed = listIn(text, 'testpaths') ?? [];
  const testPaths = (listed.length === 0 ? ['.'] : listed).map((one) => resolve(top, one));
  const hasOtherSettings = others.some((word) => OTHER_SETTINGS.test(word));
  // With `testpaths`, `pytest .` runs more than `pytest` does.
  const scopeOf = (path: string): string => relative(top, path) || '.';

  const pathOf = async (word: string): Promise<TestPath> => {
    const file = resolve(folder, fileOf(word));
    const tests = word.slice(fileOf(word).length);
    const own = scopeOf(file) + tests;
    const ofFile = [...tests.matchAll(/::|\[/g)].map(
      ({ index }) => scopeOf(file) + tests.slice(0, index),
    );
    const place = scopesDownTo(relative(top, file));
    const isPlain = holdsPath(top, file) && !hasOtherSettings && !GLOB.test(dirname(own));
    if (!isPlain || !isCollected(file, settings, others)) return { own, within: ofFile, place };

    // pytest takes the settings that are nearest to its paths, so `pytest api` has had those of `api`.
    const nearest = await pytestSettingsAt(file, reader);
    const isLeftOut =
      nearest.top !== top &&
      nearest.text !== '' &&
      (NAMES_TESTS.test(nearest.text) || !isCollected(file, nearest, others));
    const folders = isLeftOut ? [] : ['.', ...place.slice(1)];
    const suites = testPaths.some((one) => holdsPath(one, file)) ? [WHOLE_PACKAGE] : [];
    const path = { own, within: [...ofFile, ...folders, ...suites], place };
    if (!(await mayBeIgnoredByConftest(file, reader))) return path;

    const isFile = file.endsWith('.py');
    const doubted = scopeOf(isFile ? dirname(file) : file);
    return { ...path, doubtedFolder: { path: doubted, isSettledByPass: isFile } };
  };

  const [only, ...more] = testPaths.map(scopeOf);
  const isLikeFolder = only !== undefined && more.length === 0 && !hasOtherSettings;
  const suite = { ...ALL_TESTS, within: isLikeFolder ? [only] : [] };
  const named = paths.length === 0 && folder !== top ? ['.'] : paths;
  return {
    top,
    paths: named.length === 0 ? [suite] : await Promise.all(named.map(pathOf)),
    // A `-k` on the line replaces that of the settings, and may bring back tests that it left out.
    extras: NAMES_TESTS.test(text) ? [...extras, ...names] : extras,
  };
}

/** Whether pytest finds the path in a folder that it searches, with these settings and these words on its line. */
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
  return below === '' || !basename(path).includes('.') || fitsAny(fileGlobs, names);
}

const fitsAny = (globs: readonly string[], names: readonly string[]): boolean =>
  globs.some((glob) => matchesPath(pathPattern(join('**', glob, '.'), true), names));

/** Whether a `conftest.py` above the path leaves out something. Only Python could tell what. */
async function mayBeIgnoredByConftest(path: string, reader: SmallFileReader): Promise<boolean> {
  const files = withParents(dirname(path)).map((folder) => join(folder, 'conftest.py'));
  const texts = await Promise.all(files.map((file) => reader.text(file)));
  return texts.some((text) => /collect_ignore|pytest_ignore_collect/.test(text ?? ''));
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
  const project = await nearestWith('pyproject.toml', folder, reader);
  return { top: project ?? (await nearestWith('.git', folder, reader)) ?? folder, text: '' };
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
