import {
  chownSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { resolveExecUser } from '../../platform/machine/exec-user.ts';
import { formatDuration, messageOf, type NodeId } from '../../util/index.ts';
import { pause, waitUpTo } from '../../platform/pause.ts';
import type { Check, DoctorReport, PeerFindings } from '../../protocol/doctor.ts';
import { TRIAL_PREFIX } from '../../protocol/jobs/groups.ts';
import type { JobSpec, TerminalSize } from '../../protocol/jobs/job-spec.ts';
import type { ApiClient } from '../../client/api-client.ts';
import type { JobHandle } from '../../client/job-session.ts';
import { checkOf, commandIn, fault, type Finding, pass } from './check.ts';
import { NOOP_JOB, whyRefuses } from './peers.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import type { RunObject } from '../../protocol/control-reports.ts';

/** Contains each byte value once, to show whether any of them is changed in transit. */
const BYTES = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
const TERMINAL_SIZE: TerminalSize = { columns: 97, rows: 31 };
const EXIT_CODE = 42;
/** A test command prints this when it waits for keys, or waits to be cancelled. */
const READY = 'ready';

interface StepEnd {
  readonly result: RunObject;
  readonly stdout: Buffer;
  readonly stderr: Buffer;
  readonly root: string;
}

/** One feature that `doctor --try` tests, with one job. */
interface Step {
  readonly name: string;
  /** The test command, which must work in any POSIX `sh`. */
  readonly script: string;
  readonly stdin?: Buffer;
  readonly terminal?: TerminalSize;
  /** What is done once the command has printed READY. */
  readonly whenReady?: 'cancel' | { readonly keys: string };
  readonly hasWorked: (end: StepEnd) => boolean;
  /** The texts that the user sees if the step has passed, and if it has failed. */
  readonly worked: string;
  readonly failed: string;
}

function writeProject(root: string): void {
  writeFileSync(join(root, '.meshwork.toml'), '');
  writeFileSync(join(root, 'sent.bin'), BYTES);
  for (const name of ['changed.txt', 'deleted.txt']) writeFileSync(join(root, name), 'here\n');
}

const FILES: Step = {
  name: 'files',
  script:
    'mkdir made && cat sent.bin > made/copy.bin && echo there >> changed.txt && rm deleted.txt',
  hasWorked: ({ result, root }) => {
    const read = (name: string): Buffer | null => ifThere(() => readFileSync(join(root, name)));
    const cameBack =
      read('made/copy.bin')?.equals(BYTES) === true &&
      String(read('changed.txt')) === 'here\nthere\n';
    return result.success === true && cameBack && !existsSync(join(root, 'deleted.txt'));
  },
  worked: 'a command found its project, and what it made, changed and deleted is here',
  failed: 'files did not go there and back',
};

const STEPS: readonly Step[] = [
  FILES,
  {
    name: 'exit code',
    script: `echo out; echo err >&2; exit ${EXIT_CODE}`,
    hasWorked: ({ result, stdout, stderr }) =>
      result.return_code === EXIT_CODE && String(stdout) === 'out\n' && String(stderr) === 'err\n',
    worked: 'came back, with stdout and stderr apart',
    failed: `the code ${EXIT_CODE} and one line each on stdout and stderr did not come back`,
  },
  {
    name: 'stdin',
    script: 'cat',
    stdin: BYTES,
    hasWorked: ({ result, stdout }) => result.success === true && stdout.equals(BYTES),
    worked: 'arrived byte for byte, and so did its end',
    failed: 'it did not arrive as it was sent',
  },
  {
    name: 'terminal',
    script: `test -t 0 && test -t 1 && stty size && echo ${READY} && read -r keys && echo "got $keys"`,
    terminal: TERMINAL_SIZE,
    whenReady: { keys: 'keys\r' },
    hasWorked: ({ result, stdout }) =>
      result.success === true &&
      stdout.includes(`${TERMINAL_SIZE.rows} ${TERMINAL_SIZE.columns}`) &&
      stdout.includes('got keys'),
    worked: 'a command got one, with its size and the keys that were typed',
    failed: 'a command got none that works',
  },
  {
    name: 'cancel',
    // A child of the command reports the signal that it gets. If none comes, it ends by itself.
    script: `(trap 'echo ended; exit' TERM; sleep 90 & echo ${READY}; wait) & trap wait TERM; wait`,
    whenReady: 'cancel',
    hasWorked: ({ result, stdout }) => result.reason === 'cancelled' && stdout.includes('ended'),
    worked: 'ended a command and the process that it had started',
    failed: 'it did not reach all processes of a command',
  },
];

/**
 * The name of the check that is reported for a node on which the trial was skipped or not
 * completed.
 */
export const TRIAL = 'trial';
const STEP_MS_MAX = 45_000;
/**
 * How often to check whether a job that has not started waits for a busy node, which could take
 * hours.
 */
const BUSY_CHECK_MS = 3000;
const CANCEL_MS_MAX = 10_000;
const OUTPUT_CHARS_SHOWN = 160;

interface Trial {
  readonly api: ApiClient;
  readonly node: NodeId;
  readonly root: string;
  readonly interrupted: AbortSignal;
}

/**
 * Runs a tiny project on this node and all peers in parallel, and removes it afterwards, even if
 * `interrupted`.
 */
export async function trialChecks(
  api: ApiClient,
  report: DoctorReport,
  execUser: string,
  interrupted: AbortSignal,
): Promise<Check[]> {
  const self = { id: report.id, name: report.name, reachable: true, has_other_protocol: false };
  const nodes = [self, ...report.peers.filter(({ state }) => state !== 'left')];
  const each = nodes.map(async (node) => {
    const trial = { api, node: node.id as NodeId, interrupted };
    const findings = await tryNode(trial, node, node === self ? execUser : '');
    return findings.map((finding) => checkOf(node, finding));
  });
  return (await Promise.all(each)).flat();
}

async function tryNode(
  trial: Omit<Trial, 'root'>,
  node: Pick<PeerFindings, 'reachable' | 'has_other_protocol'>,
  execUser: string,
): Promise<Finding[]> {
  if (!node.reachable) return [fault(TRIAL, 'nothing was tried, since it has no link')];
  if (node.has_other_protocol)
    return [fault(TRIAL, 'nothing was tried, since it has another protocol')];
  try {
    return await tryInProject(trial, execUser);
  } catch (error) {
    return [fault(TRIAL, `could not be made: ${messageOf(error)}`, commandIn(messageOf(error)))];
  }
}

/** @param execUser the account that must be able to write into the project here, or '' */
async function tryInProject(trial: Omit<Trial, 'root'>, execUser: string): Promise<Finding[]> {
  const { api, node } = trial;
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'meshwork-try-')));
  const remove = (): void => rmSync(root, { recursive: true, force: true });
  // A second Ctrl-C ends this process at once. The node removes its tree of a `passing_project`
  // when this client is gone, or has said that the project `is_over`.
  process.once('exit', remove);
  try {
    writeProject(root);
    const { own: isOwnAccount, uid, gid } = await resolveExecUser(execUser, process.env);
    if (!isOwnAccount)
      for (const path of [root, join(root, 'changed.txt'), join(root, 'sent.bin')])
        chownSync(path, uid, gid);
    await api.call('passing_project', { root, node, is_over: false });
    const findings = await tryAll({ ...trial, root });
    await api.call('passing_project', { root, node, is_over: true });
    return findings;
  } finally {
    process.off('exit', remove);
    remove();
  }
}

