// `meshwork run`: chooses how a command runs: on every node, in the background, as a job in the
// foreground, or directly as a child of this process.
import { isatty } from 'node:tty';
import { cliCommand, isJobId } from '../../util/index.ts';
import type { ApiClient, RunObject } from '../../client/types.ts';
import { shownRun } from '../../jobs/rules/run-object.ts';
import { shownFolder } from '../../platform/files/current-folder.ts';
import { mayRunInPlace, runWithoutJob, whyInPlace } from './auto-command.ts';
import { runInPlace } from './run-in-place.ts';
import { withApi } from '../command-context.ts';
import { connectAloud } from './daemon-away.ts';
import { closeStdio, endAsInterrupted, exitCodeOf } from './exit-code.ts';
import type { JobOptions, JobCall } from '../job-options.ts';
import { meshIfAll, runOnEveryNode } from '../map/every-node.ts';
import { refuseDroppedInput } from '../map/shared-input.ts';
import { printDimError, printJson, printLine } from '../output/print.ts';
import { reportEnd } from './run-report.ts';
import { reportRefusal } from './own-failures.ts';
import { getsTerminal, JobTerminal, withTerminal } from './terminal.ts';
import { checkRunsHere, referencedFds, openFilesRefusal, openFilesText } from './open-files.ts';
import { runJob, runJobForJson } from './foreground-job.ts';
import { optionAgainstSplit, planSplitRun } from './planned-job.ts';
import { clash, badArgument } from '../bad-arguments.ts';
import { jobSpecOf } from '../job-spec.ts';
import { askAfterRefusal } from '../project/deciding.ts';

/**
 * `run`: passes on output and exit code. Ctrl-C goes to the command's terminal; without one it ends
 * the job.
 */
export async function runCommand(call: JobCall): Promise<number> {
  const { options, json } = call;
  try {
    checkCombination(options, json);
    if (options.nohup === true) process.on('SIGHUP', () => undefined);
    // A command that may run in place gives up on the daemon after a few seconds, and says so.
    const connect = mayRunInPlace(options) ? call.connect : connectAloud(call);
    return await runAsAsked({ ...call, connect });
  } catch (error) {
    return reportRefusal(error, json, options.cwd ?? shownFolder());
  }
}

async function runAsAsked(call: JobCall): Promise<number> {
  const { connect, words, options } = call;
  const { splitId = '' } = options;
  if (isJobId(splitId)) return (await import('./split-host.ts')).hostSplitRun(call, splitId);

  const mesh = await meshIfAll(connect, options);
  if (mesh !== null) return runOnEveryNode(call, mesh);

  const openFds = referencedFds(words);
  if (openFds.length > 0) return runWithOpenFiles(call, openFds);

  return options.background === true ? runInBackground(call) : runInForeground(call);
}

function checkCombination(options: JobOptions, json: boolean): void {
  const { background, junit, split, trace, tty } = options;
  if (trace === true && background === true) {
    const remedy = 'once the job has ended, `trace` of `jobs --json` has its steps';
    throw clash('--trace', '--background', remedy);
  }

  if (junit !== undefined && (split !== true || junit === ''))
    throw badArgument('--junit needs the name of a file, and --split');
  const againstSplit = optionAgainstSplit(options);
  if (split === true && againstSplit !== undefined) throw clash('--split', `--${againstSplit}`);
  if (split === true && options.on?.toLowerCase() === 'all') throw clash('--split', '--on all');

  if (tty === true && json && background !== true) throw clash('--tty', '--json');
  if (tty === true && options.n === true) throw clash('--tty', '-n');

  const withoutInput = { '-n': options.n, '--background': background, '--split': split };
  for (const [flag, isGiven] of Object.entries(withoutInput))
    if (options.stdin === true && isGiven === true) throw clash('--stdin', flag);
}

async function runWithOpenFiles(
  { connect, words, options, json }: JobCall,
  openFds: readonly number[],
): Promise<number> {
  const spec = jobSpecOf(words, options);
  await checkRunsHere(openFds, options, connect);
  if (json) throw openFilesRefusal(openFds, 'a job with --json');

  const isAskedToRunHere = options.local === true || options.on !== undefined;
  const why = isAskedToRunHere ? '' : openFilesText(openFds);
  return runInPlace(spec, options, why, { openFds });
}

async function runInForeground(call: JobCall): Promise<number> {
  const { options, json } = call;
  if (!isatty(1)) process.once('exit', closeStdio);
  const whyNoJob = mayRunInPlace(options) && !json ? await whyInPlace(call) : null;
  const terminal =
    whyNoJob === null && getsTerminal(options, json) ? JobTerminal.open(options) : null;

  let exitCode: number;
  if (whyNoJob !== null) exitCode = await runWithoutJob(call, whyNoJob);
  else if (json) exitCode = await runJobForJson(call);
  else exitCode = await runJob(call, terminal);

  if (options.shim === true) endAsInterrupted(exitCode, terminal?.hasForwardedCtrlC === true);
  return exitCode;
}

/**
 * Submits a job and prints its id. Its stdin is empty, or with `--tty` a terminal that waits for
 * `attach`.
 */
async function runInBackground(call: JobCall): Promise<number> {
  const { connect, words, options, json } = call;
  const plain = jobSpecOf(words, options);
  const asked = options.tty === true ? withTerminal(plain) : plain;
  if (options.n !== true) await refuseDroppedInput(plain.command, '--background');

  const submit = async (api: ApiClient): Promise<RunObject> => {
    const spec = options.split === true ? (await planSplitRun(api, asked, call, [])).spec : asked;
    const answer = await api.submit(spec).result;
    const hasDecided = answer.reason === 'refused' && (await askAfterRefusal(api, asked, json));
    return hasDecided ? submit(api) : answer;
  };
  const result = await withApi(connect, submit);

  if (json) printJson(shownRun(result));
  else printSubmission(result);
  return isAccepted(result) ? 0 : exitCodeOf(result);
}

const isAccepted = ({ error }: RunObject): boolean => error === undefined;

function printSubmission(result: RunObject): void {
  if (isAccepted(result)) printLine(result.job_id);
  const omitsCancellation = true;
  reportEnd(result, omitsCancellation);

  const hint = `\`${cliCommand('attach')}\` joins it; \`${cliCommand('ports')}\` lists the ports that it opens`;
  if (isAccepted(result) && process.stdout.isTTY && process.stderr.isTTY) printDimError(hint);
}
