// Tells which of the files that name a withheld variable matter to a command. A release script does
// not matter to a build. The program's own code does not matter to tests whose skips are counted, since
// a test that misses the variable then fails or is counted, and runs again here.
import { basename, dirname, join, parse } from 'node:path';
import { type Caller, readScripts } from '../../commands/index.ts';
import { surelyActs } from '../../commands/rules/classes/names.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import {
  FILE_OF_TESTS,
  FOLDER_OF_SCRIPTS,
  INLINE_TESTS,
  LOGIN_OF_PACKAGES,
  MAKEFILE,
  SETTINGS_OF_RUNNERS,
  SHELL_SCRIPT,
  TEMPLATE,
  UNASKED_READERS,
} from '../../toolchains/tables/variable-readers.ts';
import { fitsWildcards, holdsPath, wordsIn } from '../../util/index.ts';
import type { Mention } from './watchers/variable-mentions.ts';

/** What a command runs, with all that its makefiles and scripts do. */
export interface VariableUse {
  /** Its programs, its tasks, the names of its files, and the parts of these. */
  readonly words: ReadonlySet<string>;
  readonly programs: readonly string[];
  readonly folders: readonly string[];
  /** It only lints and runs tests, and a second try follows if they skip more than here. */
  readonly areSkipsCounted: boolean;
}

/** Gives null if the project can't be searched. */
type Search = (names: readonly string[]) => Promise<readonly Mention[] | null>;

/**
 * A rule of a makefile whose target is one word, with its recipe. One that needs a file is no task,
 * but builds a program, which a computed name such as `$(basename …)` may stand for.
 */
