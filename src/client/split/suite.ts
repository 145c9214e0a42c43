/** Finds the test runner in a command, through `&&`, package scripts and programs such as `npx`. */
import { join, relative, resolve } from 'node:path';
import { z } from 'zod';
import { parseJson } from '../../util/index.ts';
import { SmallFileReader } from '../../platform/small-file-reader.ts';
import { withParents } from '../../platform/with-parents.ts';
import { scriptCallOf } from '../../commands/rules/package-runner.ts';
import { parseShellLine, readWord } from '../../commands/rules/shell-line.ts';
import type { Command } from '../types.ts';
import { jest, nodeTest, vitest } from './javascript-runners.ts';
import { ctest, goTest, customRunner, pytest, type CustomCommands } from './other-runners.ts';
import { lineOf } from './own-run.ts';
import { type RunnerCall, type Runner, CannotSplit, type Word } from './runner.ts';
import { line, quoted } from './shell-lines.ts';

const SCRIPT_DEPTH_MAX = 8;
const PATH = String.raw`(?:\S*/)?`;
const PYTHON = String.raw`${PATH}python[\d.]*(?: -[BsuO]+| -[WX] ?\S+)* -m `;
/** Launchers that only start the test runner. Under any other program, such as `c8`, the suite is not split. */
const LAUNCHERS = String.raw`(?:(?:npx|bunx|pnpm(?: exec)?|yarn|npm exec --|(?:uv|poetry|pipenv|pdm) run)(?: --(?:with|extra|group|python|package) \S+| -\S+)* )?`;
const NODE = String.raw`(?:node(?: --\S+)* )?${PATH}`;

/** For each test runner: a pattern for the command up to the runner's name, and the function that adapts it. */
const RUNNERS: readonly (readonly [string, (call: RunnerCall) => Runner | Promise<Runner>])[] = [
  [String.raw`${NODE}vitest(?:\.mjs)?`, vitest],
  [String.raw`${NODE}jest(?:\.js)?`, jest],
  [String.raw`${PATH}(?:node|tsx)(?=(?: \S+)* --test(?: |$))`, nodeTest],
  [String.raw`(?:(?:${PYTHON}|${PATH})coverage run(?: \S+)*? -m |${PYTHON}|${PATH})(?:pytest(?:-3)?|py\.test)`, pytest],
  [`${PATH}go test`, goTest],
  [`${PATH}ctest`, ctest],
];

/** One of the commands that `&&` joins. */
export interface Step {
  readonly text: string;
  /** Null unless it is a plain command. Variables that it sets for itself are in `setup`. */
  readonly words: readonly Word[] | null;
  /** Shell commands, such as `cd` and `export`, that prepare a shell in the job's directory for this step. */
  readonly setup: readonly string[];
  readonly directory: string;
  /** The commands of `setup` that a user must also type to repeat the step by hand. */
  readonly typed: readonly string[];
  readonly isInScript: boolean;
  /** True if the step belongs to a `pre` or `post` script, such as `pretest`. */
  readonly isHook?: boolean;
}

type ShellNode = NonNullable<ReturnType<typeof parseShellLine>>['commands'][number]['command'];
type CommandNode = Extract<ShellNode, { type: 'Command' }>;
type Scope = Omit<Step, 'text' | 'words'>;
/** The lines of `[split]`, and the project's root, in which they run. */
type CustomSuite = CustomCommands & { readonly root: string };

export interface Suite {
  readonly runner: Runner;
  readonly step: Step;
  /** These steps run once, on this node: `before` ahead of the listing, `after` once all tests have passed. */
  readonly before: readonly Step[];
  readonly after: readonly Step[];
  /** True if the commands under `[split]` differ from the user's command, and run in its place. */
  readonly isReplaced: boolean;
}

const manifestSchema = z.object({
  name: z.string().default(''),
  version: z.string().default(''),
  scripts: z.record(z.string(), z.string()).default({}),
  config: z.unknown().optional(),
});

/** The commands of a line; null unless `&&` alone joins them. */
function commandsOf(text: string): readonly ShellNode[] | null {
  const { commands: [statement, ...more] = [], errors } = parseShellLine(text) ?? {};
  if (statement === undefined || more.length > 0 || errors !== undefined || statement.background === true) return null;
  const { command } = statement;
  if (command.type !== 'AndOr') return [command];
  return command.operators.every((operator) => operator === '&&') ? command.commands : null;
}

const withSetup = (scope: Scope, ...lines: readonly string[]): Scope => ({
  ...scope,
  setup: [...scope.setup, ...lines],
  typed: [...scope.typed, ...lines],
});

