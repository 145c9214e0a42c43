// Finds out whether a command calls a container tool whichever branches its makefiles, justfiles and
// scripts take. What can't be told counts as not sure.
import { homedir } from 'node:os';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import type { Variables } from '../../util/index.ts';
import type { ClassLists } from '../rules/classes/class-lists.ts';
import {
  CONTAINER_TOOLS,
  containersOf,
  isContainerCall,
  runsUnknownProgram,
} from '../rules/classes/containers.ts';
import { sweeps } from '../rules/classes/engine-use.ts';
import { isChange, type NamedFile } from '../rules/line-needs.ts';
import { linesOf, planOf, surelyRunsOneOf } from '../rules/recipes/sure-recipes.ts';
import { type Invocation, type Step, type Walk, walkCommand } from '../rules/shell/command-walk.ts';
import {
  callsWithin,
  hasSureProgram,
  surelyReaches,
  typedStepsOf,
} from '../rules/shell/sure-steps.ts';
import { keyOfTasks, type TaskWalk, walkTasks } from '../tasks/followed-tasks.ts';
import { callsOf, FILES_FOLLOWED_MAX, type Source, sourceOf } from './followed-calls.ts';
import { lookupIn } from '../rules/shell/script-texts.ts';
import { readScripts } from './project-files.ts';
import { type Caller, callOf, directoryOf, type LineStart, type ToolCall } from './tool-calls.ts';

const LINES_MAX = 512;
const CALLS_MAX = 4096;

type Line = Pick<Walk, 'invocations' | 'course'>;

/** Says which calls of container tools count. */
type Filter = (call: Invocation, line: Step) => boolean;

export async function surelyCallsContainerTool(
  line: Line,
  cwd: string,
  reader: SmallFileReader,
  env: Variables,
  lists: ClassLists | null = null,
  counts: Filter = () => true,
): Promise<boolean> {
  if (line.invocations.some((one) => isTypedContainerCall(one) && counts(one, line.course)))
    return true;

  // No value makes `docker build -t app:{{.TAG}} .` do without docker. But it may choose what an
  // unknown program acts on, and that program would go along to the engine's node.
  const acceptsUnknownValues =
    lists !== null &&
    !runsUnknownProgram(await callsOf(line.invocations, cwd, reader, env, lists), lists);
  const isCertain = ({ isGuess, isUnread, hasUnknownValues }: TaskWalk): boolean =>
    !isGuess && !isUnread && (acceptsUnknownValues || !hasUnknownValues);

  const search = new Search({ reader, env, lists, counts, isCertain });
  const sure = await search.sureCallsOf(line, { cwd, inherited: {} });
  return typedStepsOf(line.course).some((step) => surelyReaches(step, (call) => sure.has(call)));
}

/**
 * A task such as `make stop` may put up with a failure of docker, but it does nothing without it.
 * @param files those that the line itself names
 */
export function doesOnlyManageContainers(
  calls: readonly ToolCall[],
  files: readonly NamedFile[],
  lists: ClassLists,
): boolean {
  const changesFiles = files.some(isChange) || calls.some(({ changes = [] }) => changes.length > 0);
  return !changesFiles && containersOf(calls, lists)?.onlyManages === true;
}

/**
 * A clean-up keeps its command here, and the calls of a script include those of all its branches. So
 * a `prune` under `./dev.sh clean` would also keep `./dev.sh up` from the engine, and is left out.
 */
export async function withoutUnreachedSweeps(
  calls: readonly ToolCall[],
  reader: SmallFileReader,
  env: Variables,
): Promise<ToolCall[]> {
  const isSweep = (invocation: Invocation): boolean =>
    isContainerCall({ invocation }) && sweeps(invocation);
  const sweeping = calls.filter(({ invocation }) => isSweep(invocation));

  const harmless = new Set<ToolCall | undefined>();
  for (const caller of new Set(sweeping.flatMap((call) => call.caller ?? []))) {
    const source = await sourceOf(caller, reader);
    if (source?.goals !== null) continue;
    const scripts = lookupIn(await readScripts(caller.folder, reader));
    const { course } = walkCommand(
      { kind: 'line', line: source.text },
      { env: { ...env, ...caller.variables }, scripts },
    );
    // A script is followed only once, so its calls stand for each use of it in the command.
    const uses = calls.filter(({ program }) => program === caller.program);
    const reached = uses.flatMap(({ words }) => callsWithin(course, words));
    if (!reached.some(isSweep)) harmless.add(caller);
  }
  return calls.filter((call) => !sweeping.includes(call) || !harmless.has(call.caller));
}

