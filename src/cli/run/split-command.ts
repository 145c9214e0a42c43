import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { isJobId, NEWLINE } from '../../util/index.ts';
import { replaceFile } from '../../platform/replace-file.ts';
import { reportFileOf } from '../../client/split/own-run.ts';
import type { Write } from '../../client/split/part-jobs.ts';
import { CannotSplit } from '../../client/split/runner.ts';
import { SplitRun, type SplitReport } from '../../client/split/split-run.ts';
import { withApi } from '../command-context.ts';
import { jobSpecOf, type JobCall } from '../job-options.ts';
import { JsonOutput, printError, printJson, withOutput, writeTo } from '../output.ts';
import { ProgressBar } from '../progress-bar.ts';
import { addChanges, EMPTY_TOTALS, printChanges } from './changes-view.ts';
import { exitCodeOf, onSignal, signalExitCode } from './exit-code.ts';
import { allLocks } from '../../client/job-spec.ts';

const FAILURES_SHOWN_MAX = 20;
const MESSAGE_CHARS_MAX = 200;

/** `run --split`. @returns the exit code, or a notice on why the command has to run whole; nothing has run then */
export function splitCommand({ connect, home, json, words, options }: JobCall): Promise<number | string> {
  const { splitId: id = '' } = options;
  const spec = { ...jobSpecOf(words, options, false), ...(isJobId(id) ? { batch: id } : {}) };
  const kept = { stdout: new JsonOutput(), stderr: new JsonOutput() };
  const bar = process.stderr.isTTY && !json ? new ProgressBar(process.stderr) : null;
  let isMidLine = false;
  const write: Write = async (given, bytes) => {
    const stream = options.merge === true ? 'stdout' : given;
    if (json) return kept[stream].push(bytes);
    if (bytes.byteLength === 0) return;
    bar?.clear();
    isMidLine = bytes.at(-1) !== NEWLINE;
    // If the output's reader has gone, the suite still runs to its verdict. Other write errors are reported at exit.
    await Promise.allSettled([writeTo(process[stream], bytes)]);
  };
  const onProgress = (line: string): void => void (isMidLine || bar?.show(() => line, null, false));
  const junit = options.junit === undefined ? null : resolve(options.junit);
  return withApi(connect, async (api) => {
    let run: SplitRun;
    try {
      // Find the locks by the whole suite's command: the project's lock patterns may not match the parts' commands.
      const locks = await allLocks(api, spec);
      run = await SplitRun.prepare(api, { spec: { ...spec, locks }, home, junit, write, onProgress });
    } catch (error) {
      if (!(error instanceof CannotSplit)) throw error;
      return `the suite runs whole${junit === null ? '' : `, and ${junit} is not written`}: ${error.message}`;
    }
    const interrupted = onSignal((signal) => run.cancel(signal), options.nohup);
    const report = await run.run().finally(() => bar?.clear());
    if (isJobId(id)) {
      mkdirSync(home.suites, { recursive: true, mode: 0o700 });
      replaceFile(reportFileOf(home, id), JSON.stringify(report));
    }
    const sizes = { stdout_bytes: kept.stdout.totalBytes, stderr_bytes: kept.stderr.totalBytes };
    if (json) printJson(withOutput({ ...report, ...sizes }, kept.stdout, kept.stderr));
    else {
      printChanges(addChanges(EMPTY_TOTALS, report.changes, null), spec.cwd, spec.sync?.root ?? null);
      for (const line of endLines(report)) printError(line);
    }
    const signal = interrupted();
    return signal !== null && report.reason === 'cancelled' ? signalExitCode(signal) : exitCodeOf(report);
  });
}

function endLines({ notices, tests, route, error, reason }: SplitReport): string[] {
  if (reason === 'cancelled') return [...notices, 'the run was cancelled'];
  const failures = tests.failures.slice(0, FAILURES_SHOWN_MAX).map(({ name, file, node, message, rerun }) => {
    const test = file === '' || file === name ? name : `${file}: ${name}`;
    const why = (message.split('\n').findLast((line) => line.startsWith('E  ')) ?? message).split('\n')[0] ?? '';
    return `failed${node === '' ? '' : ` on ${node}`}: ${test}\n    ${why.slice(0, MESSAGE_CHARS_MAX)}\n    to run it here: ${rerun}`;
  });
  const more = tests.failed > failures.length ? [`${tests.failed - failures.length} more failed`] : [];
  const limit = reason === 'timeout' ? ['the run reached its time limit and was ended'] : [];
  const fault = error === undefined ? [] : [`${error.message} [${error.code}]`];
  return [...notices, ...failures, ...more, route, ...limit, ...fault];
}