const MAKE_TASK = /^([\w-]+):(?!=|[^#\n]*\w\.\w).*\n(?:\t.*\n?)+/gm;

/** All from a makefile's first condition to the end of its last one. */
const CONDITIONAL_PART = /^ *ifn?(?:eq|def)\b.*^ *endif\b/ms;

const partsOf = (text: string): string[] => text.match(/[\w-]+/g) ?? [];
const hasWord = (text: string, name: string): boolean =>
  new RegExp(String.raw`(?<!\w)${RegExp.escape(name)}(?!\w)`).test(text);

export function variableUseOf(calls: Caller['calls'], areSkipsCounted: boolean): VariableUse {
  const texts = calls.flatMap(({ invocation: { argv, scripts }, reachedTasks = [] }) => [
    ...argv.map(({ text }) => text),
    ...scripts,
    ...reachedTasks,
  ]);
  return {
    words: new Set(texts.flatMap((text) => [basename(text), ...partsOf(text)])),
    programs: [...new Set(calls.map(({ program }) => program))],
    folders: [...new Set(calls.map(({ folder }) => folder))],
    areSkipsCounted,
  };
}

/** Adds the shell lines by which a node installs dependencies. Only the user's own call scripts. */
export function withInstalls(
  use: VariableUse,
  lines: readonly string[],
  areOwn: boolean,
): VariableUse {
  const words = lines.flatMap(wordsIn).map((word) => basename(word));
  return {
    ...use,
    programs: [...use.programs, ...words],
    words: areOwn ? new Set([...use.words, ...words]) : use.words,
  };
}

/** Whether a tool of the command reads this variable even if no source names it. */
export async function isReadByTool(
  name: string,
  root: string,
  use: VariableUse,
  search: Search,
): Promise<boolean> {
  const fits = (patterns: string, text: string): boolean =>
    wordsIn(patterns).some((pattern) => fitsWildcards(pattern, text));
  const folders = new Set(use.folders.flatMap(withParents).filter((one) => holdsPath(root, one)));
  const reader = new SmallFileReader();
  const hasFile = async (file: string): Promise<boolean> => {
    if (isCalled(file, use)) return true;
    for (const folder of folders) if (await reader.exists(join(folder, file))) return true;
    return false;
  };

  for (const { variables, programs, file, inSources } of UNASKED_READERS) {
    if (!fits(variables, name.toUpperCase())) continue;
    if (!use.programs.some((program) => fits(programs, program))) continue;
    if (file === undefined && inSources === undefined) return true;
    if (file !== undefined && (await hasFile(file))) return true;
    if (inSources !== undefined && (await search(wordsIn(inSources)))?.length !== 0) return true;
  }
  return false;
}

export async function isReadBy(
  use: VariableUse,
  mentions: readonly Mention[],
  search: Search,
): Promise<boolean> {
  const reader = new SmallFileReader();
  const matters = async (mention: Mention): Promise<boolean> => {
    const { root, path } = mention;
    if (LOGIN_OF_PACKAGES.test(path)) return false;
    if (TEMPLATE.test(path)) return mayBeFilledIn(path, search, use);
    if (hasTasks(path)) return isReadByTasks(mention, use, reader);
    if (FILE_OF_TESTS.test(path) || SETTINGS_OF_RUNNERS.test(path)) return true;
    if (isCalled(path, use)) return true;
    if (use.areSkipsCounted) return INLINE_TESTS.test((await reader.text(join(root, path))) ?? '');
    return !isScript(path) || mayBeCalledUnseen(path, search, use, reader);
  };

  for (const mention of mentions) if (await matters(mention)) return true;
  return false;
}

const hasTasks = (path: string): boolean =>
  MAKEFILE.test(path) || basename(path) === 'package.json';
const isScript = (path: string): boolean => SHELL_SCRIPT.test(path) || FOLDER_OF_SCRIPTS.test(path);
const isCalled = (path: string, { words }: VariableUse): boolean =>
  words.has(basename(path)) || (isScript(path) && words.has(parse(path).name));

/** A template gets the shell's values from envsubst, or from a file of the command that names it. */
async function mayBeFilledIn(template: string, search: Search, use: VariableUse): Promise<boolean> {
  if (use.programs.includes('envsubst') || isCalled(template, use)) return true;
  const naming = await search([basename(template)]);
  const readers = naming?.filter(({ path }) => !TEMPLATE.test(path) && !path.endsWith('ignore'));
  return readers === undefined || isReadBy(use, readers, search);
}

/**
 * Whether a command may run a script that its words don't name. A loop or an import may reach any
 * script without its name, so only one such as `release.sh` is trusted to have no hidden caller.
 */
async function mayBeCalledUnseen(
  script: string,
  search: Search,
  use: VariableUse,
  reader: SmallFileReader,
): Promise<boolean> {
  const { dir, name, base } = parse(script);
  if (!surelyActs(name)) return true;

  // An import leaves out the extension. The bare name would also be found in prose.
  const imports = ['./', `${basename(dir)}/`, `${basename(dir)}.`, 'import ', 'from ', 'from .'];
  const spellings = SHELL_SCRIPT.test(script) ? [] : imports.map((before) => before + name);
  const callers = await search([base, ...spellings]);
  if (callers === null || callers.some(({ path }) => path !== script && !hasTasks(path)))
    return true;

  const makefiles = callers.filter(({ path }) => MAKEFILE.test(path));
  return (await partThatMayRun(makefiles, use, reader)).includes(base);
}

/** Any program may start a task unseen, so only one such as `release` or `setup` has to be named. */
function mayRun(task: string, { words }: VariableUse): boolean {
  const [first = ''] = partsOf(task.replace(/^(?:pre|post)/, ''));
  return words.has(task) || words.has(first) || !(surelyActs(first) || first === 'setup');
}

/** The text of these makefiles, without the tasks that the command does not run. */
async function partThatMayRun(
  makefiles: readonly Mention[],
  use: VariableUse,
  reader: SmallFileReader,
): Promise<string> {
  const texts = await Promise.all(makefiles.map(({ root, path }) => reader.text(join(root, path))));
  return texts
    .join('\n')
    .replaceAll(MAKE_TASK, (rule, task: string) => (mayRun(task, use) ? rule : ''));
}

async function isReadByTasks(
  mention: Mention,
  use: VariableUse,
  reader: SmallFileReader,
): Promise<boolean> {
  const { name, root, path } = mention;
  if (!MAKEFILE.test(path)) {
    const scripts = Object.entries(await readScripts(join(root, dirname(path)), reader));
    const naming = scripts.filter(([, text]) => hasWord(text, name));
    return naming.length === 0 || naming.some(([task]) => mayRun(task, use));
  }

  // What another makefile sets does not count, since that one may not be included.
  const text = await partThatMayRun([mention], use, reader);
  return hasWord(text, name) && !setsItself(text, name);
}

/** `SRC ?= a`, `SRC := $(SRC) a`, a condition on it and a recipe's `$$SRC` all see the shell's value. */
function setsItself(makefile: string, name: string): boolean {
  const word = RegExp.escape(name);
  const sets = String.raw`^(?:(?:export|override) +)*${word}[ \t]*:*=`;
  const inherits = String.raw`(?:${sets}.*|^\s*if.*|\$\$\{?)\b${word}\b`;
  const isAlwaysSet = new RegExp(sets, 'm').test(makefile.replace(CONDITIONAL_PART, ''));
  return isAlwaysSet && !new RegExp(inherits, 'm').test(makefile);
}
