// Finds out what the tasks and scripts of a line run, and so what shows that it may leave this
// machine unasked. No task or shell script leaves if something that it is seen to run is bound.
import { resolve } from 'node:path';
import { UNREADABLE, whenThere } from '../platform/files/if-there.ts';
import type { SmallFileReader } from '../platform/files/small-file-reader.ts';
import { userFiles } from '../platform/files/user-files.ts';
import { type JobSpec, leavesOnlyIfWorthIt } from '../protocol/jobs/job-spec.ts';
import { assert, type Variables } from '../util/index.ts';
import {
  checkPreparedBy,
  isHarmless,
  isInKnownScript,
  isListedWork,
} from './rules/classes/checks-and-builds.ts';
import { KNOWN_BY_COMMANDS } from './rules/classes/class-by-operands.ts';
import { type ClassLists, matchClass } from './rules/classes/class-lists.ts';
import { whyAlsoBound } from './rules/classes/containers.ts';
import {
  type Evidence,
  isCompiler,
  isKnownTool,
  isNamedWork,
  isStepOfWork,
  kindOfEvidence,
  KNOWN,
  weakestOf,
} from './rules/classes/evidence.ts';
import { classifyInvocation, workingCommandsOf } from './rules/classes/invocation-class.ts';
import { isWorkButForDev } from './rules/classes/names.ts';
import { TASK_TOOLS, UNREAD_VALUES } from './rules/classes/task-tools.ts';
import { isInSettings, tasksOf, unknownTasksOf, withOnlyTask } from './rules/classes/tasks.ts';
import { asShortLine, type Classification } from './rules/classify.ts';
import { purposeOfAll, type Rerun } from './rules/purpose.ts';
import { unknownTaskText } from './rules/leaving-unasked.ts';
import type { ReasonToStay } from './rules/reasons-to-stay.ts';
import type { Invocation } from './rules/shell/command-walk.ts';
import { scriptCallOf } from './rules/shell/package-scripts.ts';
import { literal } from './rules/shell/word-paths.ts';
import { isComputed, isStandIn, UNREAD_KEYS } from './tasks/task-call.ts';
import { callsOf } from './tools/followed-calls.ts';
import { plainOptionValue, type ToolCall } from './tools/tool-calls.ts';

/** What `[classes]` lets go counts neither as `bound` nor as `unknown`. */
export interface TaskFindings {
  /** The first call that runs something bound, and why that is bound. */
  readonly bound: { readonly call: string; readonly reason: string } | null;
  /** The first task that is not known to be a check or a build, with its tool: `make migrate`. */
  readonly unknown: string | null;
  /** `Classification.rerun`, corrected by what the recipes show. */
  readonly rerun: Exclude<Rerun, 'up to its tasks'>;
  /** What shows that the line may leave. Its weakest call counts. */
  readonly evidence: Evidence;
}

interface Surroundings {
  readonly cwd: string;
  readonly reader: SmallFileReader;
  readonly env: Variables;
  /** If given, the tasks of workspaces and of tools such as poe are read (see `callsOf`). */
  readonly taskLists?: ClassLists | null;
  /** The project's `heavy` names the line. */
  readonly isListedAsHeavy?: boolean;
}

export async function examineTasks(
  classified: Pick<Classification, 'invocations' | 'rerun'>,
  around: Surroundings,
  lists: ClassLists,
): Promise<TaskFindings> {
  const callsOfEach = await Promise.all(
    classified.invocations.map((one) => seenToRun(one, around)),
  );
  const all = await Promise.all(callsOfEach.map((calls) => examineCall(calls, around, lists)));
  return {
    bound: all.find(({ bound }) => bound !== null)?.bound ?? null,
    unknown: all.find(({ unknown }) => unknown !== null)?.unknown ?? null,
    rerun: [classified, ...all].some(({ rerun }) => rerun === 'may harm') ? 'may harm' : 'harmless',
    evidence: weakestOf([
      ...withHelpersOfChecks(all, classified.invocations, lists).filter(
        (_, at) => !makesConfigure(classified.invocations, at) && !isScriptName(callsOfEach, at),
      ),
      evidenceOfWork(callsOfEach.filter((_, at) => !isScriptName(callsOfEach, at)).flat(), lists),
    ]),
  };
}