const isTypedContainerCall = (invocation: Invocation): boolean =>
  invocation.scripts.length === 0 && isContainerCall({ invocation });

interface Terms extends Pick<Caller, 'reader' | 'env'> {
  readonly lists: ClassLists | null;
  readonly counts: Filter;
  readonly isCertain: (walk: TaskWalk) => boolean;
}

class Search {
  readonly #terms: Terms;
  /** The answers by source and subcommand. One that is being read is not sure, so a circle ends. */
  readonly #known = new Map<string, boolean>();
  readonly #tasksRead = new Set<string>();
  #callsLeft = CALLS_MAX;

  constructor(terms: Terms) {
    this.#terms = terms;
  }

  /** The calls of a line that, once they are reached, surely lead to a container tool. */
  async sureCallsOf({ invocations, course }: Line, start: LineStart): Promise<Set<Invocation>> {
    const sure = new Set<Invocation>();
    for (const invocation of invocations) {
      if (this.#callsLeft <= 0) break;
      this.#callsLeft -= 1;

      const isSure = isContainerCall({ invocation })
        ? this.#terms.counts(invocation, course) &&
          hasSureProgram(course, invocation, (program) => CONTAINER_TOOLS.has(program))
        : await this.#runsSureSource(invocation, start);
      if (isSure) sure.add(invocation);
    }
    return sure;
  }

  async #runsSureSource(invocation: Invocation, start: LineStart): Promise<boolean> {
    const call = callOf(invocation, start, this.#terms.env['HOME'] ?? homedir());
    const source = await sourceOf(call, this.#terms.reader);
    if (source === null) return this.#areTasksSure(call, directoryOf(invocation, start.cwd));

    const subcommand = invocation.args[0]?.text;
    const key = `${source.key} ${subcommand}`;
    if (!this.#known.has(key) && this.#known.size < FILES_FOLLOWED_MAX) {
      this.#known.set(key, false);
      const inner = { cwd: source.folder ?? call.folder, inherited: call.variables };
      this.#known.set(key, await this.#isSourceSure(source, inner, subcommand));
    }
    return this.#known.get(key) === true;
  }

  async #areTasksSure({ invocation, variables }: ToolCall, folder: string): Promise<boolean> {
    const { reader, env, lists, isCertain } = this.#terms;
    const key = keyOfTasks(invocation, folder);
    const mayRead = !this.#tasksRead.has(key) && this.#tasksRead.size < FILES_FOLLOWED_MAX;
    if (lists === null || !mayRead) return false;

    const walks = await walkTasks(invocation, { folder, reader, lists, env });
    if (walks.length > 0) this.#tasksRead.add(key);
    for (const walk of walks.filter(isCertain)) {
      const sure = await this.sureCallsOf(walk.asWalked, { cwd: folder, inherited: variables });
      if (surelyReaches(walk.asWalked.course, (call) => sure.has(call))) return true;
    }
    return false;
  }

  async #isSourceSure(
    { text, textInOrder, goals }: Source,
    start: LineStart,
    subcommand: string | undefined,
  ): Promise<boolean> {
    const env = { ...this.#terms.env, ...start.inherited };
    const scripts = lookupIn(await readScripts(start.cwd, this.#terms.reader));
    const isLineSure = async (line: string): Promise<boolean> => {
      const walk = walkCommand({ kind: 'line', line }, { env, scripts });
      const sure = await this.sureCallsOf(walk, start);
      return surelyReaches(
        walk.course,
        (call) => sure.has(call),
        goals === null ? subcommand : undefined,
      );
    };
    if (goals === null) return isLineSure(text);

    const plan = planOf(textInOrder ?? text, goals, env);
    const sureLines = new Set<string>();
    for (const line of [...new Set(linesOf(plan))].slice(0, LINES_MAX))
      if (await isLineSure(line)) sureLines.add(line);
    return surelyRunsOneOf(sureLines, plan);
  }
}
