import { readFile } from 'node:fs/promises';
import { whenThere } from '../platform/if-there.ts';
import type { RunReport } from '../client/run-reports.ts';
import { suiteOf } from '../client/split/offer.ts';
import { askSplitOffer, asOwnJob, reportFileOf, withSplitNotices, type OwnProgram } from '../client/split/own-run.ts';
import { RunsWhole } from '../client/split/runner.ts';
import type { SplitReport } from '../client/split/split-run.ts';
import type { Tests } from '../client/split/verdict.ts';
import type { JobSpec } from '../client/types.ts';
import type { DaemonApi } from './daemon-connection.ts';
import { brief } from './run-report.ts';

/** With these bounds, failures take at most half of a result. */
const FAILURES_MAX = 15;
const MESSAGE_CHARS_MAX = 700;
const NAME_CHARS_MAX = 200;

/** The job for one command, and what completes its result. */
export interface Planned {
  readonly spec: JobSpec;
  readonly finish: (run: RunReport) => Promise<RunReport & { readonly tests?: Tests }>;
}

/** @param split undefined leaves it to the project's settings */
export async function planJob(api: DaemonApi, program: OwnProgram, spec: JobSpec, split?: boolean): Promise<Planned> {
  const whole = (...why: string[]): Planned => ({ spec, finish: (run) => withSplitNotices(api, spec, run, why) });
  if (!(split ?? (await askSplitOffer(api, spec, null)).auto)) return whole();
  try {
    await suiteOf(spec);
  } catch (error) {
    if (!(error instanceof RunsWhole)) throw error;
    return whole(`the suite runs whole: ${error.message}`);
  }
  const own = asOwnJob(spec, program);
  const finish: Planned['finish'] = async (run) => {
    const report = run.reason === 'exited' ? await splitReportOf(program, own.batch) : null;
    if (report === null) return run;
    const { notices, tests, ...rest } = report;
    const { job_id, stdout_bytes, stderr_bytes } = run;
    return { notices: [...run.notices, ...notices], tests, ...rest, job_id, stdout_bytes, stderr_bytes };
  };
  return { spec: own, finish };
}

/** What a split run has left, with its failures cut to size; null if this batch is none, or has not ended. */
export async function splitReportOf({ home }: OwnProgram, batch: string): Promise<SplitReport | null> {
  const text = await whenThere(readFile(reportFileOf(home, batch), 'utf8'));
  if (text === null) return null;
  const report = JSON.parse(text) as SplitReport;
  const failures = report.tests.failures.slice(0, FAILURES_MAX).map(({ name, file, node, message, rerun }) => ({
    name: brief(name, NAME_CHARS_MAX),
    file: brief(file, NAME_CHARS_MAX),
    node: brief(node, NAME_CHARS_MAX),
    message: brief(message, MESSAGE_CHARS_MAX),
    rerun: brief(rerun, 2 * NAME_CHARS_MAX),
  }));
  return { ...report, tests: { ...report.tests, failures } };
}
