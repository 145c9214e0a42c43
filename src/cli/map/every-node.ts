// `meshwork run --on all`: runs a command on every node, and prints the output of one node after
// the other.
import { homedir } from 'node:os';
import { escapeControls, NEWLINE, nothingRun } from '../../util/index.ts';
import type {
  ApiClient,
  JobSpec,
  NodeReport,
  RunReport,
  StatusReport,
  StopSignal,
} from '../../client/types.ts';
import { Batch } from '../../client/batch/batch.ts';
import type { BatchJob, JobSource } from '../../client/batch/batch-job.ts';
import { askDaemon, type Connect, withApi } from '../command-context.ts';
import type { JobOptions, JobCall } from '../job-options.ts';
import type { OutStream } from '../output/screen.ts';
import {
  nameAndId,
  printDimError,
  printError,
  printJson,
  printLine,
  writeTo,
} from '../output/print.ts';
import { LinkReporter } from '../run/live-notices.ts';
import { addChanges, EMPTY_TOTALS, printChanges } from '../run/changes-view.ts';
import { exitCodeOf, onSignal } from '../run/exit-code.ts';
import { BatchWaitLine } from './batch-wait-line.ts';
import { SpooledJob, Spool } from './spool.ts';
import { referencedFds, openFilesRefusal } from '../run/open-files.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { JsonOutput, withOutput } from '../output/json-output.ts';
import { clash } from '../bad-arguments.ts';
import { jobSpecOf } from '../job-spec.ts';
import { requireDecisions } from '../project/deciding.ts';
import { readSharedInput, refuseDroppedInput } from './shared-input.ts';

const ALL = 'all';

interface Member extends NodeReport {
  /** What people read: the name, with the id if another member has the same name. */
  readonly label: string;
}

/**
 * The status of the mesh if `--on all` means every node; else null, as when a node is really named
 * `all`.
 */
export async function meshIfAll(
  connect: Connect,
  { on, isShell }: JobOptions,
): Promise<StatusReport | null> {
  if (on?.toLowerCase() !== ALL || isShell === true) return null;
  const status = await askDaemon(connect, 'status', {});
  const isNameOfNode = status.nodes.some(
    ({ name, state }) => name.toLowerCase() === ALL && state !== 'left',
  );
  return isNameOfNode ? null : status;
}

/** @returns the highest exit code */
export async function runOnEveryNode(call: JobCall, status: StatusReport): Promise<number> {
  const { connect, words, options, json } = call;
  refuseWhatNeedsOneNode(call);
  const spec = jobSpecOf(words, options, options.stdin === true);
  if (!spec.stdin && options.n !== true) await refuseDroppedInput(spec.command, '--on all');

  const { nodes, leftOut } = eligibleNodes(status, await wantsSnapshot(connect, spec));
  if (nodes.length === 0) throw nothingRun('no_capable_node', leftOut.join('; '));
  const newInput = spec.stdin ? await readSharedInput() : undefined;

  const { notices, exitCode, runs } = await withApi(connect, async (api) => {
    const peer = nodes.findLast(({ id }) => id !== status.local_node);
    if (peer !== undefined) await requireDecisions(api, () => specOn(peer, spec), json);

    const nodesWithoutCwd =
      options.cwd === undefined ? await nodesMissingCwd(api, spec, nodes) : [];
    const allNotices = [...leftOut, ...missingCwdNotices(nodesWithoutCwd, spec.cwd)];
    if (!json) for (const notice of allNotices) printError(notice);

    const specOf = (node: Member): JobSpec =>
      nodesWithoutCwd.includes(node) ? inHomeFolder(specOn(node, spec)) : specOn(node, spec);
    const outcome = await runOnEach(api, { items: nodes, cwd: spec.cwd, specOf, newInput }, json);
    return { notices: allNotices, ...outcome };
  });

  if (json) printJson({ notices, return_code: exitCode, runs });
  else reportRuns(runs, nodes, spec);
  return exitCode;
}