/** The evidence of each call of a line, where the name of a check also speaks for its helpers. */
function withHelpersOfChecks(
  findings: readonly TaskFindings[],
  invocations: readonly Invocation[],
  lists: ClassLists,
): Evidence[] {
  const working = workingCommandsOf({ invocations }, lists);
  return findings.map(({ evidence }, at) => {
    const call = invocations[at];
    if (evidence.kind !== 'none' || call === undefined) return evidence;
    const check = checkPreparedBy(call, working);
    return check === null ? evidence : byNameOf(asShortLine(check), evidence.what);
  });
}

/** The name of a check or a build speaks for the unknown programs that it runs. */
const byNameOf = (what: string, unknown: string): Evidence => ({
  kind: 'name',
  what,
  ...(!isStandIn(unknown) && { unknown }),
});

/** Whether only `dev` binds a call, as in `pnpm -r build:dev`, and all that it runs is known. */
export async function isKnownDespiteDev(
  call: Invocation,
  around: Surroundings,
  lists: ClassLists,
): Promise<boolean> {
  const names = tasksOf(call) ?? [scriptCallOf(call.name, call.args)?.name ?? ''];
  if (call.classByArguments?.class !== 'bound' || !names.every(isWorkButForDev)) return false;

  const calls = await seenToRun({ ...call, classByArguments: KNOWN_BY_COMMANDS }, around);
  return evidenceOf(calls, lists).kind === 'known';
}

/** Elsewhere than before `./configure`, a script of such a name may set up this machine. */
const makesConfigure = (line: readonly Invocation[], at: number): boolean =>
  /^(?:bootstrap|autogen)(?:\.sh)?$/.test(line[at]?.name ?? '') &&
  line[at + 1]?.name === 'configure';

/** In `pnpm -r clean`, the walk takes the last word for a program, since it knows no such script. */
function isScriptName(line: readonly Calls[], at: number): boolean {
  const [before] = line[at - 1] ?? [];
  if (before?.isReadWhole !== true || before.invocation.classByArguments !== null) return false;
  return scriptCallOf(before.program, before.invocation.args)?.name === line[at]?.[0].name;
}

/** @param findings null if the user has chosen the node */
export function whyTaskStays(
  findings: TaskFindings | null,
  spec: Pick<JobSpec, 'target' | 'from_mcp'>,
): ReasonToStay | null {
  const { bound = null, unknown = null } = findings ?? {};
  if (bound !== null)
    return { kind: 'bound recipe', text: `as part of \`${bound.call}\`, ${bound.reason}` };
  if (unknown === null || !leavesOnlyIfWorthIt(spec)) return null;
  return { kind: 'unknown task', text: unknownTaskText(unknown, spec) };
}

/** A call, and then what it is seen to run. */
type Calls = readonly [ToolCall, ...ToolCall[]];

