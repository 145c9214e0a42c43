import { expect, it, onTestFinished, vi } from 'vitest';
import { PastEndError } from '../../../src/util/errors.ts';
import { clientNamed } from '../../../src/mcp/callers/clients.ts';
import { OutputCapture } from '../../../src/mcp/output/output-capture.ts';
import { outputFilter } from '../../../src/mcp/output/output-filter.ts';
import { jobOutput } from '../../../src/mcp/tools/job-tools.ts';
import { clusterBash, parallelExecute } from '../../../src/mcp/tools/run-tools.ts';
import { ENDED, FakeDaemon, FINISHED, logOf, of, quiet, recordOf } from './fake-daemon.ts';

const FOR_MODEL = { ...quiet(), client: clientNamed('claude-code', {}) };
const bar = (count: number): string =>
  Array.from({ length: count }, (_, at) => `\r█ ${at + 1}/${count}`).join('');
const red = (text: string): string => `\u001b[1;31m${text}\u001b[0m`;
/** A result spells out control characters. */
const escaped = (text: string): string => text.replaceAll('\u001b', String.raw`\u001b`);

/** Each bar is longer than what a capture keeps, and than what the filter holds. */
const RAW = `start\n${bar(9000)}\n${red('warning')}: x\n${bar(8000)}\ndone\n`;
const LAST_LINES = `${red('warning')}: x\n[7999 redraws left out] █ 8000/8000\ndone\n`;
const SHOWN = `start\n[8999 redraws left out] █ 9000/9000\n${LAST_LINES}`;
const WARNING_AT = Buffer.from(RAW).indexOf(red('warning'));

function filtered(raw: string, chunkBytes: number): string {
  const filter = outputFilter(true);
  const bytes = Buffer.from(raw);
  const shown: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytes)
    shown.push(filter.take(bytes.subarray(at, at + chunkBytes)));
  return Buffer.concat([...shown, filter.flush()]).toString();
}

it.each([
  { what: 'a line with 10 carriage returns stays', raw: `${bar(10)}\n`, shown: `${bar(10)}\n` },
  {
    what: 'a line with 11 keeps its last redraw',
    raw: bar(11),
    shown: '[10 redraws left out] █ 11/11',
  },
  { what: 'lines that end in CRLF stay', raw: 'a\r\n'.repeat(20), shown: 'a\r\n'.repeat(20) },
  {
    what: 'an empty redraw is not kept',
    raw: `${bar(11)}\r   \r\u001b[2K\r\nb\n`,
    shown: '[10 redraws left out] █ 11/11\nb\n',
  },
  {
    what: 'a warning between redraws stays',
    raw: `${bar(11)}\rWARNING: 1 is corrupt${bar(9000)}\n`,
    shown:
      '[10 redraws left out] █ 11/11\rWARNING: 1 is corrupt\r[8999 redraws left out] █ 9000/9000\n',
  },
  {
    what: 'words that are written behind a redraw stay',
    raw: `${bar(11)}{"a":42}\r█ 11/11\n`,
    shown: '[9 redraws left out] █ 10/11\r█ 11/11{"a":42}\r█ 11/11\n',
  },
  {
    what: 'numbers that are written behind a redraw stay',
    raw: `${bar(11)}[1,2,3,4,5,6]\r█ 11/11\n`,
    shown: '[10 redraws left out] █ 11/11[1,2,3,4,5,6]\r█ 11/11\n',
  },
  ...['7,Ann\r\r8,Bob\r', '1/2/2020,20.5,7%\r'].map((rows) => ({
    what: `the rows ${JSON.stringify(rows)} of a file stay`,
    raw: rows.repeat(16),
    shown: rows.repeat(16),
  })),
  {
    what: 'redraws that end in a return go, as those of git',
    raw: `${'Receiving objects:   9% (1/11)\r'.repeat(11)}Receiving objects: 100% (11/11)\n`,
    shown: '[11 redraws left out] Receiving objects: 100% (11/11)\n',
  },
  { what: 'a line of nothing but returns is empty', raw: `${'\r'.repeat(20)}\n`, shown: '\n' },
  {
    what: 'colours stay, since they may be all that differs',
    raw: `Expected: "ok"\nReceived: "${red('ok')}"\u001b[K\n`,
    shown: `Expected: "ok"\nReceived: "${red('ok')}"\u001b[K\n`,
  },
  {
    what: 'colours and erasing go within a bar',
    raw: `${bar(11).replaceAll('█', red('█'))}\u001b[K\n${red('b')}`,
    shown: `[10 redraws left out] █ 11/11\n${red('b')}`,
  },
  {
    what: 'text before a bar stays',
    raw: `${red('test_a')} 42${bar(11)}\n`,
    shown: 'test_a 42\r[10 redraws left out] █ 11/11\n',
  },
  {
    what: 'text before a very long bar stays',
    raw: `test_a${bar(9000)}`,
    shown: 'test_a\r[8999 redraws left out] █ 9000/9000',
  },
  {
    what: 'a first redraw without a return before it goes',
    raw: `█   0/11${bar(11)}`,
    shown: '[11 redraws left out] █ 11/11',
  },
  { what: 'other sequences stay', raw: 'a\u001b[2Ab\n', shown: 'a\u001b[2Ab\n' },
  { what: 'a very long bar is one line', raw: RAW, shown: SHOWN },
  { what: 'a very long line stays', raw: 'é'.repeat(40_000), shown: 'é'.repeat(40_000) },
])('for a model, $what, wherever the chunks end', ({ raw, shown }) => {
  for (const chunkBytes of [1, 7, 70_000]) expect(filtered(raw, chunkBytes)).toBe(shown);
});