function refuseWhatNeedsOneNode({ words, options }: JobCall): void {
  const option = (['tty', 'trace', 'background'] as const).find((name) => options[name] === true);
  if (option !== undefined) throw clash('--on all', `--${option}`, 'name one node');

  const openFds = referencedFds(words);
  if (openFds.length > 0) throw openFilesRefusal(openFds, 'the jobs of `--on all`');
}

/** Whether the job has `--no-return` in a project, of which this node has no snapshot. */
async function wantsSnapshot(connect: Connect, { cwd, sync }: JobSpec): Promise<boolean> {
  if (sync?.returns !== false) return false;
  return sync.root !== null || (await askDaemon(connect, 'in_project', { cwd })).is_inside;
}

function missingCwdNotices(nodes: readonly Member[], cwd: string): string[] {
  if (nodes.length === 0) return [];
  const names = nodes.map(({ label }) => label).join(', ');
  return [
    `${cwd} is in no project that is sent, and is missing on ${names}: the command runs in the home folder there`,
  ];
}

/** `in_home` starts the job in the home of its own node, although `cwd` names this machine's. */
const inHomeFolder = (spec: JobSpec): JobSpec => ({
  ...spec,
  cwd: homedir(),
  in_home: true,
  sync: null,
});

/**
 * Pins the job to a node. Only ports that lead `back` here are tunnelled: the job on this node may
 * need the others.
 */
const specOn = ({ id }: NodeReport, spec: JobSpec): JobSpec => ({
  ports: 'back',
  ...spec,
  target: { kind: 'node', node: id },
});

async function nodesMissingCwd(
  api: ApiClient,
  spec: JobSpec,
  nodes: readonly Member[],
): Promise<Member[]> {
  const answers = nodes.map(async (node) => {
    if (!node.reachable) return [];
    const { rejected } = await api.call('explain', { spec: specOn(node, spec) });
    const reasons = rejected.find(({ id }) => id === node.id)?.reasons ?? [];
    return reasons.some(({ code }) => code === 'cwd_missing') ? [node] : [];
  });
  // A job reports any other fault itself, under the name of its node.
  return (await Promise.allSettled(answers)).flatMap((one) =>
    one.status === 'fulfilled' ? one.value : [],
  );
}

/**
 * The nodes to run on: this one, then the others by name. Unreachable ones are included, so they
 * count as failed.
 */
function eligibleNodes(
  { nodes, local_node: self }: StatusReport,
  needsSnapshot: boolean,
): {
  nodes: Member[];
  /** A notice for each other member. */
  leftOut: string[];
} {
  const whyNot = ({ id, roles, slots, draining }: NodeReport): string | null => {
    if (slots === 0 || (id !== self && !roles.includes('run'))) return 'takes no jobs';
    if (id === self) return needsSnapshot ? 'would change your folder despite --no-return' : null;
    return draining === true ? 'is drained' : null;
  };

  const members = nodes
    .filter(({ id, state, roles }) => id === self || (state !== 'left' && roles.length > 0))
    .map((node, _, all): Member => {
      const hasNamesake = all.some(({ id, name }) => name === node.name && id !== node.id);
      return { ...node, label: hasNamesake ? nameAndId(node.name, node.id) : node.name };
    })
    .toSorted(
      (a, b) => Number(b.id === self) - Number(a.id === self) || a.label.localeCompare(b.label),
    );

  return {
    nodes: members.filter((node) => whyNot(node) === null),
    leftOut: members.flatMap((node) =>
      whyNot(node) === null ? [] : `${node.label} is left out: it ${whyNot(node)}`,
    ),
  };
}

type NodesPlan = Pick<JobSource<Member, SpooledJob>, 'cwd' | 'specOf' | 'newInput'> & {
  readonly items: readonly Member[];
};
type NodeRun = { readonly node: string; readonly node_id: string } & RunReport;