/** Runs the steps one after the other, so that one free slot is enough. */
async function tryAll(trial: Trial): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const step of STEPS) {
    if (trial.interrupted.aborted) break;
    const finding = await tryStep(trial, step);
    findings.push(finding);
    if (finding.name === TRIAL) break;
  }
  return findings;
}

/** Runs one step. A finding named TRIAL means that further steps would be useless. */
async function tryStep(trial: Trial, step: Step): Promise<Finding> {
  const { job, hasStarted, ended } = submit(trial, step, specOf(trial, step));
  const endedOrInterrupted = new AbortController();
  const stopWaiting = (): void => endedOrInterrupted.abort();
  trial.interrupted.addEventListener('abort', stopWaiting);
  const settled = ended.then(stopWaiting, stopWaiting);

  try {
    const cutShort = await awaitStep(trial, step, hasStarted, endedOrInterrupted.signal);
    return cutShort ?? (await judgeStep(trial, step, await ended));
  } finally {
    trial.interrupted.removeEventListener('abort', stopWaiting);
    const hasSurelyEnded = endedOrInterrupted.signal.aborted && !trial.interrupted.aborted;
    if (!hasSurelyEnded) job.cancel();
    await waitUpTo(settled, CANCEL_MS_MAX);
  }
}

/**
 * Waits until the step's job has ended, or the trial is interrupted.
 * @returns the finding if the wait was given up; null if the job has ended
 */
