// `run --auto`, which shims and hooks use: a command that needs no job, or can't get one, simply
// runs here.
import { isatty } from 'node:tty';
import { MeshError, messageOf, MS_PER_SECOND } from '../../util/index.ts';
import type { ApiClient, JobHandle, JobSpec } from '../../client/types.ts';
import { LONG_WORK_S } from '../../protocol/limits.ts';
import { deadline, pause } from '../../platform/pause.ts';
import { busyShareOf } from '../../client/busy-share.ts';
import { allLocks } from '../../client/job-spec.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { askDaemon, type Connect, withApi } from '../command-context.ts';
import type { JobCall, JobOptions } from '../job-options.ts';
import { printError } from '../output/print.ts';
import { runInPlace } from './run-in-place.ts';
import { getsTerminal, isUserTyped } from './terminal.ts';
import { jobSpecOf } from '../job-spec.ts';

/**
 * How long to wait for the daemon. The limit is generous: the daemon is busiest when slots matter
 * most.
 */
const ANSWER_MS_MAX = 5000;

/** A command that ends sooner costs neither a question to the daemon nor a scan of processes. */
const WATCHED_AFTER_MS = 1000;

/** Options of a command that may run here without a job. Any other option needs a job. */
const OPTIONS_IN_PLACE: readonly string[] = [
  'auto',
  'cwd',
  'env',
  'merge',
  'n',
  'nohup',
  'notify',
  'ports',
  'priority',
  'return',
  'shim',
  'stdin',
  'trace',
] satisfies (keyof JobOptions)[];

/** Whether `--auto` is given, and no option that only a job can have. */
export const mayRunInPlace = (options: JobOptions): boolean =>
  options.auto === true &&
  options.return !== false &&
  Object.keys(options).every((name) => OPTIONS_IN_PLACE.includes(name));

/**
 * Decides on `run --auto`: null to submit a job; else the reason to run the command directly, or ''
 * to say nothing.
 */
export async function whyInPlace({ connect, words, options }: JobCall): Promise<string | null> {
  const spec = jobSpecOf(words, options);
  if (isSwitchedOff()) return '';

  try {
    const stays = await askInTime(connect, (api) => needsNoSlot(api, spec));
    if (stays) return '';
    if (!wouldLoseKeyboard(options)) return null;
    return (await withApi(connect, (api) => canDoWithoutJob(api, spec))) ? '' : null;
  } catch (error) {
    if (!(error instanceof MeshError)) throw error;
    return messageOf(error);
  }
}

const isSwitchedOff = (): boolean => process.env['MESHWORK'] === 'off';

/** @throws MeshError `timeout` if connecting and asking together take longer than ANSWER_MS_MAX */
async function askInTime<T>(connect: Connect, ask: (api: ApiClient) => Promise<T>): Promise<T> {
  const text = `this machine's daemon did not answer within ${ANSWER_MS_MAX / MS_PER_SECOND} s`;
  let timer: NodeJS.Timeout | undefined;
  const tooLate = new Promise<never>((_, reject) => {
    timer = deadline(() => reject(new MeshError('timeout', text)), ANSWER_MS_MAX);
  });

  // The inner race closes a connection that gets no answer. The outer one also ends a wait for the
  // connection itself.
  const answer = withApi(connect, (api) => Promise.race([ask(api), tooLate]));
  return Promise.race([answer, tooLate]).finally(() => clearTimeout(timer));
}

/**
 * Whether the daemon says that the command `stays` here without a slot, as light and bound ones
 * mostly do.
 */
async function needsNoSlot(api: ApiClient, spec: JobSpec): Promise<boolean> {
  return (await api.call('classify', { spec })).stays;
}

/**
 * Whether a person has typed the command with only its output redirected. A job has either a
 * terminal for all its streams, or none. An empty stdin would end a debugger, and `rg` without a
 * path would search a pipe in place of the folder.
 */
function wouldLoseKeyboard(options: JobOptions): boolean {
  const isJson = false;
  return options.n !== true && isatty(0) && isUserTyped() && !getsTerminal(options, isJson);
}