async function examineCall(
  calls: Calls,
  around: Surroundings,
  lists: ClassLists,
): Promise<TaskFindings> {
  const [call, ...inner] = calls;
  const { invocation } = call;
  const label = (tasks: readonly string[]): string => asShortLine([call.name, ...tasks].join(' '));

  const tasks = tasksOf(invocation) ?? [];
  const areFiles = await Promise.all(tasks.map((task) => makesFile(call, task, around.reader)));
  const files = new Set(tasks.filter((_, at) => areFiles[at]));
  const unnamed = unknownTasksOf(invocation, lists).filter((task) => !files.has(task));
  const unknownTasks = (await isKnownByRecipe(invocation, unnamed, around, lists)) ? [] : unnamed;
  const unlisted = unknownTasks.filter((task) => !isInSettings(invocation, lists, [task]));
  const named = tasks.filter((task) => !files.has(task) && !unnamed.includes(task));

  const boundReason = whyBound(inner, lists) ?? whyReachedTaskIsBound(calls, lists);
  const isHeldHere = boundReason !== undefined && !isInSettings(invocation, lists);
  return {
    bound: isHeldHere ? { call: label(tasks), reason: asShortLine(boundReason) } : null,
    unknown: unlisted.length === 0 ? null : label(unlisted.slice(0, 1)),
    rerun: boundReason === undefined && unknownTasks.length === 0 ? 'harmless' : 'may harm',
    evidence: evidenceOf(calls, lists, tasks.length === 0 ? undefined : [...named, ...unlisted]),
  };
}

/** @param openTasks the tasks of the call that no file, recipe or setting has made known */
function evidenceOf(
  [call, ...inner]: Calls,
  lists: ClassLists,
  openTasks?: readonly string[],
): Evidence {
  const { invocation } = call;
  const ownKind = openTasks?.length === 0 ? 'known' : kindOfEvidence(call, lists, openTasks);
  const ofInner = inner
    .filter((one) => isCounted(one, lists))
    .map((one) => evidenceAbout(one, kindOfEvidence(one, lists)));
  const found = weakestOf([evidenceAbout(call, ownKind), ...ofInner]);
  if (found.kind !== 'none') return found;

  if (isNamedWork(invocation, lists, openTasks)) return byNameOf(wordsOf(call), found.what);
  const script = asShortLine(invocation.via ?? call.name);
  if (isInKnownScript(invocation.scripts)) return byNameOf(script, found.what);
  return isStandIn(found.what) ? evidenceAbout(call, 'none') : found;
}

const evidenceAbout = (call: ToolCall, kind: Evidence['kind']): Evidence =>
  kind === 'known' ? KNOWN : { kind, what: wordsOf(call) };

const wordsOf = ({ invocation }: ToolCall): string =>
  asShortLine(invocation.argv.map(({ written, text }) => written ?? text).join(' '));

/** What a known tool or the recipe of a file runs is part of its work. */
const isCounted = ({ caller, isOfTask }: ToolCall, lists: ClassLists): boolean =>
  caller === undefined ||
  (isOfTask === true && !isKnownTool(caller.invocation, lists) && isCounted(caller, lists));

/** Whether a call of a workspace or of a tool such as poe does nothing but what was read of it. */
const isReadTask = ({ isReadWhole, program, invocation }: ToolCall): boolean =>
  isReadWhole === true &&
  (TASK_TOOLS.get(program)?.format !== undefined ||
    scriptCallOf(program, invocation.args) !== null);

/** A script that runs only light commands is no work that is known to be worth sending. */
function evidenceOfWork(calls: readonly ToolCall[], lists: ClassLists): Evidence {
  const classOf = ({ invocation }: ToolCall) => classifyInvocation(invocation, lists)?.class;
  const script = calls.find(
    (one) => (classOf(one) === 'other' || isReadTask(one)) && !isKnownTool(one.invocation, lists),
  );
  const hasWork = calls.some(
    (one) => classOf(one) === 'heavy' && (!isReadTask(one) || isKnownTool(one.invocation, lists)),
  );
  // An unknown program may be work, and `evidenceOf` has judged it.
  const runsUnknown = calls.some(
    (one) => one.isRead !== true && isCounted(one, lists) && kindOfEvidence(one, lists) === 'none',
  );
  if (hasWork || runsUnknown || script === undefined) return KNOWN;
  const isSeenWhole = script.isReadWhole === true || isStepOfWork(script.invocation);
  return isSeenWhole ? evidenceAbout(script, 'none') : KNOWN;
}

