import { expect, it } from 'vitest';
import { PastEndError } from '../../../src/util/errors.ts';
import { clientNamed } from '../../../src/mcp/callers/clients.ts';
import { jobOutput } from '../../../src/mcp/tools/job-tools.ts';
import { FakeDaemon, FINISHED, logOf, of, quiet, recordOf } from './fake-daemon.ts';

const CODEX = clientNamed('codex-mcp-client', { CODEX_HOME: '/dev/null/never' });
const numbered = (count: number, text = 'line'): string =>
  Array.from({ length: count }, (_, at) => `${text} ${at}\n`).join('');

async function read(output: string, args: object, { ended = true, client = quiet().client } = {}) {
  const record = recordOf(ended ? FINISHED : {});
  const daemon = new FakeDaemon(undefined, { job: () => record, wait: () => record });
  const bytes = Buffer.from(output);
  daemon.onLogs = (request, io) =>
    request.offset > bytes.length
      ? Promise.reject(new PastEndError('it is past the end', bytes.length))
      : logOf(bytes, { ended })(request, io);
  const asked = { job_id: record.job, ...args };
  return (await jobOutput(of(daemon)).run(asked, { ...quiet(), client })).document;
}

it.each([
  { what: 'the last lines', args: { tail: 2 }, output: 'b\nc\n', offset: 2 },
  { what: 'all lines if there are fewer', args: { tail: 9 }, output: 'a\nb\nc\n', offset: 0 },
  { what: 'nothing for 0', args: { tail: 0 }, output: '', offset: 6 },
  { what: 'nothing before the offset', args: { tail: 9, offset: 4 }, output: 'c\n', offset: 4 },
  {
    what: 'whole lines within max_bytes',
    args: { tail: 9, max_bytes: 3 },
    output: 'c\n',
    offset: 4,
  },
])('`tail` gives $what', async ({ args, output, offset }) => {
  expect(await read('a\nb\nc\n', args)).toMatchObject({ output, offset, at_end: true });
});

it('`tail` keeps the end of lines that do not fit into a result', async () => {
  const output = `${'\u001b'.repeat(100_000)}the cause\n`;
  const document = await read(output, { tail: 5 }, { client: CODEX });
  expect(document).toMatchObject({ output: expect.stringMatching(/the cause\n$/), at_end: true });
  expect(JSON.stringify(document).length).toBeLessThanOrEqual(CODEX.resultCharsMax);
});

it('`tail` begins at a whole character', async () => {
  expect(await read('€€€', { tail: 1, max_bytes: 5 })).toMatchObject({ output: '€', offset: 6 });
});

it('the advice after a read of one stream of a running job names neither a stream nor an offset', async () => {
  const { next } = await read('a\n', { stream: 'stdout' }, { ended: false });
  expect(next).toMatch(/job_id "\w+", until "end", tail 60 and wait_s 45 /);
});

it('`grep` gives every match once if the caller goes on at next_offset', async () => {
  const output = numbered(3000);
  let found = '';
  let document = await read(output, { grep: 'line', context: 0 }, { client: CODEX });
  for (; document['at_end'] !== true;) {
    found += String(document['output']);
    const args = { grep: 'line', context: 0, offset: document['next_offset'] };
    document = await read(output, args, { client: CODEX });
  }
  expect(`${found}${String(document['output'])}`.replaceAll(/^\d+:/gm, '')).toBe(output);
});

it('`grep` with `tail` searches only the last lines', async () => {
  expect(await read('x\na\nx\n', { grep: 'x', tail: 2, context: 0 })).toMatchObject({
    output: '4:x\n',
  });
});

it('`grep` shows a long line around its match', async () => {
  const { output } = await read(`${'a'.repeat(5000)}needle${'b'.repeat(5000)}\n`, {
    grep: 'needle',
  });
  expect(output).toMatch(/^0:…a{100}needleb+…\n$/);
});

it('`grep` says that no line matches', async () => {
  expect(await read('a\n', { grep: 'x' })).toMatchObject({
    notices: ['no line matches between offsets 0 and 2'],
  });
});

it('`grep` goes on in front of a line that a running job has not finished', async () => {
  expect(await read('a\nx', { grep: 'x', context: 0 }, { ended: false })).toMatchObject({
    output: '2:x\n',
    next_offset: 2,
  });
});

it('a search of a running job says that there is more to search', async () => {
  const { next } = await read(numbered(3000), { grep: 'line' }, { ended: false, client: CODEX });
  expect(next).toContain('There is more to search');
});

it('a pattern in the syntax of grep that finds nothing gets a hint', async () => {
  const { notices } = await read('a\n', { grep: String.raw`a\|b` });
  expect(notices).toEqual([expect.stringContaining('Write a|b for "or"')]);
});

it('`grep` with `wait_s` waits for a line that matches', async () => {
  const daemon = new FakeDaemon(undefined, { job: () => recordOf() });
  // A read that gets well over `max_bytes` returns at once, instead of waiting a second for more.
  const bytesMax = 50;
  const filler = '.'.repeat(2 * bytesMax);
  let output = 'starting\n';
  daemon.onLogs = (request, io) => {
    if (request.follow) output = `starting\nready\n${filler}`;
    return logOf(Buffer.from(output), { ended: false })(request, io);
  };
  const asked = { job_id: 'J', grep: 'ready', context: 0, wait_s: 600, max_bytes: bytesMax };
  expect((await jobOutput(of(daemon)).run(asked, quiet())).document).toMatchObject({
    output: '9:ready\n',
  });
});

it('the advice during a first try names no offset, which a second try would not have', async () => {
  const record = recordOf({ first_try: { holds_stdout: false } });
  const daemon = new FakeDaemon(undefined, { job: () => record });
  daemon.onLogs = logOf(Buffer.from('a\n'), { ended: false });
  const { document } = await jobOutput(of(daemon)).run({ job_id: record.job }, quiet());
  expect(document['next']).toMatch(/job_id "\w+", until "end"/);
});
