import { describe, expect, it } from 'vitest';
import { resultText } from '../../../src/mcp/results/short-forms.ts';

const JOB = '01MAHF9DZPRK72SJKR2126KZ3R';
const told = (document: Record<string, unknown>): unknown => JSON.parse(resultText(document));

describe('the text of a result', () => {
  it('the text of a result leaves out what is empty, but not what is nought or false', () => {
    expect(
      told({ notices: [], return_code: 0, success: false, stderr: '', signal: null, tools: {} }),
    ).toEqual({
      return_code: 0,
      success: false,
    });
  });

  it('the text of a result leaves out the empty lists of changes', () => {
    const none = { returned: [], deleted: [], conflicts: [] };
    expect(told({ changes: none })).toEqual({});
    expect(told({ changes: { ...none, returned: ['a'] } })).toEqual({
      changes: { returned: ['a'] },
    });
  });

  it('the text of a result keeps a label without a value', () => {
    expect(told({ nodes: [{ name: 'desk', labels: { gpu: '' }, reachable: false }] })).toEqual({
      nodes: [{ name: 'desk', labels: { gpu: '' }, reachable: false }],
    });
  });

  it('the text of a result shortens the ids of jobs, except in paths and output', () => {
    const file = `all of it is in /home/jobs/${JOB}.stdout; job_output with job_id "${JOB}" reads on`;
    const short = JOB.slice(0, 14);
    expect(
      told({ notices: [file], job_id: JOB, stdout: `job_id "${JOB}"`, next: `job_id "${JOB}"` }),
    ).toEqual({
      notices: [file.replace(`"${JOB}"`, `"${short}"`)],
      job_id: short,
      stdout: `job_id "${JOB}"`,
      next: `job_id "${short}"`,
    });
  });

  it('the text of a result leaves out a short time, but not a long one', () => {
    expect(told({ queue_ms: 12, sync_ms: 4000 })).toEqual({ sync_ms: 4000 });
  });

  it('the text of a result says that there was a second attempt', () => {
    expect(told({ attempts: 2 })).toEqual({ attempts: 2 });
  });
});