async function awaitStep(
  trial: Trial,
  step: Step,
  hasStarted: () => boolean,
  endedOrInterrupted: AbortSignal,
): Promise<Finding | null> {
  const untilMs = performance.now() + STEP_MS_MAX;
  while (!endedOrInterrupted.aborted) {
    if (performance.now() > untilMs) {
      const why = `the job for "${step.name}" took more than ${formatDuration(STEP_MS_MAX)}`;
      return fault(TRIAL, notTried(step, why));
    }
    await pause(BUSY_CHECK_MS, endedOrInterrupted);
    const busyText =
      endedOrInterrupted.aborted || hasStarted() ? null : await whyBusy(trial, specOf(trial, step));
    if (busyText !== null && !hasStarted()) return pass(TRIAL, notTried(step, busyText));
  }
  return trial.interrupted.aborted ? fault(TRIAL, notTried(step, 'it was interrupted')) : null;
}

async function judgeStep(trial: Trial, step: Step, end: StepEnd): Promise<Finding> {
  if (step.hasWorked(end)) return pass(step.name, step.worked);

  const { reason } = end.result;
  const busyText = reason === 'refused' ? await whyBusy(trial, specOf(trial, step)) : null;
  if (busyText !== null) return pass(TRIAL, notTried(step, busyText));

  const what = whatHappened(end);
  if (reason === 'lost' || reason === 'unknown') return fault(TRIAL, notTried(step, what));
  return fault(step.name, `${step.failed}: ${what}`, commandIn(what));
}

const notTried = (step: Step, why: string): string =>
  `${step === FILES ? 'nothing' : 'not all'} was tried: ${why}`;

const specOf = ({ node, root }: Trial, { script, stdin, terminal }: Step): JobSpec => ({
  ...NOOP_JOB,
  command: { kind: 'argv', argv: ['sh', '-c', `${TRIAL_PREFIX} ${script}`] },
  cwd: root,
  target: { kind: 'node', node },
  stdin: stdin !== undefined || terminal !== undefined,
  terminal: terminal ?? null,
  sync: { root, include: [], exclude: [], outputs: [], returns: true, clean: false },
});

/** Submits a step's job, and acts as its user: types keys or cancels it. */
function submit({ api, root }: Trial, { stdin, whenReady }: Step, spec: JobSpec) {
  const input = new PassThrough();
  if (stdin !== undefined) input.end(stdin);
  let stdout = Buffer.alloc(0);
  let stderr = Buffer.alloc(0);
  let hasStarted = false;
  const job: JobHandle = api.submit(spec, {
    stdin: spec.stdin ? input : null,
    onStdout: (bytes) => {
      const wasReady = stdout.includes(READY);
      stdout = Buffer.concat([stdout, bytes]);
      if (wasReady || whenReady === undefined || !stdout.includes(READY)) return;
      if (whenReady === 'cancel') job.cancel();
      else input.write(whenReady.keys);
    },
    onStderr: (bytes) => void (stderr = Buffer.concat([stderr, bytes])),
    onEvent: (event) => {
      if (event.kind === 'state') hasStarted = event.state !== 'queued';
    },
  });
  const ended = job.result.then((result): StepEnd => ({
    result,
    stdout,
    stderr,
    root,
  }));
  return { job, ended, hasStarted: (): boolean => hasStarted || stdout.length > 0 };
}

/**
 * Why the node takes no job now, if the reason is its owner's choice or is temporary; else null.
 */
async function whyBusy({ api, node }: Trial, spec: JobSpec): Promise<string | null> {
  const refusal = await whyRefuses(api, node, spec);
  if (refusal !== null) return refusal.isFault ? null : refusal.text;
  const member = (await api.call('status', {})).nodes.find(({ id }) => id === node);
  const taken = (member?.jobs_running ?? 0) - (member?.jobs_slotless ?? 0);
  return taken >= (member?.slots ?? Number.POSITIVE_INFINITY) ? 'all its slots are taken' : null;
}

function whatHappened({ result, stdout, stderr }: StepEnd): string {
  if (result.error !== undefined) return result.error.message;
  const printed = JSON.stringify(`${String(stdout)}${String(stderr)}`.slice(0, OUTPUT_CHARS_SHOWN));
  const end =
    result.reason === 'exited'
      ? `exited with ${result.return_code}`
      : `ended as "${result.reason}"`;
  return [`the command ${end}, and printed ${printed}`, ...result.notices].join('; ');
}
