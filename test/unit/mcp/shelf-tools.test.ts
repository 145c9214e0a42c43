import { describe, expect, it } from 'vitest';
import { RESULT_CHARS_MAX } from '../../../src/mcp/callers/clients.ts';
import { jobDiff, jobUndo } from '../../../src/mcp/tools/shelf-tools.ts';
import type { DiffFile } from '../../../src/client/types.ts';
import { FakeDaemon, of, quiet } from './fake-daemon.ts';
import { OUTSIDE_GIT } from './fixtures.ts';

const NONE = { returned: [], deleted: [], conflicts: [], held_back: [], left_there: [] };
const FILES_PER_ANSWER = 30;

function daemonWith(files: readonly DiffFile[], lines: readonly string[] = []): FakeDaemon {
  return new FakeDaemon(undefined, {
    diff: ({ offset }: { offset: number }) => ({
      job: '01JWHOLE',
      notices: lines,
      git: lines,
      files: files.slice(offset, offset + FILES_PER_ANSWER),
      more: Math.max(0, files.length - offset - FILES_PER_ANSWER),
    }),
  });
}

/** Path, patch and notices are each longer than a whole result. */
async function diffOfLongTexts() {
  const long = '\u001B'.repeat(50_000);
  const daemon = daemonWith(
    [{ path: long, state: 'held', patch: long }],
    Array<string>(20).fill(long),
  );
  const { document } = await jobDiff(of(daemon)).run({ job_id: 'meshwork://jobs/01J' }, quiet());
  return { document, daemon };
}

describe('job_diff', () => {
  it('job_diff gives every file once by next_offset', async () => {
    const files = Array.from({ length: 100 }, (_, at): DiffFile => ({
      path: `f${at}`,
      state: 'applied',
      patch: '+x\n'.repeat(at * 10),
    }));
    const tool = jobDiff(of(daemonWith(files)));
    const got: DiffFile[] = [];
    for (let offset: unknown = 0; offset !== undefined;) {
      const { document } = await tool.run({ offset }, quiet());
      expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
      got.push(...(document['files'] as DiffFile[]));
      offset = document['next_offset'];
      expect(document['files_left_out'] ?? 0).toBe(files.length - got.length);
    }
    expect(got).toEqual(files);
  });

  it('job_diff cuts a patch that is too long, with a note on where the rest is', async () => {
    const { document } = await diffOfLongTexts();
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    expect(document['files']).toMatchObject([
      { patch: expect.stringContaining('`meshwork diff 01JWHOLE`') as string },
    ]);
  });

  it('job_diff escapes the control characters of a patch', async () => {
    const { document } = await diffOfLongTexts();
    expect((document['files'] as DiffFile[])[0]?.patch).not.toContain('\u001B');
  });

  it('job_diff takes the address of a job for its id', async () => {
    const { daemon } = await diffOfLongTexts();
    expect(daemon.calls.at(-1)).toEqual({
      method: 'diff',
      params: { job: '01J', cwd: OUTSIDE_GIT, offset: 0 },
    });
  });
});

describe('job_undo', () => {
  it('job_undo says in a notice that a file in conflict could not be taken back', async () => {
    const changes = { ...NONE, returned: ['a'], conflicts: ['b'] };
    const daemon = new FakeDaemon(undefined, {
      undo: () => ({ job: '01JWHOLE', changes, notices: [] }),
    });
    expect(await jobUndo(of(daemon)).run({}, quiet())).toEqual({
      isError: false,
      document: {
        notices: [expect.stringContaining('not all could be taken back')],
        job_id: '01JWHOLE',
        changes,
      },
    });
    expect(daemon.calls.at(-1)).toEqual({
      method: 'undo',
      params: { cwd: OUTSIDE_GIT, session: 'mcp:1' },
    });
  });

  it.each([
    { what: 'the same job', args: { job_id: '01j' }, yes: { consent: 'to 02K' } },
    { what: 'the last job', args: {}, yes: { consent: 'to 02K' } },
    { what: 'another job', args: { job_id: '03L' }, yes: { with_others: true } },
  ])('after a question of job_undo, with_others for $what means $yes', async ({ args, yes }) => {
    const question = { changed: 'a', others: ['02K'], more: 0, text: 'it shared its tree' };
    const daemon = new FakeDaemon(undefined, {
      undo: () => ({ ...question, job: '01JWHOLE', consent: 'to 02K' }),
    });
    const tool = jobUndo(of(daemon));
    await tool.run({}, quiet());
    await tool.run({ ...args, with_others: true }, quiet());
    const selection = { job: args.job_id, cwd: OUTSIDE_GIT, session: 'mcp:1' };
    expect(daemon.calls.at(-1)?.params).toEqual({ ...selection, ...yes });
  });

  it('job_undo does not ask again after a lost connection', async () => {
    const daemon = new FakeDaemon();
    expect(await jobUndo(of(daemon)).run({}, quiet())).toMatchObject({
      document: { error: { code: 'lost' } },
    });
    expect(daemon.calls.filter(({ method }) => method === 'undo')).toHaveLength(1);
  });
});

it.each([
  { name: 'job_diff', toolOf: jobDiff },
  { name: 'job_undo', toolOf: jobUndo },
])('$name refuses a cwd outside the project', async ({ toolOf }) => {
  const refused = await toolOf(of(new FakeDaemon())).run({ cwd: '/' }, quiet());
  expect(refused).toMatchObject({
    isError: true,
    document: { error: { code: 'cwd_not_allowed' } },
  });
});
