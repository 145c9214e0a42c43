import { assert, cliCommand, messageOf } from '../../util/index.ts';
import { enforceHalt, type Halt, parseHalt } from '../../client/batch/halt.ts';
import { nullIfRefused, type RunReport } from '../../client/run-reports.ts';
import { countedFailureTexts } from '../../jobs/rules/tries/try-texts.ts';
import { askSplitOffer, withSplitNotices } from '../../split/offer-requests.ts';
import { splitJobOf } from '../../split/split-job.ts';
import { type SplitReport, withSplitFacts } from '../../split/split-facts.ts';
import type { JobSpec, Target } from '../../client/types.ts';
import { batchDocument } from '../results/batch-report.ts';
import { briefNotices } from '../results/brief-fields.ts';
import { type CallPlan, type CommandsRun, runCommands } from './call-run.ts';
import { withCdAsCwd } from './cd-as-cwd.ts';
import type { DaemonApi } from '../daemon-connection.ts';
import { allowedCommand, requestedJob, shellLineOf } from './requested-job.ts';
import { batchSchema, runSchema } from '../results/result-schemas.ts';
import {
  bashArguments,
  batchArguments,
  offloadArguments,
  type PlacementArguments,
  type WaitArguments,
  waitOf,
} from './run-arguments.ts';
import {
  type BatchEntry,
  meshworkFailed,
  type ResultTerms,
  runDocument,
} from '../results/run-report.ts';
import { charsMaxOf } from '../results/short-errors.ts';
import { entryForModels, formForModels } from '../results/short-forms.ts';
import { shortSplitFactsOf } from '../results/split-facts.ts';
import { defineTool, type ToolCall, type ToolResult } from '../tool.ts';

type RunArguments = PlacementArguments & WaitArguments;

export const clusterBash = defineTool({
  name: 'cluster_bash',
  title: 'Run a command on the best machine',
  description: `Runs a shell command on the best capable machine of the user's own mesh, which may be this one. Use it for builds, tests and linters over about 5 seconds, and for docker or podman if the plain shell lacks them; use the plain shell for git, servers, installs and quick commands. Unknown scripts stay here until one passes after 5 s of work. With split true, a long test suite runs on all machines at once. The project is sent, and changes are copied back. Every call is a new shell with empty stdin, and what it leaves running is ended. Long output is cut for you: do not pipe into tail, which hides the exit code.

Read \`notices\` first. If state is not "finished", the command goes on: follow \`next\`, and do not start it again. If it fails on another machine for missing tools, variables, files or localhost, run it with auto_route false before you edit code.`,
  arguments: bashArguments,
  outputSchema: runSchema,
  readOnly: false,
  alwaysLoad: true,
  answer: ({ auto_route, ...args }, call) =>
    runOne(args, { kind: auto_route ? 'bash' : 'local' }, call),
});

export const offloadTo = defineTool({
  name: 'offload_to',
  title: 'Run a command on a named machine',
  description: `As cluster_bash, but on the machine that node_id names, or it refuses with the reason. Use it where the user names a machine. For a question about that machine, such as uptime, pass cwd "~": otherwise the whole project is copied there first.`,
  arguments: offloadArguments,
  outputSchema: runSchema,
  readOnly: false,
  answer: ({ node_id, ...args }, call) => runOne(args, { kind: 'node', node: node_id }, call),
});

export const parallelExecute = defineTool({
  name: 'parallel_execute',
  title: 'Run many commands across the machines',
  description: `As cluster_bash for up to 2,000 commands at once, spread over the machines. But any command that is not tied to this machine may run on another right away, even an unknown script that writes data. The commands must not depend on each other or write the same files. Results come in the order given. Those unfinished after wait_s go on: follow each by job_output, and do not start them again.`,
  arguments: batchArguments,
  outputSchema: batchSchema,
  readOnly: false,
  alwaysLoad: true,
  emptyResult: { notices: [], succeeded: 0, failed: 0, wall_ms: 0, ran_on: {}, results: [] },
  answer: ({ commands, halt = 'never', ...args }, call) => {
    const parsed = parseHalt(halt);
    return runBatch(commands, parsed.ok ? parsed.value : null, args, call);
  },
});

