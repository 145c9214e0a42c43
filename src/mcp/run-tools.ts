// The MCP tools that run commands, one at a time or as a batch.
import { assert, MeshError, messageOf, MIB } from '../util/index.ts';
import { endJob, type Halt, enforceHalt, parseHalt } from '../client/batch/halt.ts';
import { batchDocument } from './batch-report.ts';
import { batchSchema, runSchema } from './result-schemas.ts';
import { type BatchEntry, meshworkFailed, runDocument } from './run-report.ts';
import {
  bashArguments,
  batchArguments,
  isOutOfTime,
  offloadArguments,
  type PlacementArguments,
  requestedJob,
  shellLineOf,
  type ToolCall,
  type ToolContext,
  defineTool,
  type ToolResult,
  type WaitArguments,
  waitOf,
} from './tool.ts';
import { refusalReport, type RunReport } from '../client/run-reports.ts';
import type { JobSpec, Target } from '../client/types.ts';
import { Batch, type Progress } from '../client/batch/batch.ts';
import type { JobTemplate } from '../client/job-spec.ts';
import type { DaemonApi } from './daemon-connection.ts';
import { KEPT_BYTES_MAX, type OutputFile } from './output-capture.ts';
import {
  askSplitOffer,
  lineOf,
  type OwnProgram,
  splitJobOf,
  type SplitReport,
  withSplitFacts,
  withSplitNotices,
} from '../client/split/own-run.ts';
import { shortSplitFactsOf } from './job-output.ts';
import { CommandOutput } from './command-output.ts';

export const clusterBash = defineTool({
  name: 'cluster_bash',
  title: 'Run a command on the best machine',
  description: `Runs a shell command on the best capable machine of the user's own mesh, which may be this one. Use it for builds, tests and linters over about 5 seconds; use the plain shell for git, docker, servers, installs and quick commands. With split true, a long test suite runs on all machines at once. The project's files go along, and changes come back. Every call is a new shell with empty stdin, and what it leaves running is ended.

Read \`notices\` first. If state is not "finished", the command goes on: follow \`next\`, and do not start it again. If it fails on another machine for missing tools, variables, files or localhost, run it with auto_route false before you edit code.`,
  arguments: bashArguments,
  outputSchema: runSchema,
  readOnly: false,
  alwaysLoad: true,
  answer: ({ command, auto_route, split, ...placement }, call) =>
    runOne(call, command, {
      target: { kind: auto_route ? 'bash' : 'local' },
      placement,
      one: { split },
    }),
});

export const offloadTo = defineTool({
  name: 'offload_to',
  title: 'Run a command on a named machine',
  description: `As cluster_bash, but on the machine that node_id names, or it refuses with the reason. Use it where the user names a machine.`,
  arguments: offloadArguments,
  outputSchema: runSchema,
  readOnly: false,
  answer: ({ command, node_id, ...placement }, call) =>
    runOne(call, command, { target: { kind: 'node', node: node_id }, placement, one: {} }),
});

function runOne(
  call: ToolCall,
  command: string,
  asked: Omit<RunRequest, 'commands' | 'halt'>,
): Promise<ToolResult> {
  // Checked first, so that a bad command is refused before any directory is looked at.
  shellLineOf(command);
  return runCommands(
    call,
    { ...asked, commands: [command], halt: null },
    ({ entries: [entry], waitS }) => {
      assert(entry !== undefined, 'every command has an entry');
      const { run } = entry.outcome;
      const result = { document: runDocument(entry.outcome, waitS), isError: meshworkFailed(run) };
      return run.state === 'finished' || run.job_id === null
        ? result
        : { ...result, job: run.job_id };
    },
  );
}

export const parallelExecute = defineTool({
  name: 'parallel_execute',
  title: 'Run many commands across the machines',
  description: `As cluster_bash for up to 2,000 commands at once, spread over the machines. They must not depend on each other or write the same files. Results come in the order given. Those unfinished after wait_s go on: follow each by job_output, and do not start them again.`,
  arguments: batchArguments,
  outputSchema: batchSchema,
  readOnly: false,
  alwaysLoad: true,
  none: { notices: [], succeeded: 0, failed: 0, wall_ms: 0, ran_on: {}, results: [] },
  answer: ({ commands, halt: haltText = 'never', ...placement }, call) => {
    const halt = parseHalt(haltText);
    const asked = {
      commands,
      target: { kind: 'any' },
      placement,
      halt: halt.ok ? halt.value : null,
    } as const;
    return runCommands(call, asked, ({ entries, ...facts }) => {
      const openFile = () =>
        call.files.create(`batch-${Date.now().toString(36)}-${process.pid}-${++batches}.jsonl`);
      const nothingRan = entries.every(({ outcome }) => meshworkFailed(outcome.run));
      return { document: batchDocument(entries, { ...facts, openFile }), isError: nothingRan };
    });
  },
});

/** Makes the file names of this server's batches unique. */
let batches = 0;

/**
 * How many commands a batch submits at once. That is more than a small mesh has slots; the rest are
 * queued.
 */