const writing = (output: string) =>
  of(
    new FakeDaemon((_, io) => {
      void io.onStderr(Buffer.from(output));
      return Promise.resolve(ENDED);
    }),
  );

it('a model gets the warning between two long bars', async () => {
  const { document } = await clusterBash(writing(RAW)).run({ command: 'make' }, FOR_MODEL);
  expect(document).toMatchObject({ stderr: escaped(SHOWN), truncated: false });
});

it('the entries of a batch have no redraws for a model', async () => {
  const { document } = await parallelExecute(writing(RAW)).run({ commands: ['a', 'b'] }, FOR_MODEL);
  expect(document['results']).toMatchObject([
    { stderr: escaped(SHOWN) },
    { stderr: escaped(SHOWN) },
  ]);
});

it('the result of a command says once where the redraws are', async () => {
  const { document } = await clusterBash(writing(bar(20))).run({ command: 'make' }, FOR_MODEL);
  expect(document['notices']).toEqual([expect.stringMatching(/`meshwork logs \w+`/)]);
});

it('the result of a batch says once where the redraws are', async () => {
  const { document } = await parallelExecute(writing(RAW)).run({ commands: ['a', 'b'] }, FOR_MODEL);
  expect(JSON.stringify(document).match(/`meshwork logs \w+`/g)).toEqual(['`meshwork logs ID`']);
});

it('a program gets every redraw and colour', async () => {
  const { document } = await clusterBash(writing(red(bar(20)))).run({ command: 'make' }, quiet());
  expect(document['stderr']).toMatch(/31m.*█ 1\/20.*█ 20\/20/);
});

it('the offset from which a cut result reads on counts the raw output', () => {
  const capture = new OutputCapture(1024, () => null, true);
  capture.push(Buffer.from(RAW));
  expect(capture.offsetAt(capture.text().head.indexOf(red('warning')))).toBe(WARNING_AT);
});

async function read(args: object, output = RAW, context = FOR_MODEL) {
  const record = recordOf(FINISHED);
  const daemon = new FakeDaemon(undefined, { job: () => record, wait: () => record });
  const bytes = Buffer.from(output);
  daemon.onLogs = (request, io) =>
    request.offset > bytes.length
      ? Promise.reject(new PastEndError('it is past the end', bytes.length))
      : logOf(bytes, { ended: true })(request, io);
  return (await jobOutput(of(daemon)).run({ job_id: record.job, ...args }, context)).document;
}

it('job_output reads past long bars in one call', async () => {
  const end = { next_offset: Buffer.byteLength(RAW), at_end: true };
  expect(await read({})).toMatchObject({ output: escaped(SHOWN), ...end });
});

