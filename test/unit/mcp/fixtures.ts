import { realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { OutputCapture } from '../../../src/mcp/output/output-capture.ts';
import type { OutputFile } from '../../../src/mcp/output/output-files.ts';
import { RESULT_CHARS_MAX } from '../../../src/mcp/callers/clients.ts';
import { type JobOutcome, runDocument } from '../../../src/mcp/results/run-report.ts';
import { refusalReport, type RunReport } from '../../../src/client/run-reports.ts';

/** A folder that is in no git repository, so that linked work trees of this one change nothing. */
export const OUTSIDE_GIT = realpathSync(tmpdir());

export const TERMS = { charsMax: RESULT_CHARS_MAX, waitS: 45 };
export const documentOf = (outcome: JobOutcome) => runDocument(outcome, TERMS);

/** A job that ended as its fields say, with outputs as a front would have captured them. */
export function outcomeOf(
  fields: Partial<RunReport> = {},
  outputs: { readonly stdout?: string; readonly stderr?: string } = {},
  openFile: (name: string) => OutputFile | null = () => null,
): JobOutcome {
  const { error: _none, ...bare } = refusalReport(null, '/work');
  const run: RunReport = {
    ...bare,
    return_code: 0,
    success: true,
    reason: 'exited',
    executed_on: 'desk',
    job_id: '01JOB',
    route: 'here: the only capable node',
    ...fields,
  };
  return {
    run,
    stdout: captured(outputs.stdout, openFile),
    stderr: captured(outputs.stderr, openFile),
  };
}

let captures = 0;

export function captured(
  text = '',
  openFile: (name: string) => OutputFile | null = () => null,
): OutputCapture {
  captures += 1;
  const name = `job-${captures}`;
  const capture = new OutputCapture(64 * 1024, () => openFile(name));
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.byteLength; at += 16_384)
    capture.push(bytes.subarray(at, at + 16_384));
  return capture;
}
