import { PassThrough } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { joblogEnd, joblogLine, parseJoblog } from '../../../../src/cli/map/joblog.ts';
import { ARGUMENT_BYTES_MAX, argumentsIn } from '../../../../src/cli/map/map-arguments.ts';
import { progressLine } from '../../../../src/cli/output/progress-bar.ts';
import { SpooledOutput, Spool } from '../../../../src/cli/map/spool.ts';
import { wholeCharsBytes } from '../../../../src/cli/jobs/log-printers.ts';
import { MeshError } from '../../../../src/util/errors.ts';
import { refusalReport } from '../../../../src/client/run-reports.ts';
import { runObject } from '../../../fixtures/fake-batch-api.ts';
import { commandText } from '../../../../src/cli/argument-bytes.ts';

const KIB = 1024;

describe('the joblog', () => {
  const run = runObject({ executed_on: 'desk', stdout_bytes: 5 });
  const entry = { seq: 7, startMs: 1_388_569_200_123, runtimeMs: 1, run };

  test('the joblog has a line as GNU parallel has it', () => {
    const line = joblogLine({ ...entry, command: 'echo a\techo b\necho c' });
    expect(line).toBe('7\tdesk\t1388569200.123\t     0.001\t0\t5\t0\t0\techo a\techo b\0echo c');
    const text = `Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n${line}\n7\tcut`;
    const { jobs, incompleteLine } = parseJoblog(text, 'x');
    expect([...jobs]).toEqual([[7, { succeeded: true, command: 'echo a\techo b\necho c' }]]);
    expect(incompleteLine).toBe('7\tcut');
  });

  test.each([
    [runObject({ return_code: 3 }), { exitCode: 3, signal: 0 }],
    [
      runObject({ reason: 'signaled', signal: 'SIGKILL', return_code: null }),
      { exitCode: 0, signal: 9 },
    ],
    [runObject({ reason: 'timeout' }), { exitCode: 124, signal: 0 }],
    [runObject({ reason: 'cancelled' }), { exitCode: 0, signal: 15 }],
    [refusalReport(new MeshError('no_capable_node', 'x'), '/'), { exitCode: 125, signal: 0 }],
  ])('the joblog notes how a job ended: %#', (result, end) => {
    expect(joblogEnd(result)).toEqual(end);
  });

  test.each([
    'Seq Host\n',
    'x',
    'Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\nnot a line\n',
  ])('the joblog refuses %j and says that nothing was run', (text) => {
    expect(() => parseJoblog(text, 'x')).toThrow(/nothing was run/);
  });
});

describe('arguments', () => {
  const linesIn = async (...chunks: (string | Uint8Array)[]): Promise<string[]> => {
    const stream = new PassThrough();
    for (const chunk of chunks) stream.write(chunk);
    stream.end();
    const lines: string[] = [];
    for await (const line of argumentsIn(stream, '\n')) lines.push(line);
    return lines;
  };

  test('arguments are lines, whatever the pieces', async () => {
    const umlaut = Buffer.from('ü');
    expect(
      await linesIn('a\nb', 'c\r\n\n', umlaut.subarray(0, 1), umlaut.subarray(1), '\nlast'),
    ).toEqual(['a', 'bc', 'ü', 'last']);
    expect(await linesIn('')).toEqual([]);
  });

  test('arguments that end with CR alone are read in bounded memory, too', async () => {
    const lines = await linesIn(
      ...Array.from({ length: 5 }, () => `${'x'.repeat(99)}\r`.repeat(600)),
      'last\n',
    );
    expect([lines.length, new Set(lines)]).toEqual([3001, new Set(['x'.repeat(99), 'last'])]);
  });

  test('arguments of any length cost bounded memory', async () => {
    const [long = '', next] = await linesIn(
      ...Array.from({ length: 64 }, () => 'x'.repeat(64 * KIB)),
      '\nnext\n',
    );
    expect(long.length).toBe(ARGUMENT_BYTES_MAX + 1);
    expect(next).toBe('next');
    // Cut and decoded it would have fewer characters than the bound.
    expect((await linesIn('€'.repeat(44 * KIB)))[0]?.length).toBe(ARGUMENT_BYTES_MAX + 1);
  });

  test('the words of a command are shown as one line', () => {
    expect(commandText(['echo a; b'])).toBe('echo a; b');
    expect(commandText(['echo', "it's", 'b'])).toBe(`echo 'it'\\''s' b`);
  });
});