/** Whether the command takes no lock, and this machine is among those that routing would consider. */
async function canDoWithoutJob(api: ApiClient, spec: JobSpec): Promise<boolean> {
  if ((await allLocks(api, spec)) !== undefined) return false;

  const [report, status] = await Promise.all([
    api.call('explain', { spec }).catch(nullIfRefused),
    api.call('status', {}),
  ]);
  return report?.candidates.some(({ id }) => id === status.local_node) === true;
}

/** Codes with which a daemon refuses a job before anything runs. */
const REFUSALS: readonly string[] = [
  'refused',
  'queue_full',
  'limit',
  'not_permitted',
  'nested_too_deep',
  'no_project',
  'bad_config',
  'protocol_mismatch',
];

/**
 * Why a job was refused before anything ran; null if it was not, or if it is not certain that
 * nothing ran.
 */
export async function refusalOf(result: JobHandle['result']): Promise<string | null> {
  try {
    const { reason, error } = await result;
    return reason === 'refused' ? (error?.message ?? '') : null;
  } catch (error) {
    return error instanceof MeshError && REFUSALS.includes(error.code) ? error.message : null;
  }
}

/**
 * Whether a refused command lacks a tool here, and elsewhere only the user's decision on secrets.
 */
export async function waitsForSecrets(api: ApiClient, spec: JobSpec): Promise<boolean> {
  const report = await api.call('explain', { spec }).catch(nullIfRefused);
  const codes = report?.rejected.map(({ reasons }) => reasons[0]?.code) ?? [];
  return codes.includes('secrets') && codes.includes('tool_missing');
}

/**
 * Runs a command here that needs no job, or can't get one. With MESHWORK=off, the daemon is told
 * before and after the run: if the command has just failed on another node, its exit code here
 * shows whether it needs this machine.
 */
export async function runWithoutJob(
  { connect, words, options }: JobCall,
  why: string,
): Promise<number> {
  const spec = jobSpecOf(words, options);
  const tellDaemon = (exitCode: number | null) =>
    askDaemon(connect, 'run_in_place', { spec, exit_code: exitCode }).catch(nullIfRefused);
  const tellOfStart = () => tellDaemon(null);

  const daemonKnowsOfStart = isSwitchedOff() && (await tellOfStart()) !== null;
  const isByClass = why === '' && !isSwitchedOff();
  const exitCode = await (isByClass
    ? runAndLearn(connect, spec, options)
    : runInPlace(spec, options, why));

  const answer = daemonKnowsOfStart ? await tellDaemon(exitCode) : null;
  for (const notice of answer?.notices ?? []) printError(notice);
  return exitCode;
}

/**
 * Runs a command that needs no slot by its class. If it is in no list and passes after long work,
 * the daemon is told, and gives it a slot the next time.
 */
async function runAndLearn(connect: Connect, spec: JobSpec, options: JobOptions): Promise<number> {
  const ended = new AbortController();
  const watch = async (pid: number): Promise<number | null> => {
    await pause(WATCHED_AFTER_MS, ended.signal);
    if (ended.signal.aborted) return null;
    const classified = await askInTime(connect, (api) => api.call('classify', { spec }));
    if (classified.class !== 'other' || classified.serves === true) return null;
    return busyShareOf(pid, ended.signal);
  };

  let watching = Promise.resolve<number | null>(null);
  const startedMs = performance.now();
  const onStarted = (pid: number): void => void (watching = watch(pid).catch(nullIfRefused));
  const exitCode = await runInPlace(spec, options, '', { onStarted }).finally(() => ended.abort());
  const seconds = (performance.now() - startedMs) / MS_PER_SECOND;

  const busyShare = exitCode === 0 && seconds >= LONG_WORK_S ? await watching : null;
  // Input at a terminal can't be seen here, so any pause may have been a wait for the user.
  if (busyShare === null || (isatty(0) && busyShare < 1)) return exitCode;
  const report = { spec, seconds, busy_share: busyShare };
  await askInTime(connect, (api) => api.call('ran_long', report)).catch(nullIfRefused);
  return exitCode;
}