const SUBMITTED_MAX = 64;
const BATCH_KEPT_BYTES_MAX = 64 * MIB;
/**
 * Estimated time to submit one command. A batch submits all remaining ones before its wait ends, so
 * each has an id.
 */
const SUBMIT_EACH_MS = 5;
/**
 * How many streams of one batch get their own file. Other long streams keep only their beginning
 * and end.
 */
const STREAM_FILES_MAX = 16;

interface RunRequest {
  /** The commands, unchecked. One that is no valid shell line makes only its own entry fail. */
  readonly commands: readonly unknown[];
  readonly target: Target;
  readonly placement: PlacementArguments & WaitArguments;
  readonly halt: Halt | null;
  /** Present if the call is for a single command, which may be a suite to split. */
  readonly one?: { readonly split?: boolean | undefined };
}

interface RunResults {
  readonly entries: readonly BatchEntry[];
  readonly notices: readonly string[];
  readonly wallMs: number;
  readonly waitS: number;
}

/**
 * Runs the commands of one call until they have ended or its wait is over.
 * @returns what `report` makes of them
 */
async function runCommands(
  call: ToolCall,
  asked: RunRequest,
  report: (ran: RunResults) => ToolResult,
): Promise<ToolResult> {
  const startedMs = performance.now();
  const { api, settings, ownName } = await call.connection.daemon();
  const template = await requestedJob(asked.placement, asked.target, { ...call, settings });
  const { waitMs, usualS } = waitOf(asked.placement, settings, call.client);
  const openFile = (name: string): OutputFile => call.files.create(name, settings.output_max_bytes);
  const planned =
    asked.one &&
    (await planJob(
      api,
      call.program,
      { ...template, command: shellLineOf(asked.commands[0]) },
      asked.one.split,
    ));
  const commands = planned === undefined ? asked.commands : [lineOf(planned.spec.command)];
  const plan = {
    commands,
    halt: asked.halt,
    template: planned?.spec ?? template,
    startedMs,
    waitMs,
    openFile,
  };
  const { entries, batch } = await runBatch(api, plan, call);
  const [first] = entries;
  if (planned !== undefined && first !== undefined) {
    const run = withPlaceOfFailure(await planned.finish(first.outcome.run), ownName);
    entries[0] = { ...first, outcome: { ...first.outcome, run } };
  }
  const jobs = entries.flatMap(({ outcome: { run } }) =>
    run.state === 'finished' || run.job_id === null ? [] : [run.job_id],
  );
  const notices: string[] = [];
  // The client cancelled the call, so nobody will learn these ids or want the jobs.
  if (call.signal.aborted && !isOutOfTime(call.signal))
    await Promise.all(jobs.map((job) => endJob(api, job)));
  else if (asked.halt !== null && jobs.length > 0) {
    enforceHalt(api, asked.halt, jobs, batch.progress).catch((error: unknown) =>
      call.warn(`the halt of a batch is given up: ${messageOf(error)}`),
    );
    notices.push('halt still counts for the commands that go on, for as long as this client stays');
  }
  try {
    return report({ entries, notices, wallMs: performance.now() - startedMs, waitS: usualS });
  } finally {
    for (const { outcome } of entries)
      for (const capture of [outcome.stdout, outcome.stderr])
        capture.close(outcome.run.state === 'finished');
  }
}

/**
 * Adds a notice if a command failed on an automatically chosen other node, since that machine may
 * be the cause.
 */
function withPlaceOfFailure(run: RunReport, ownName: string): RunReport {
  const { auto_routed: isRouted, executed_on: node, reason, return_code: code } = run;
  const hasFailed = (reason === 'exited' || reason === 'signaled') && code !== 0;
  // Each failure of a split suite names its own node.
  if (!hasFailed || isRouted !== true || node === ownName || 'tests' in run) return run;
  const notice = `this failed on ${node}, not on this machine; auto_route false runs it here`;
  return { ...run, notices: [notice, ...run.notices] };
}

interface BatchPlan extends Pick<RunRequest, 'commands' | 'halt'> {
  readonly template: JobTemplate;
  /** When the call began, by `performance.now()`, and how long it waits from then on. */
  readonly startedMs: number;
  readonly waitMs: number;
  readonly openFile: (name: string) => OutputFile;
}

/**
 * Runs the commands of one tool call. When its wait is over, unfinished ones go on in the
 * background with an id. Aborting `signal` ends the commands, or leaves them in the background if
 * the call is out of time.
 */