test('the line of progress is honest about what is not known', () => {
  const base = { finished: 25, failed: 2, running: 8, arguments: 100, elapsedMs: 12_000 };
  expect(progressLine({ ...base, complete: true, remainingMs: 36_000 })).toBe(
    '[######                  ] 25% 25/100, 2 failed, 8 running, 12.0 s, about 36.0 s left',
  );
  expect(progressLine({ ...base, complete: false, remainingMs: null })).toBe(
    '25 of at least 100, 2 failed, 8 running, 12.0 s, time left not known yet',
  );
  const done = { ...base, finished: 100, running: 0, complete: true, remainingMs: 0 };
  expect(progressLine(done)).toBe(`[${'#'.repeat(24)}] 100% 100/100, 2 failed, 12.0 s`);
});

describe('the spool', () => {
  const collect = async (held: SpooledOutput): Promise<Buffer> => {
    const parts: Uint8Array[] = [];
    await held.drain((bytes) => void parts.push(bytes.slice()));
    return Buffer.concat(parts);
  };

  test('the spool gives back what it was given, from memory and from its file, and uses both again', async () => {
    const spool = new Spool({ memoryBytesMax: 128 * KIB, fileBytesMax: 512 * KIB });
    for (let round = 0; round < 20; round++) {
      const held = new SpooledOutput(spool);
      const bytes = Buffer.alloc(500 * KIB, `round ${round} `);
      for (let at = 0; at < bytes.byteLength; at += 7777)
        expect(held.push(bytes.subarray(at, at + 7777))).toBeUndefined();
      held.seal();
      expect((await collect(held)).equals(bytes)).toBe(true);
    }
    spool.close();
  });

  test('the spool holds pushes back while it is full, and keeps their order', async () => {
    const spool = new Spool({ memoryBytesMax: 0, fileBytesMax: 64 * KIB });
    const first = new SpooledOutput(spool);
    const second = new SpooledOutput(spool);
    expect(first.push(Buffer.alloc(128 * KIB, 'a'))).toBeUndefined();
    const waits = [Buffer.alloc(100 * KIB, 'b'), Buffer.from('c'), Buffer.from('d')].map((bytes) =>
      second.push(bytes),
    );
    expect(waits[0]).toBeInstanceOf(Promise);
    expect(spool.full).toBe(true);
    expect((await collect(first)).byteLength).toBe(128 * KIB);
    await Promise.all(waits);
    expect((await collect(second)).toString()).toBe(`${'b'.repeat(100 * KIB)}cd`);
    spool.close();
  });

  test('output that is given up lets the pushes go on that wait for the spool', async () => {
    const spool = new Spool({ memoryBytesMax: 0, fileBytesMax: 0 });
    const held = new SpooledOutput(spool);
    const waits = held.push(Buffer.alloc(200 * KIB));
    held.discard();
    await waits;
    expect(held.push(Buffer.from('x'))).toBeUndefined();
  });
});

test('UTF-8 is cut between characters', () => {
  const text = Buffer.from('aü€😀');
  const whole = Array.from({ length: text.byteLength + 1 }, (_, length) =>
    wholeCharsBytes(text.subarray(0, length)),
  );
  expect(whole).toEqual([0, 1, 1, 3, 3, 3, 6, 6, 6, 6, 10]);
  expect(wholeCharsBytes(Buffer.from([0x80, 0x80, 0x80, 0x80]))).toBe(4);
});
