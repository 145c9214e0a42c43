import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { RecentMap, type Variables } from '../../util/index.ts';
import type { ClassLists } from '../rules/classes/class-lists.ts';
import { tasksOf } from '../rules/classes/tasks.ts';
import { type Flow, UNKNOWN_FLOW } from '../rules/flow.ts';
import { isChange, type NamedFile, needsOf } from '../rules/line-needs.ts';
import { makefileOfJustfile } from '../rules/recipes/justfile.ts';
import { flowOfMakefile } from '../rules/recipes/make-flow.ts';
import { Makefile } from '../rules/recipes/makefile.ts';
import { type Recipes, recipesOf } from '../rules/recipes/recipes.ts';
import { type Invocation, type Walk, walkCommand } from '../rules/shell/command-walk.ts';
import { SHELLS } from '../rules/shell/inner-commands.ts';
import { flowOfLine } from '../rules/shell/shell-flow.ts';
import { keyOfTasks, likenessOf, type TaskWalk, walkTasks } from '../tasks/followed-tasks.ts';
import { lookupIn } from '../rules/shell/script-texts.ts';
import { ANY_MANAGER } from '../rules/shell/package-scripts.ts';
import { type FileSearch, withImports, withIncludes } from './included-files.ts';
import { readScripts } from './project-files.ts';
import {
  ACCEPTS_FOLDER,
  callOf,
  directoryOf,
  type LineStart,
  MANIFEST_OPTION,
  plainOptionValue,
  type ToolCall,
} from './tool-calls.ts';

const CALLS_MAX = 512;
export const FILES_FOLLOWED_MAX = 16;
/** The most calls of tools such as turbo or poe whose tasks are read. */
const TASK_CALLS_MAX = 32;
/** Larger scripts are generated ones, such as `configure`, and take long to parse. */
const SCRIPT_CHARS_MAX = 32 * 1024;
/** The most lines of one makefile that are walked, with all versions of each. */
const LINES_MAX = 768;
const WALKS_KEPT_MAX = 64;
const NAMES_MANAGER = new RegExp(String.raw`\b(?:${ANY_MANAGER})\b`);

interface Source {
  /** Tells this use of the file from all others. */
  readonly key: string;
  readonly text: string;
  /** For a makefile with includes: its text without theirs. */
  readonly ownText?: string | undefined;
  readonly includes?: readonly string[];
  /** Null for a shell script. */
  readonly goals: readonly string[] | null;
  /** Where its lines run, if that is not the folder of the call. */
  readonly folder?: string;
}

type FoundCall = Pick<
  ToolCall,
  'invocation' | 'isGuess' | 'isOfTask' | 'caller' | 'directories' | 'written'
>;

interface Followed extends Omit<Recipes, 'lines' | 'guessed' | 'ofTasks'> {
  readonly calls: readonly FoundCall[];
  readonly changes: readonly NamedFile[];
  readonly steps?: ToolCall['steps'];
  readonly course?: ToolCall['course'];
  readonly flowFor?: ToolCall['heededFlow'];
}

interface FollowedSource extends Followed {
  /** Few commands need it, so it is arranged on demand. */
  readonly flowFor: (subcommand: string | undefined, exists?: (target: string) => boolean) => Flow;
}

/**
 * The command's own calls come first, then what their makefiles and scripts run, and so on.
 * @param lists with them, the tasks of workspaces and of tools such as poe are read, too
 */
export async function callsOf(
  invocations: readonly Invocation[],
  cwd: string,
  reader: SmallFileReader,
  env: Variables = {},
  lists: ClassLists | null = null,
): Promise<ToolCall[]> {
  const calls: ToolCall[] = [];
  const followedKeys = new Set<string>();
  /** For each call whose tasks were read, whether that was all that they run. */
  const readTasks = new Map<string, boolean>();
  const ofCommand: LineStart = { cwd, inherited: {} };

  // The loop also reaches the calls that it adds.
  const queue: (FoundCall & { readonly start: LineStart })[] = invocations
    .slice(0, CALLS_MAX)
    .map((invocation) => ({ invocation, start: ofCommand, isGuess: false }));

  /** Adds a call, and queues what it runs in `folder`. Returns whether all of that is known. */
  const addFollowed = (call: ToolCall, followed: Followed, folder: string): boolean => {
    const room = CALLS_MAX - queue.length;
    const isReadWhole = followed.isWhole && followed.calls.length <= room;
    const caller = withFindings({ ...call, folder, isReadWhole }, followed);
    calls.push(caller);

    const ofSource = { cwd: folder, inherited: { ...call.variables, ...followed.exported } };
    for (const inner of followed.calls.slice(0, room)) {
      const isGuess = call.isGuess === true || inner.isGuess === true;
      queue.push({ ...inner, start: ofSource, caller, isGuess });
    }
    return isReadWhole;
  };

  /** False if the call has no tasks that can be read. */
  const addTasks = async (call: ToolCall, folder: string): Promise<boolean> => {
    const key = keyOfTasks(call.invocation, folder);
    const isReadWhole = readTasks.get(key);
    if (isReadWhole !== undefined) {
      calls.push({ ...call, isRead: true, isReadWhole });
      return true;
    }
    if (lists === null || readTasks.size >= TASK_CALLS_MAX) return false;

    const context = { folder, reader, lists, env: { ...env, ...call.variables } };
    const walks = await walkTasks(call.invocation, context);
    if (walks.length === 0) return false;
    // What the recipe of a file runs is not judged, so it can't answer for a later call.
    readTasks.set(key, addFollowed(call, followedOf(walks), folder) && call.isOfTask !== false);
    return true;
  };

  for (const { start, ...found } of queue) {
    const call = { ...callOf(found.invocation, start, env['HOME'] ?? homedir()), ...found };
    if (await addTasks(call, directoryOf(call.invocation, start.cwd))) continue;

    const source =
      followedKeys.size < FILES_FOLLOWED_MAX ? await sourceOf(call, { reader, env }) : null;
    if (source === null || followedKeys.has(source.key)) {
      calls.push({ ...call, isRead: source !== null });
      continue;
    }

    followedKeys.add(source.key);
    const { folder = call.folder, includes = [] } = source;
    const followed = await follow(source, folder, reader, { ...env, ...call.variables });
    addFollowed({ ...call, includes }, followed, folder);
  }
  return calls;
}