function reportRuns(
  runs: readonly NodeRun[],
  nodes: readonly Member[],
  { cwd, sync }: JobSpec,
): void {
  const labelOf = (run: NodeRun): string =>
    nodes.find(({ id }) => id === run.node_id)?.label ?? run.node;

  const totals = runs.reduce(
    (sum, run) => addChanges(sum, run.changes, labelOf(run)),
    EMPTY_TOTALS,
  );
  printChanges(totals, cwd, sync?.root ?? null);

  const failed = runs
    .filter((run) => exitCodeOf(run) !== 0)
    .map((run) => `${labelOf(run)} (${endOf(run)})`);
  if (failed.length > 0)
    printError(`failed on ${failed.length} of ${runs.length}: ${failed.join(', ')}`);
}

function endOf(run: RunReport): string {
  if (run.error?.code === 'node_unreachable') return 'unreachable';
  if (run.reason === 'timeout') return 'timed out';
  return run.reason === 'exited'
    ? `exit ${exitCodeOf(run)}`
    : (run.signal ?? run.reason ?? 'unknown');
}

/**
 * Runs one job on each node. The output of one node at a time is shown live, and that of the others
 * waits.
 */
async function runOnEach(api: ApiClient, plan: NodesPlan, json: boolean) {
  const spool = new Spool();
  const linkReporter = new LinkReporter(printDimError);
  const waitLine = new BatchWaitLine(() => batch.unfinished, process.stderr, printError);
  const runs: NodeRun[] = [];
  let endedBy: string | null = null;

  // SIGPIPE means that the reader of the output has gone, as in `run --on all … | head`.
  const end = (signal: StopSignal | 'SIGPIPE'): void => {
    endedBy ??= signal;
    waitLine.onSignal(signal);
    batch.stop(signal === 'SIGPIPE' ? 'SIGTERM' : signal);
  };

  const batch: Batch<Member, SpooledJob> = new Batch(api, {
    ...plan,
    outputOf: () => new SpooledJob(spool, () => undefined, linkReporter),
    nodeNameOf: ({ label }) => label,
    width: plan.items.length,
    // The jobs get no batch id, so each is treated like a job of `run`: a light command needs no
    // slot.
    areAlone: true,
    print: async (job) => {
      const run = await (json ? withJsonOutput(job) : printOutput(job, () => end('SIGPIPE')));
      if (endedBy === 'SIGPIPE') return;
      const { name, id, label } = job.item;
      if (!json) printProblems(label, run);
      runs.push({ node: name, node_id: id, ...run });
    },
  });

  onSignal(end);
  if (!json) waitLine.showReasons();
  await batch.run().finally(() => {
    waitLine.close();
    spool.close();
  });
  return {
    exitCode: endedBy === null ? Math.max(...runs.map(exitCodeOf)) : signalExitCode(endedBy),
    runs,
  };
}

function printProblems(node: string, { notices, error }: RunReport): void {
  for (const notice of notices) if (notice !== error?.message) printError(`${node}: ${notice}`);
  if (error !== undefined) printError(`${node}: ${error.message} [${error.code}]`);
}

async function withJsonOutput({ output, ended }: BatchJob<Member, SpooledJob>): Promise<RunReport> {
  const stdout = new JsonOutput();
  const stderr = new JsonOutput();
  await output.stdout.drain((bytes) => stdout.push(bytes));
  await output.stderr.drain((bytes) => stderr.push(bytes));
  return withOutput(await ended, stdout, stderr);
}

async function printOutput(
  { item, output, ended }: BatchJob<Member, SpooledJob>,
  onReaderGone: () => void,
): Promise<RunReport> {
  const streamsWithOpenLine = new Set<OutStream>();
  const writerTo = (stream: OutStream) => async (bytes: Uint8Array) => {
    if (bytes.at(-1) === NEWLINE) streamsWithOpenLine.delete(stream);
    else streamsWithOpenLine.add(stream);
    await writeTo(stream, bytes.slice()).catch(onReaderGone);
  };

  if (!printLine(`== ${escapeControls(item.label)} ==`)) onReaderGone();
  await output.stdout.drain(writerTo(process.stdout));
  await output.stderr.drain(writerTo(process.stderr));
  const run = await ended;
  for (const stream of streamsWithOpenLine) await writerTo(stream)(Uint8Array.of(NEWLINE));
  return run;
}
