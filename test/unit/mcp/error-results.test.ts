import { describe, expect, it } from 'vitest';
import { MeshError } from '../../../src/util/errors.ts';
import type { RunObject } from '../../../src/client/types.ts';
import { clientNamed } from '../../../src/mcp/callers/clients.ts';
import { formForModels } from '../../../src/mcp/results/short-forms.ts';
import { jobCancel } from '../../../src/mcp/tools/cancel-tool.ts';
import { jobOutput } from '../../../src/mcp/tools/job-tools.ts';
import { clusterBash, parallelExecute } from '../../../src/mcp/tools/run-tools.ts';
import { ENDED, FakeDaemon, FINISHED, of, quiet, recordOf } from './fake-daemon.ts';

/** Claude Code shows only the two ends of a longer error. */
const CHARS_MAX = 10_000;

const many = (count: number, text: string): string[] =>
  Array.from({ length: count }, (_, at) => `${at} ${text}`);

const OUTPUT = Buffer.from(`${many(9000, '"é"').join('\n')}\nthe last line\n`);
const LOST = { reason: 'lost', return_code: null, success: false } as const;
const LONG_FACTS = {
  error: { code: 'io', message: `the cause ${'x'.repeat(20_000)} the remedy` },
  notices: many(20, 'a notice '.repeat(200)),
  changes: {
    ...ENDED.changes,
    returned: many(100, 'folder/'.repeat(50)),
    held_back: many(100, 'folder/'.repeat(50)),
  },
} as const;

const endingWith = (facts: Partial<RunObject>): FakeDaemon =>
  new FakeDaemon(async (_, io) => {
    await io.onStdout(OUTPUT);
    return { ...ENDED, ...facts };
  });

describe.each(['claude-code', 'another client'])('an error for %s', (name) => {
  const client = clientNamed(name, {});

  async function shown(tool: typeof clusterBash, daemon: FakeDaemon, args: object) {
    const { document, isError } = await tool(of(daemon)).run(args, { ...quiet(), client });
    const text = JSON.stringify(client.showsResultsToModel ? formForModels(document) : document);
    return { document, isError, text };
  }

  it.each([
    { what: 'a lost job', facts: LOST },
    { what: 'a job with long notices, changes and error', facts: LONG_FACTS },
  ])(
    'the error of $what is short, with the end of the output and the way to the rest',
    async ({ facts }) => {
      const { isError, text } = await shown(clusterBash, endingWith(facts), { command: 'make' });
      expect(isError).toBe(true);
      expect(text.length).toBeLessThanOrEqual(CHARS_MAX);
      expect(text).toMatch(/job_output with job_id.*the last line/);
    },
  );

  it('a shortened error keeps its cause and remedy, and counts the changes that it leaves out', async () => {
    const { document } = await shown(clusterBash, endingWith(LONG_FACTS), { command: 'make' });
    expect(document).toMatchObject({
      error: { message: expect.stringMatching(/^the cause .* the remedy$/) },
      changes: { more: { held_back: 95 } },
    });
  });

  it('a command that fails by itself keeps the longer result', async () => {
    const daemon = endingWith({ return_code: 2, success: false });
    const { text } = await shown(clusterBash, daemon, { command: 'make' });
    expect(text.length).toBeGreaterThan(2 * CHARS_MAX);
  });

  it.each([3, 300])('the error of a batch of %i lost jobs is short', async (count) => {
    const args = { commands: many(count, 'make') };
    const { isError, text } = await shown(parallelExecute, endingWith(LOST), args);
    expect(isError).toBe(true);
    expect(text.length).toBeLessThanOrEqual(CHARS_MAX);
  });

  it('the error of job_cancel for many unknown jobs is short', async () => {
    const cancel = () => Promise.reject(new MeshError('job_unknown', 'no such job'));
    const daemon = new FakeDaemon(undefined, { cancel });
    const { isError, text } = await shown(jobCancel, daemon, { job_id: many(2000, 'JOB') });
    expect(isError).toBe(true);
    expect(text.length).toBeLessThanOrEqual(CHARS_MAX);
  });

  it('the error of job_output for a job with long notices and changes is short', async () => {
    const record = recordOf({ ...FINISHED, ...LONG_FACTS });
    const daemon = new FakeDaemon(undefined, {
      job: () => record,
      jobs: () => ({ notices: [], jobs: [], more: 0 }),
    });
    const { document, text } = await shown(jobOutput, daemon, { job_id: record.job });
    expect(document).toMatchObject({ error: { code: 'job_unknown' }, job_id: record.job });
    expect(text.length).toBeLessThanOrEqual(CHARS_MAX);
  });
});