function followedOf(walks: readonly TaskWalk[]): Followed {
  const byLikeness = new Map<string, FoundCall>();
  for (const { invocations, isGuess, directories: starts, asWalked } of walks) {
    for (const [at, invocation] of invocations.entries()) {
      const key = `${isGuess} ${likenessOf(invocation)}`;
      const [ownStart = ''] = starts;
      const own = starts.flatMap(
        (start) => invocation.directory?.replace(ownStart, () => start) ?? [],
      );
      const directories = [...(byLikeness.get(key)?.directories ?? []), ...own];
      // The walk begins with a `cd`. A call that stands for several has no line of its own.
      const call = byLikeness.has(key) ? undefined : asWalked.invocations[at + 1];
      const written = call && { call, line: asWalked.course };
      byLikeness.set(key, { invocation, isGuess, isOfTask: true, directories, written });
    }
  }
  return {
    ...asOneRecipe(''),
    isWhole: !walks.some(({ asWalked }) => asWalked.hasSyntaxError || asWalked.hasHitLimit),
    calls: [...byLikeness.values()],
    changes: walks.flatMap((walk) => walk.changes),
    steps: walks,
    reachedTasks: walks.map((walk) => walk.task),
  };
}

const withFindings = (call: ToolCall, followed: Followed): ToolCall => ({
  ...call,
  isRead: followed.calls.some(({ isGuess }) => isGuess !== true),
  changes: followed.changes,
  steps: followed.steps,
  course: followed.course,
  heededFlow: followed.flowFor,
  goalKinds: followed.goalKinds,
  reachedTasks: followed.reachedTasks,
  usedVariables: new Set([...call.usedVariables, ...followed.usedVariables]),
});

/** Null if the call runs no makefile and no shell script. */
export function sourceOf(call: ToolCall, search: FileSearch): Promise<Source | null> {
  if (call.program === 'make') return makefileOf(call, search);
  return call.program === 'just' ? justfileOf(call, search) : scriptOf(call, search.reader);
}

export const JUSTFILES = ['justfile', 'Justfile', '.justfile'];

async function justfileOf(call: ToolCall, search: FileSearch): Promise<Source | null> {
  const named = plainOptionValue(call.words, /^(?:-f|--justfile)$/);
  const paths =
    named === undefined
      ? withParents(call.folder).flatMap((folder) => JUSTFILES.map((name) => join(folder, name)))
      : [resolve(call.folder, named)];

  const goals = tasksOf(call.invocation) ?? [];
  for (const path of paths) {
    if ((await search.reader.text(path)) === null) continue;
    const { text, includes } = await withImports(path, search);
    const key = `${path} ${goals.join(' ')}`;
    return { key, text: makefileOfJustfile(text), includes, goals, folder: dirname(path) };
  }
  return null;
}

export const MAKEFILES = ['GNUmakefile', 'makefile', 'Makefile'];

async function makefileOf(call: ToolCall, search: FileSearch): Promise<Source> {
  const { words, operands, folder } = call;
  const named = plainOptionValue(words, MANIFEST_OPTION);
  const paths = (named === undefined ? MAKEFILES : [named]).map((name) => resolve(folder, name));
  const candidates = await Promise.all(paths.map((path) => search.reader.text(path)));
  const own = candidates.find((text) => text !== null) ?? '';

  const assignments = operands.filter((operand) => operand.includes('='));
  const goals = [...new Set([...(tasksOf(call.invocation) ?? []), ...assignments])];
  const key = `${folder} ${named} ${goals.join(' ')}`;
  const { text, includes } = await withIncludes(own, call, search);
  return { key, goals, text, includes, ownText: includes.length > 0 ? own : undefined };
}