/** The words of a command, and the variables that it sets for itself, also by `env` and `cross-env`. */
function wordsOf({ prefix, name, args }: CommandNode): { readonly words: Word[]; readonly exports: string[] } {
  const words = [...(name === undefined ? [] : [name]), ...args].map((word) => {
    const { text: value, dynamic } = readWord(word);
    // A glob expands to file names, so it counts as an ordinary filter and not as a dynamic word.
    return { text: word.text, value, isDynamic: dynamic && /[$`]/.test(word.text) };
  });
  const sets = prefix.flatMap((one) => (one.type === 'Assignment' ? [one.text] : []));
  if (/^(?:cross-)?env$/.test(words[0]?.value ?? '') && /^\w+=/.test(words[1]?.value ?? '')) {
    const end = words.findIndex(({ value }, at) => at > 0 && !/^\w+=/.test(value));
    sets.push(...words.splice(0, end).flatMap(({ text }, at) => (at === 0 ? [] : [text])));
  }
  return { words, exports: sets.map((set) => `export ${set}`) };
}

const SETUP_COMMAND = /^(?:export|unset|source|\.|set|ulimit|umask)$/;

async function stepsOf(text: string, outer: Scope, files: SmallFileReader, depth: number): Promise<Step[]> {
  const commands = commandsOf(text);
  if (commands === null) return [{ ...outer, text, words: null }];
  const steps: Step[] = [];
  let scope = outer;
  for (const command of commands) {
    const own = text.slice(command.pos, command.end);
    const isPlain =
      command.type === 'Command' && command.redirects.every(({ pos, end }) => text.slice(pos, end) === '2>&1');
    const { words, exports } = isPlain ? wordsOf(command) : { words: null, exports: [] };
    const [first, second] = words ?? [];
    const name = command.type === 'Command' ? command.name?.value : '';
    if (name === 'cd' || name === 'pushd') {
      if (words?.length !== 2 || second?.isDynamic !== false || /^[-~]/.test(second.text))
        throw new CannotSplit(`only the shell knows where \`${own}\` leads`);
      scope = { ...withSetup(scope, own), directory: resolve(scope.directory, second.value) };
    } else if (name === undefined || SETUP_COMMAND.test(name)) scope = withSetup(scope, own);
    else if (words === null || first === undefined) steps.push({ ...scope, text: own, words: null });
    else {
      const inner = withSetup(scope, ...exports);
      const script = depth < SCRIPT_DEPTH_MAX ? await scriptSteps(words, inner, files, depth) : null;
      // A script is expanded only if it has a test runner, or comes last and so may hold the command of `[split]`.
      // Others, such as a build, are left to their package manager.
      const isExpanded =
        script?.some((step) => runnerIn(step, files) !== null) === true || (depth === 0 && command === commands.at(-1));
      const whole = { ...inner, text: line(...words.map((word) => word.text)), words };
      steps.push(...(script !== null && isExpanded ? script : [whole]));
    }
  }
  return steps;
}

/** The steps of the package script that the words call, with its `pre` and `post` scripts; null if they call none. */
async function scriptSteps(
  [manager, ...words]: readonly Word[],
  scope: Scope,
  files: SmallFileReader,
  depth: number,
): Promise<Step[] | null> {
  const tool = manager?.value ?? '';
  const args = words.map(({ value, isDynamic }) => ({ text: value, dynamic: isDynamic }));
  const call = /^(?:npm|pnpm|yarn)$/.test(tool) ? scriptCallOf(tool, args) : null;
  if (call === null || call.elsewhere) return null;
  const passed = call.args.flatMap((arg) => words[args.indexOf(arg)] ?? []);
  const dashes = words.findIndex(({ value }) => value === '--');
  // npm treats all options before `--` as its own, and some of them change what runs.
  const ofManager =
    tool === 'npm' ? words.slice(0, dashes < 0 ? undefined : dashes) : words.filter((word) => !passed.includes(word));
  if (ofManager.some(({ value }) => /^-(?!-?$|s$|-silent$)/.test(value))) return null;
  const folders = withParents(scope.directory);
  const found = await Promise.all(folders.map((folder) => files.text(join(folder, 'package.json'))));
  const at = found.findIndex((text) => text !== null);
  const manifest = manifestSchema.safeParse(parseJson(found[at] ?? '')).data;
  const [directory, main] = [folders[at], manifest?.scripts[call.name]];
  if (manifest === undefined || directory === undefined || main === undefined || manifest.config !== undefined)
    return null;
  const [pre, post] = [manifest.scripts[`pre${call.name}`], manifest.scripts[`post${call.name}`]];
  // Whether yarn runs pre and post scripts depends on its version; with Plug'n'Play only yarn can start a runner.
  const lockFile = tool === 'yarn' ? await files.text(join(directory, 'yarn.lock')) : null;
  if (tool === 'yarn' && ((pre ?? post) !== undefined || lockFile?.includes('__metadata') !== false)) return null;
  const depthInProject = found.findLastIndex((text) => text !== null) - at;
  const bins = Array.from({ length: depthInProject + 1 }, (_, up) => `$PWD/${'../'.repeat(up)}node_modules/.bin`);
  const moved = { ...(at === 0 ? scope : withSetup(scope, `cd ${relative(scope.directory, directory)}`)), directory };
  const stepsOfScript = (name: string, text: string): Promise<Step[]> => {
    const named = { lifecycle_event: name, package_name: manifest.name, package_version: manifest.version };
    const variables = Object.entries(named).map(([key, value]) => `npm_${key}=${quoted([value])}`);
    const setup = [...moved.setup, `export PATH="${bins.join(':')}:$PATH" ${variables.join(' ')}`];
    return stepsOf(text, { ...moved, setup, isInScript: true }, files, depth + 1);
  };
  const extra = passed.filter((word) => word !== words[dashes]).map(({ text }) => text);
  const own = await stepsOfScript(call.name, line(main, ...extra));
  const hook = async (name: string, text: string | undefined): Promise<Step[]> =>
    text === undefined ? [] : (await stepsOfScript(name, text)).map((step) => ({ ...step, isHook: true }));
  return [...(await hook(`pre${call.name}`, pre)), ...own, ...(await hook(`post${call.name}`, post))];
}

function runnerIn(step: Step, files: SmallFileReader): (() => Runner | Promise<Runner>) | null {
  const words = step.words ?? [];
  const text = words.map(({ value }) => value.replaceAll(/\s/g, '_') || '_').join(' ');
  for (const [pattern, make] of RUNNERS) {
    const count = new RegExp(`^${LAUNCHERS}${pattern}(?= |$)`).exec(text)?.[0].split(' ').length;
    if (count === undefined) continue;
    const settings = async (names: readonly string[]): Promise<string> =>
      (await Promise.all(names.map((name) => files.text(resolve(step.directory, name))))).join('\n');
    const program = line(...words.slice(0, count).map((word) => word.text));
    return () => make({ program, words: words.slice(count), settings });
  }
  return null;
}

/** @throws CannotSplit */
export async function findSuite(command: Command, cwd: string, own: CustomSuite | null): Promise<Suite> {
  const files = new SmallFileReader();
  const start: Scope = { setup: [], typed: [], directory: cwd, isInScript: false };
  const steps = await stepsOf(lineOf(command), start, files, 0);
  const around = (step: Step): Pick<Suite, 'before' | 'after'> => {
    const at = steps.indexOf(step);
    return { before: steps.slice(0, at), after: steps.slice(at + 1) };
  };
  const [first, second] = steps.flatMap((step) => {
    const make = runnerIn(step, files);
    return make === null ? [] : [{ step, make }];
  });
  if (second !== undefined) throw new CannotSplit('it starts more than one runner: split each by itself');
  if (first !== undefined)
    return { runner: await first.make(), step: first.step, ...around(first.step), isReplaced: false };
  const same = steps.find(({ text }) => text === own?.run.replaceAll(/ *(?:'{}'|"{}"|{})/g, '').trim());
  const step = same ?? steps.findLast(({ isHook }) => isHook !== true);
  if (own === null || step === undefined) {
    const remedy = '[split] in .meshwork.toml can describe another';
    throw new CannotSplit(`no runner that meshwork knows is in it, alone or after \`&&\`; ${remedy}`);
  }
  // Replacing a line such as `lint; test` would let it pass without running `lint`.
  if (same === undefined && step.words === null)
    throw new CannotSplit('[split] stands for one plain command, not for a line with a pipe, `;` or a redirection');
  const up = relative(step.directory, own.root);
  const inRoot = { ...step, ...(up === '' ? {} : withSetup(step, `cd ${quoted([up])}`)), directory: own.root };
  return { runner: customRunner(own), step: inRoot, ...around(step), isReplaced: same === undefined };
}

/** Turns a shell line of the test runner into one that a user can type in the job's directory. */
export function asTyped({ typed, isInScript }: Step, text: string): string {
  const needsNpx = isInScript && /^(?:vitest|jest|tsx) /.test(text);
  return [...typed, needsNpx ? `npx ${text}` : text].join(' && ');
}