it('a model that reads on by next_offset gets all text once', async () => {
  const output = `${red('é')} c\n`.repeat(5);
  let text = '';
  let document: Readonly<Record<string, unknown>> = { next_offset: 0 };
  for (let calls = 0; calls < 50 && document['at_end'] !== true; calls++) {
    document = await read({ offset: document['next_offset'], max_bytes: 4 }, output);
    text += String(document['output']);
  }
  expect(text).toBe(escaped(output));
});

it('`tail` counts a long bar as one short line', async () => {
  expect(await read({ tail: 3 })).toMatchObject({
    output: escaped(LAST_LINES),
    offset: WARNING_AT,
  });
});

it('`tail` gives a model whole lines within max_bytes', async () => {
  const offset = Buffer.byteLength(RAW) - 'done\n'.length;
  expect(await read({ tail: 3, max_bytes: 9 })).toMatchObject({ output: 'done\n', offset });
});

it('`tail` gives a model the end of a log whose middle was dropped', async () => {
  const record = recordOf(FINISHED);
  const daemon = new FakeDaemon(undefined, { job: () => record, wait: () => record });
  const bytes = Buffer.from(`first\n${'-'.repeat(94)}last\n`);
  daemon.onLogs = async (request, io) => {
    if (request.offset > bytes.length) throw new PastEndError('it is past the end', bytes.length);
    if (request.offset === 0) await io.onBytes(bytes.subarray(0, 6));
    if (request.offset === 0) io.onGap?.(6, 100);
    return logOf(bytes, { ended: true })({ ...request, offset: 100 }, io);
  };
  const { document } = await jobOutput(of(daemon)).run({ job_id: 'J', tail: 9 }, FOR_MODEL);
  expect(document).toMatchObject({ output: 'last\n', at_end: true });
});

/** Reads a log of a megabyte of redraws at 2 Mbit/s, by a virtual clock. */
async function readSlowly(args: object) {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const record = recordOf(FINISHED);
  const daemon = new FakeDaemon(undefined, { job: () => record, wait: () => record });
  const bytes = Buffer.from(`${bar(70_000)}\ndone\n`);
  daemon.onLogs = async (request, io) => {
    if (request.offset > bytes.length) throw new PastEndError('it is past the end', bytes.length);
    const onBytes = (chunk: Uint8Array) => {
      vi.advanceTimersByTime(chunk.byteLength / 250);
      return io.onBytes(chunk);
    };
    // The node may have sent all of the log by the time that a read is stopped.
    return { ...(await logOf(bytes, { ended: true })(request, { ...io, onBytes })), ended: true };
  };

  const startMs = performance.now();
  const { document } = await jobOutput(of(daemon)).run({ job_id: 'J', ...args }, FOR_MODEL);
  return { document, tookMs: performance.now() - startMs };
}

it.each([{}, { tail: 5 }])(
  'job_output with %o does not fetch all of a long bar over a slow link',
  async (args) => {
    expect((await readSlowly(args)).tookMs).toBeLessThan(2000);
  },
);

it('a read that stops within a bar on a slow link says that more follows', async () => {
  const { document } = await readSlowly({});
  expect(document).toMatchObject({ at_end: false, next: expect.stringContaining('more output') });
});

it('a model that waits for the end gets the last lines behind a bar on a slow link', async () => {
  const { document } = await readSlowly({ until: 'end' });
  expect(document).toMatchObject({ at_end: true, output: expect.stringMatching(/done\n$/) });
});

it('`grep` searches the redraws that are left out, too', async () => {
  expect((await read({ grep: ' 17/9000', context: 0 }))['output']).toContain('█ 17/9000');
});

it.each([{}, { tail: 3 }, { until: 'end' }])(
  'job_output with %o says once where the redraws are',
  async (args) => {
    expect((await read(args))['notices']).toEqual([expect.stringMatching(/`meshwork logs \w+`/)]);
  },
);

it('job_output gives a model the colours of a line', async () => {
  expect(await read({}, red('a'))).toMatchObject({ output: escaped(red('a')), notices: [] });
});

it('job_output gives a program every redraw', async () => {
  expect((await read({ tail: 1 }, bar(20), quiet()))['output']).toContain('█ 1/20');
});