/** A text without a `#!` line is run by a shell, too. Machine code holds NUL. */
const SHELL_SCRIPT = /^#!.*\b(?:ba|da|z|k)?sh\b|^(?!#!)[^\0]*$/;
/** How a script asks for its own folder: `$(dirname "$0")`. */
const SCRIPT_FOLDER = /\$\(dirname (?:-- )?"?\$\{?(?:0|BASH_SOURCE(?:\[0\])?)\}?"?\)/g;

async function scriptOf(call: ToolCall, reader: SmallFileReader): Promise<Source | null> {
  const path = pathOfPossibleScript(call);
  if (path === null) return null;

  const text = await reader.text(resolve(call.folder, path), SCRIPT_CHARS_MAX);
  if (text === null || !(path.endsWith('sh') || SHELL_SCRIPT.test(text))) return null;

  const ownFolder = /^[\w./-]+$/.test(path) ? dirname(path) : '$UNKNOWN';
  const withOwnFolder = text.replaceAll(SCRIPT_FOLDER, () => ownFolder);
  return { key: `${call.folder} ${path}`, text: withOwnFolder, goals: null };
}

/** A name without an extension, or with that of a shell script. */
const NAME_OF_SCRIPT = /^[^.]*$|\.(?:ba|z)?sh$/;

function pathOfPossibleScript({ program, invocation }: ToolCall): string | null {
  const [path = '', operand = ''] = invocation.argv.map(({ text }) => text);
  if (program === 'source' || program === '.') return operand;

  // The wrapper scripts `mvnw` and `gradlew` count as Maven and Gradle themselves, so they are not
  // read.
  const isTool = ACCEPTS_FOLDER.has(program) || SHELLS.has(program);
  return !isTool && path.includes('/') && NAME_OF_SCRIPT.test(program) ? path : null;
}

/** What each source runs, by its key. An entry holds as long as its `inputs` are the same. */
const walkCache = new RecentMap<
  string,
  { readonly inputs: string; readonly followed: FollowedSource }
>(WALKS_KEPT_MAX);

export async function follow(
  source: Source,
  folder: string,
  reader: SmallFileReader,
  env: Variables,
): Promise<FollowedSource> {
  const { key, text } = source;
  const scripts = NAMES_MANAGER.test(text) ? await readScripts(folder, reader) : {};
  const mentioned = Object.fromEntries(Object.entries(env).filter(([name]) => text.includes(name)));

  const inputs = text + JSON.stringify([scripts, mentioned]);
  const cached = walkCache.get(key);
  if (cached?.inputs === inputs) return cached.followed;

  const followed = walkSource(source, scripts, mentioned);
  walkCache.set(key, { inputs, followed });
  return followed;
}

function walkSource(
  { text, ownText, goals }: Source,
  scripts: Readonly<Record<string, string>>,
  env: Variables,
): FollowedSource {
  const makefile = goals && new Makefile(text, goals, env);
  // Included files often begin with what only looks like a rule, such as a template.
  const isOwnFirst = ownText !== undefined && makefile?.beginsWithPlainRule === false;
  const ownFirstTarget = isOwnFirst ? new Makefile(ownText, [], env).firstTarget : undefined;
  const { lines, guessed, ofTasks, ...recipes } = makefile
    ? recipesOf(makefile, ownFirstTarget)
    : asOneRecipe(text);

  // DESTDIR counts as empty if it is unset, so that `$DESTDIR/usr` is a known path.
  const context = { env: { DESTDIR: '', ...env }, scripts: lookupIn(scripts) };
  const walked = new Map<string, Walk>();
  const walkOf = (line: string): Walk =>
    walked.getOrInsertComputed(line, () => walkCommand({ kind: 'line', line }, context));
  const flowOf = (line: string, subcommand?: string): Flow =>
    walked.has(line) || walked.size < LINES_MAX
      ? flowOfLine(walkOf(line).course, subcommand)
      : UNKNOWN_FLOW;

  const walks = lines.map((line) => ({
    ...walkOf(line),
    isGuess: guessed.has(line),
    isOfTask: ofTasks.has(line),
  }));
  return {
    ...recipes,
    isWhole:
      recipes.isWhole &&
      !walks.some((walk) => walk.isOfTask && (walk.hasSyntaxError || walk.hasHitLimit)),
    calls: walks.flatMap(({ invocations, isGuess, isOfTask, course }) =>
      invocations.map((invocation) => ({
        invocation,
        isGuess,
        isOfTask,
        written: { call: invocation, line: course },
      })),
    ),
    changes: walks.flatMap((walk) =>
      needsOf(walk)
        .files.filter(isChange)
        .map((file) => ({ ...file, isOfTask: walk.isOfTask })),
    ),
    course: goals === null ? walks[0]?.course : undefined,
    flowFor: (subcommand, exists) =>
      makefile
        ? flowOfMakefile(makefile, (line) => flowOf(line), exists)
        : flowOf(text, subcommand),
  };
}

const asOneRecipe = (script: string): Recipes => ({
  lines: [script],
  guessed: new Set(),
  ofTasks: new Set([script]),
  isWhole: true,
  usedVariables: new Set(),
  exported: {},
  goalKinds: new Map(),
  reachedTasks: [],
});