async function runOne(
  given: RunArguments & { readonly command: string; readonly split?: boolean | undefined },
  target: Target,
  call: ToolCall,
): Promise<ToolResult> {
  // Checked first, so that a bad command is refused before any directory is looked at.
  shellLineOf(given.command);
  const startedMs = performance.now();
  // A named node may refuse another work tree, so the line of `offload_to` stays as it is.
  const args = target.kind === 'node' ? given : await withCdAsCwd(given, call);
  const plan = await planCall(args, target, call, startedMs);
  const job = await splitOrWhole(plan.daemon.api, specOf(args.command, plan), args.split, call);

  const commands = [args.command];
  const ran = await runCommands({ ...plan, commands, halt: null, specOf: () => job.spec }, call);
  try {
    const [entry] = ran.entries;
    assert(entry !== undefined, 'every command has an entry');
    return await resultOfOne(entry, job, plan, call);
  } finally {
    ran.closeOutputs();
  }
}

async function resultOfOne(
  entry: BatchEntry,
  job: SingleJob,
  plan: PlannedCall,
  call: ToolCall,
): Promise<ToolResult> {
  const reported = await job.finish(entry.outcome.run);
  const notices = [
    ...failedElsewhereNotices(reported, plan.daemon.ownName),
    ...reported.notices,
    ...(await lackingVariableNotices([entry], plan, call)),
  ];

  const run = { ...reported, notices };
  const unfinishedJob = run.state === 'finished' ? null : run.job_id;
  const shorten = call.client.showsResultsToModel ? formForModels : undefined;
  const isError = meshworkFailed(run);
  const terms = { charsMax: charsMaxOf(call.client, isError), waitS: plan.waitS, shorten };
  return {
    document: runDocument({ ...entry.outcome, run }, terms),
    isError,
    ...(unfinishedJob !== null && { job: unfinishedJob }),
  };
}

/** @param commands unchecked: one that is no valid shell line makes only its own entry fail */
async function runBatch(
  commands: readonly unknown[],
  halt: Halt | null,
  args: RunArguments,
  call: ToolCall,
): Promise<ToolResult> {
  const plan = await planCall(args, { kind: 'any' }, call, performance.now());
  const specInBatch = commands.length > 1 ? specAmongOthers : specOf;

  const ran = await runCommands(
    { ...plan, commands, halt, specOf: (command) => specInBatch(command, plan) },
    call,
  );
  try {
    const haltNotices = keepHalting(plan.daemon.api, halt, ran, call);
    const variableNotices = await lackingVariableNotices(ran.entries, plan, call);
    return resultOfBatch(ran.entries, [...haltNotices, ...variableNotices], plan, call);
  } finally {
    ran.closeOutputs();
  }
}

function resultOfBatch(
  entries: readonly BatchEntry[],
  notices: readonly string[],
  { waitS, startedMs }: PlannedCall,
  { client, files }: ToolCall,
): ToolResult {
  const ofLoss = entries
    .flatMap(({ outcome }) => outcome.run.notice_facts?.lost_update ?? [])
    .slice(0, 1)
    .map(
      (loss) =>
        `${loss}: run them on one machine, by offload_to or \`${cliCommand('map --on NODE')}\``,
    );
  const isError = ofLoss.length > 0 || entries.every(({ outcome }) => meshworkFailed(outcome.run));
  const document = batchDocument(entries, {
    charsMax: charsMaxOf(client, isError),
    waitS,
    notices: [...briefNotices(ofLoss), ...notices],
    wallMs: performance.now() - startedMs,
    shorten: client.showsResultsToModel ? entryForModels : undefined,
    openFile: () => files.create(newBatchFileName()),
  });
  return { document, isError };
}

let batchFileCount = 0;

/** A name that no other batch has, also of another server that shares the folder. */
function newBatchFileName(): string {
  batchFileCount += 1;
  return `batch-${Date.now().toString(36)}-${process.pid}-${batchFileCount}.jsonl`;
}

interface PlannedCall extends CallPlan {
  readonly waitS: ResultTerms['waitS'];
}

async function planCall(
  args: RunArguments,
  target: Target,
  call: ToolCall,
  startedMs: number,
): Promise<PlannedCall> {
  const daemon = await call.connection.daemon();
  const template = await requestedJob(args, target, call, daemon.settings);

  const { waitMs, usualS } = waitOf(args, daemon.settings, call.client);
  return { daemon, template, startedMs, waitMs, waitS: usualS };
}

/** @throws MeshError if the command may not run */
function specOf(command: unknown, { template, daemon }: CallPlan): JobSpec {
  return { ...template, command: allowedCommand(command, template, daemon.settings) };
}

/**
 * Only ports that lead `back` here are tunnelled. A port that led there would be taken on this
 * machine, where another job of the batch may run and need it.
 */