/**
 * Whether the recipe of a call's only unknown task checks or builds, and does nothing else that
 * would do harm twice. A recipe of checks may have unknown values, and one that the project lists
 * also unknown keys. Their stand-ins still leave it no better evidence than a name would.
 */
async function isKnownByRecipe(
  invocation: Invocation,
  [task, ...more]: readonly string[],
  around: Surroundings,
  lists: ClassLists,
): Promise<boolean> {
  if (task === undefined || more.length > 0) return false;
  const { isListedAsHeavy = false } = around;
  const [call, ...inner] = await seenToRun(withOnlyTask(invocation, task), around);
  const excused = isListedAsHeavy ? [UNREAD_VALUES, UNREAD_KEYS] : [UNREAD_VALUES];
  const computesTask = inner.some((one) => tasksOf(one.invocation)?.some(isComputed));
  const shown = inner.filter(({ name }) => computesTask || !excused.includes(name));
  const calls: Calls = [call, ...shown];
  if (evidenceOf(calls, lists).kind !== 'known') return false;

  const run = calls.filter(({ isRead, isGuess }) => isRead !== true && isGuess !== true);
  const working = workingCommandsOf({ invocations: run.map((one) => one.invocation) }, lists);
  const work = working.filter((one) => one.class !== 'light' && !one.invocation.onlyRunsOthers);
  return (
    call.isReadWhole === true &&
    (shown.length === inner.length || isListedAsHeavy || purposeOfAll(work) === 'check') &&
    work.length > 0 &&
    work.every((one) => isListedWork(one) || isCompiler(one.invocation)) &&
    working.every((one) => one.class !== 'light' || isHarmless(one.invocation))
  );
}

/** A container tool is named last, since it alone would not keep the command from its engine. */
const whyBound = (calls: readonly ToolCall[], lists: ClassLists): string | undefined =>
  whyAlsoBound(calls, lists) ??
  calls
    .map((call) => classifyInvocation(call.invocation, lists))
    .find((found) => found?.class === 'bound')?.reason;

/** A project's "make cloud" also binds `make test` if that needs `cloud`, though no call names it. */
function whyReachedTaskIsBound(calls: Calls, { boundByProject }: ClassLists): string | undefined {
  if (boundByProject == null) return undefined;
  const [match] = calls.flatMap(({ program, reachedTasks = [] }) =>
    reachedTasks.flatMap((task) => {
      const words = program === 'tox' ? ['-e', task] : [task];
      return matchClass(boundByProject, program, words.map(literal)) ?? [];
    }),
  );
  return match && `\`${match.pattern}\` is listed under [classes] bound in .meshwork.toml`;
}

async function seenToRun(
  invocation: Invocation,
  { cwd, reader, env, taskLists }: Surroundings,
): Promise<Calls> {
  const [call, ...inner] = await callsOf([invocation], cwd, reader, env, taskLists);
  assert(call !== undefined, 'a call is missing among its own calls');
  return [call, ...inner];
}

/** The sources from which make builds a program or an object by a rule of its own. */
const SOURCE_EXTENSIONS = ['.c', '.cc', '.cpp'];

/** Whether a task makes the file of its name, and so is a build. */
async function makesFile(call: ToolCall, task: string, reader: SmallFileReader): Promise<boolean> {
  const { program, folder } = call;
  const kind = call.goalKinds?.get(task);
  if (program === 'ninja' || program === 'cmake' || kind === 'generated') {
    // Their rules are generated and large, so an earlier build has to show it.
    const below = program === 'cmake' ? plainOptionValue(call.words, /^--build$/) : undefined;
    const path = resolve(folder, below ?? '.', task);
    return (await whenThere(userFiles.stat(path), UNREADABLE))?.isFile() === true;
  }
  if (program !== 'make' || kind !== undefined) return kind === 'file';

  const stem = resolve(folder, task).replace(/\.o$/, '');
  const hasSources = await Promise.all(SOURCE_EXTENSIONS.map((end) => reader.exists(stem + end)));
  return hasSources.includes(true);
}