async function runBatch(api: DaemonApi, plan: BatchPlan, { signal, progress }: ToolContext) {
  const { commands, halt, template, startedMs, waitMs, openFile } = plan;
  const ended: BatchEntry[] = [];
  let latest: CommandOutput | undefined;
  let begun = 0;
  let streamFiles = 0;
  let timer: NodeJS.Timeout | undefined;
  let isDetached = false;
  let whyNotStarted = new MeshError(
    'daemon_not_running',
    'the daemon went away before this command; it was not run',
  );
  const leaveInBackground = (): void => {
    if (isDetached) return;
    isDetached = true;
    batch.detach();
  };
  /**
   * Sets when the commands are left in the background: in time to submit the rest, so that each
   * gets an id.
   */
  const scheduleDetach = (): void => {
    clearTimeout(timer);
    const notBegun = Math.max(0, commands.length - begun - SUBMITTED_MAX);
    const leftMs =
      startedMs + waitMs - Math.min(waitMs / 2, notBegun * SUBMIT_EACH_MS) - performance.now();
    // A call that waits at all gives its first command a moment, so that its first output is shown.
    if (leftMs > 0 || (waitMs > 0 && begun === 1)) timer = setTimeout(leaveInBackground, leftMs);
    else leaveInBackground();
  };
  const keptBytesMax = Math.min(
    KEPT_BYTES_MAX,
    Math.floor(BATCH_KEPT_BYTES_MAX / (2 * commands.length)),
  );
  const openOne = (name: string) => (++streamFiles > STREAM_FILES_MAX ? null : openFile(name));
  const batch: Batch<Numbered, CommandOutput> = new Batch<Numbered, CommandOutput>(api, {
    items: commands.entries(),
    commandOf:
      commands.length > 1
        ? ([, command]) => (typeof command === 'string' ? command : '')
        : undefined,
    specOf: ([, command]) => {
      begun += 1;
      if (!isDetached) scheduleDetach();
      const spec = { ...template, command: shellLineOf(command), durable: isDetached };
      // Only ports that lead `back` here are tunnelled: another job of the batch may run here and
      // need the others.
      return commands.length > 1 ? { ...spec, ports: 'back' } : spec;
    },
    outputOf: () => (latest = new CommandOutput(keptBytesMax, openOne)),
    cwd: template.cwd,
    width: SUBMITTED_MAX,
    halt,
    onHalt: (failed) => {
      const text = `not started: ${failed} had failed (halt ${halt?.when},fail=${halt?.failures})`;
      whyNotStarted = new MeshError('cancelled', text);
    },
    print: async (job) =>
      void (ended[job.item[0]] = entryOf(job.item, await job.ended, job.output)),
  });
  const cancel = (): void => {
    whyNotStarted = new MeshError(
      'cancelled',
      'cancelled before it was submitted; nothing was run',
    );
    batch.stop(true);
  };
  const leave = (): void => (isOutOfTime(signal) ? leaveInBackground() : cancel());
  signal.addEventListener('abort', leave, { once: true });
  if (signal.aborted) cancel();
  progress(() => progressText(latest?.describe() ?? '', commands.length, batch.progress));
  await batch.run();
  signal.removeEventListener('abort', leave);
  clearTimeout(timer);
  const entries = commands.map(
    (command, at) => ended[at] ?? notStarted([at, command], whyNotStarted, template.cwd),
  );
  return { entries, batch };
}

type Numbered = readonly [index: number, command: unknown];

/** An invalid command gets its own error, even if something else kept it from being started. */
function notStarted(item: Numbered, why: unknown, cwd: string): BatchEntry {
  try {
    shellLineOf(item[1]);
  } catch (error) {
    why = error;
  }
  return entryOf(item, refusalReport(why, cwd), new CommandOutput(0, () => null));
}

function entryOf(
  [index, command]: Numbered,
  run: RunReport,
  { job, stdout, stderr }: CommandOutput,
): BatchEntry {
  // The daemon reports sizes only for finished commands, but job_output needs them to continue.
  const sizes = { stdout_bytes: stdout.totalBytes, stderr_bytes: stderr.totalBytes };
  const isWhole = run.state === 'finished' && run.job_id !== null;
  const outcome = {
    run: isWhole ? run : { ...run, job_id: run.job_id ?? job, ...sizes },
    stdout,
    stderr,
  };
  return {
    index,
    command: typeof command === 'string' ? command : JSON.stringify(command),
    outcome,
  };
}

function progressText(latest: string, all: number, { finished, failed }: Progress): string {
  if (all === 1) return latest;
  return [`${finished} of ${all} done${failed === 0 ? '' : `, ${failed} failed`}`, latest]
    .filter(Boolean)
    .join('; ');
}

/**
 * The job to submit for a single command, and a function that adds a split suite's report or
 * notices to its result.
 */
interface Planned {
  readonly spec: JobSpec;
  readonly finish: (run: RunReport) => Promise<SplitReport>;
}

/**
 * Decides whether a command runs as a split test suite.
 * @param split if undefined, the project's settings decide
 */
async function planJob(
  api: DaemonApi,
  program: OwnProgram,
  spec: JobSpec,
  split?: boolean,
): Promise<Planned> {
  const whole = (...why: string[]): Planned => ({
    spec,
    finish: (run) => withSplitNotices(api, spec, run, why),
  });
  if (!(split ?? (await askSplitOffer(api, spec, null)).auto)) return whole();
  const job = await splitJobOf(api, spec, program);
  if (typeof job === 'string') return whole(job);
  const finish: Planned['finish'] = async (run) => {
    const facts = run.state === 'finished' ? await shortSplitFactsOf(program, job.batch) : null;
    const { notices, tests, ...rest } = withSplitFacts(run, facts);
    return { notices, ...(tests && { tests }), ...rest };
  };
  return { spec: job, finish };
}