function specAmongOthers(command: unknown, plan: CallPlan): JobSpec {
  return { ...specOf(command, plan), ports: 'back' };
}

/**
 * Goes on watching the commands that are left in the background, to halt them.
 * @returns a notice that says so; none if there is nothing to watch
 */
function keepHalting(
  api: DaemonApi,
  halt: Halt | null,
  { unfinished, progress }: CommandsRun,
  { warn }: ToolCall,
): string[] {
  if (halt === null || unfinished.length === 0) return [];
  enforceHalt(api, halt, unfinished, progress).catch((error: unknown) =>
    warn(`the halt of a batch is given up: ${messageOf(error)}`),
  );
  return ['halt still counts for the commands that go on, for as long as this client stays'];
}

/** A machine that meshwork has chosen may be the cause of a failure. */
function failedElsewhereNotices(run: RunReport, ownName: string): string[] {
  const { auto_routed: isRouted, executed_on: node, reason, return_code: code } = run;
  const hasFailed = (reason === 'exited' || reason === 'signaled') && code !== 0;
  // Each failure of a split suite names its own node.
  if (!hasFailed || isRouted !== true || node === ownName || 'tests' in run) return [];
  const isSaidAlready = countedFailureTexts(node ?? '').some((text) => run.notices.includes(text));
  return isSaidAlready ? [] : [`this ran on ${node}; auto_route false runs it here`];
}

/** A shell line can read a variable by `$NAME`, and list them by `env` or `printenv`. */
const READS_VARIABLES = /\$|env\b/;
/** In the result of a longer batch, one notice more is not worth the questions to the daemon. */
const CLASSIFIED_MAX = 20;

/** A notice if the client has kept variables from the server that the commands may have needed. */
async function lackingVariableNotices(
  entries: readonly BatchEntry[],
  plan: CallPlan,
  { client, withheld }: ToolCall,
): Promise<string[]> {
  const notRefused = entries.filter(({ outcome }) => outcome.run.reason !== 'refused');
  if (client.withholding === null || notRefused.length === 0) return [];

  const lines = notRefused.map(({ command }) => command);
  const hasFailed = notRefused.some(({ outcome }) => outcome.run.success === false);
  const notice = await withheld.noticeFor(client.withholding, {
    lines,
    given: plan.template.env,
    hasFailed,
  });
  if (notice === null) return [];

  const wereNotNeeded = !hasFailed && (await needNoVariables(lines, plan));
  return wereNotNeeded ? [] : [notice];
}

/** Commands such as `ls` and `echo` do the same without the user's variables. */
async function needNoVariables(
  lines: readonly string[],
  { daemon, template }: CallPlan,
): Promise<boolean> {
  if (lines.length > CLASSIFIED_MAX) return false;
  if (lines.some((line) => READS_VARIABLES.test(line))) return false;

  const specs = lines.map((line) => ({ ...template, command: shellLineOf(line) }));
  const classes = await Promise.all(
    specs.map((spec) => daemon.api.call('classify', { spec }).catch(nullIfRefused)),
  );
  return classes.every((classified) => classified?.class === 'light');
}

interface SingleJob {
  readonly spec: JobSpec;
  /** Adds a split suite's report, or why it was not split, to the job's result. */
  readonly finish: (run: RunReport) => Promise<SplitReport>;
}

/** @param split if undefined, the project's settings decide */
async function splitOrWhole(
  api: DaemonApi,
  spec: JobSpec,
  split: boolean | undefined,
  { program, client }: ToolCall,
): Promise<SingleJob> {
  const whole = (...why: string[]): SingleJob => ({
    spec: { ...spec, sole: true },
    finish: (run) => withSplitNotices(api, spec, run, why),
  });
  const isWanted = split ?? (await askSplitOffer(api, spec, null)).auto;
  if (!isWanted) return whole();

  const jobOrWhyWhole = await splitJobOf(api, spec, program);
  if (typeof jobOrWhyWhole === 'string') return whole(jobOrWhyWhole);

  const job = jobOrWhyWhole;
  const finish: SingleJob['finish'] = async (run) => {
    const facts =
      run.state === 'finished'
        ? await shortSplitFactsOf(program, job.batch, charsMaxOf(client, meshworkFailed(run)))
        : null;
    // The tests stand right after the notices, where a model reads first.
    const { notices, tests, ...rest } = withSplitFacts(run, facts);
    return { notices, ...(tests && { tests }), ...rest };
  };
  return { spec: job, finish };
}
