import { describe, expect, test } from 'vitest';
import type { JobId } from '../../../../src/util/ids.ts';
import { runAttempt, streamsAreFree } from '../../../../src/jobs/executor/attempt-pipes.ts';
import { OriginStreams } from '../../../../src/jobs/origin/origin-streams.ts';
import type { RunHandlers, RunRequest, Runner } from '../../../../src/processes/runner-client.ts';
import type { RunResult } from '../../../../src/protocol/jobs/jobs.ts';
import {
  type IncomingStream,
  type OutgoingStream,
  STREAM_WINDOW_BYTES,
} from '../../../../src/protocol/streams/stream-mux.ts';
import { JoinedMuxes, numbered } from '../../protocol/streams/joined-muxes.ts';
import { PLAIN_RUN } from '../../../fixtures/plain-spec.ts';
import { thorough } from '../../../fixtures/soak.ts';

const JOB = '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId;
const ENDED: RunResult = {
  outcome: { kind: 'exited', code: 0 },
  stdout_bytes: 0,
  stderr_bytes: 0,
  truncated: false,
  left_running: 0,
  duration_ms: 1,
};

/** `toEqual` takes seconds for so many numbers. */
const expectBytes = (bytes: readonly number[], wanted: Uint8Array): void =>
  expect(Buffer.from(bytes).equals(wanted)).toBe(true);

interface Sink {
  readonly stream: IncomingStream;
  readonly bytes: number[];
  how: 'open' | 'end' | 'abort';
}

function sinkAt(muxes: JoinedMuxes['first'], id: number, windowBytes: number): Sink {
  const bytes: number[] = [];
  const sink: Sink = {
    bytes,
    how: 'open',
    stream: muxes.openIncoming(id, windowBytes, {
      onData: (some) => bytes.push(...some),
      onEnd: () => {
        sink.how = 'end';
      },
      onAbort: () => {
        sink.how = 'abort';
      },
    }),
  };
  return sink;
}

/**
 * A client (the front), an origin, an executor and a runner, with a wire between each two of them.
 * The front takes `windowBytes` of each output until it grants more.
 */
function rig({ windowBytes = STREAM_WINDOW_BYTES }: { readonly windowBytes?: number } = {}) {
  const control = new JoinedMuxes();
  const link = new JoinedMuxes();
  const runnerWire = new JoinedMuxes();
  const wires = [control, link, runnerWire];
  const ids = { stdin: 1, stdout: 3, stderr: 5 };
  const front = {
    stdin: control.first.openOutgoing(ids.stdin, 0, {
      onAbort: () => {
        stdinAborted = true;
      },
    }),
    stdout: sinkAt(control.first, ids.stdout, windowBytes),
    stderr: sinkAt(control.first, ids.stderr, windowBytes),
  };
  let stdinAborted = false;
  const origin = new OriginStreams({ mux: control.second, ...ids, windowBytes });
  const settle = (): void => {
    while (wires.some(({ underWay }) => underWay > 0)) for (const wire of wires) wire.deliverAll();
  };
  /** Starts an attempt at the executor; the runner's ends of its streams come back. */
  const start = () => {
    const streams = origin.open(link.first);
    const told: string[] = [];
    const run: { handlers: RunHandlers | null; request: RunRequest | null } = {
      handlers: null,
      request: null,
    };
    const runner: Runner = {
      instance: 'i',
      mux: runnerWire.first,
      run: (request, handlers) => Object.assign(run, { request, handlers }),
      cancel: () => undefined,
      kept: [],
      adopt: () => undefined,
      read: () => undefined,
      park: () => told.push('parked'),
      detach: () => undefined,
      resumeStdin: () => undefined,
      resize: () => undefined,
      steer: () => Promise.resolve('ended'),
      acknowledge: () => undefined,
      drop: () => undefined,
    };
    const resolved = {
      job: JOB,
      attempt: 1,
      command: { kind: 'line', line: 'x' },
      cwd: '/',
      env: {},
      umask: 0,
      timeout_ms: null,
      output_bytes_max: null,
      user: null,
      ...PLAIN_RUN,
    } as const;
    runAttempt(
      link.second,
      runner,
      resolved,
      { streams, window_bytes: STREAM_WINDOW_BYTES },
      {
        onStarted: () => told.push('started'),
        onEnded: () => told.push('ended'),
      },
    );
    const { request } = run;
    const output = (id: number): OutgoingStream =>
      runnerWire.second.openOutgoing(id, STREAM_WINDOW_BYTES, {
        onAbort: () => told.push('output aborted'),
      });
    const process = {
      stdout: output(request?.stdout_stream ?? 0),
      stderr: output(request?.stderr_stream ?? 0),
      stdin: sinkAt(runnerWire.second, request?.stdin_stream ?? 0, 0),
    };
    /** The runner says that it started, then reads stdin. */
    const begin = (): void => {
      settle();
      run.handlers?.onStarted(7);
      process.stdin.stream.grant(STREAM_WINDOW_BYTES);
      origin.startStdin();
      settle();
    };
    const end = (): void => {
      run.handlers?.onEnded(ENDED);
      settle();
    };
    return { process, begin, end, told };
  };
  return {
    control,
    link,
    front,
    origin,
    start,
    settle,
    stdinAborted: () => stdinAborted,
  };
}

describe("a job's streams from front to process", () => {
  test("a job's streams give a new link no credit for bytes of a lost one that waited for the front", () => {
    const { front, origin, start, settle } = rig({ windowBytes: 10 });
    const { process, begin } = start();
    begin();
    process.stdout.write(numbered(0, 300_000));
    settle();
    const next = new JoinedMuxes();
    const stdout = next.second.openOutgoing(
      origin.open(next.first).stdout,
      STREAM_WINDOW_BYTES,
      {},
    );
    front.stdout.stream.grant(300_000 - 10);
    settle();
    stdout.write(new Uint8Array(STREAM_WINDOW_BYTES + 1));
    next.deliverAll();
    expect(stdout.queuedBytes).toBe(1);
  });

  test("a job's streams carry every byte of stdin, stdout and stderr, and their ends", () => {
    const { front, origin, start, settle } = rig();
    front.stdin.write(numbered(0, 300_000));
    front.stdin.end();
    const { process, begin, end, told } = start();
    begin();
    expectBytes(process.stdin.bytes, numbered(0, 300_000));
    expect(process.stdin.how).toBe('end');
    process.stdout.write(numbered(5, 200_000));
    process.stderr.write(numbered(9, 10));
    process.stdout.end();
    process.stderr.end();
    end();
    origin.finish();
    settle();
    expect(told).toEqual(['started', 'ended']);
    expectBytes(front.stdout.bytes, numbered(5, 200_000));
    expect(Uint8Array.from(front.stderr.bytes)).toEqual(numbered(9, 10));
    expect(front.stdout.how).toBe('end');
    expect(front.stderr.how).toBe('end');
    expect(origin.received).toMatchObject({ stdout: 200_000, stderr: 10 });
  });

  test("a job's streams do not lose an end of stdin that comes before the process exists", () => {
    const { front, start, settle } = rig();
    front.stdin.end();
    settle();
    const { process, begin } = start();
    settle();
    begin();
    expect(process.stdin.how).toBe('end');
  });

  test("a job's streams give up stdin where the front did so before the process exists", () => {
    const { front, start, settle } = rig();
    front.stdin.abort();
    settle();
    const { process, begin } = start();
    begin();
    expect(process.stdin.how).toBe('abort');
  });

  test.each([
    ['was not started', ({ origin }: ReturnType<typeof rig>) => origin.dropAttempt()],
    [
      'was lost before it started',
      ({ link, origin }: ReturnType<typeof rig>) => {
        link.first.close();
        origin.dropAttempt();
      },
    ],
  ])(
    "a job's streams keep stdin whole for a second attempt where the first one %s",
    (_what, lose) => {
      const rigged = rig();
      const { front, start, settle, origin } = rigged;
      front.stdin.write(numbered(0, 1000));
      front.stdin.end();
      start();
      settle();
      lose(rigged);
      settle();
      const again = new JoinedMuxes();
      const streams = origin.open(again.first);
      const stdin = sinkAt(again.second, streams.stdin ?? 0, 0);
      stdin.stream.grant(STREAM_WINDOW_BYTES);
      origin.startStdin();
      for (let round = 0; round < 10; round++) {
        settle();
        again.deliverAll();
      }
      expect(Uint8Array.from(stdin.bytes)).toEqual(numbered(0, 1000));
      expect(stdin.how).toBe('end');
    },
  );

  test("a job's streams end the front’s stdin once the process reads no more", () => {
    const { start, settle, stdinAborted } = rig();
    const { process, begin } = start();
    begin();
    process.stdin.stream.abort();
    settle();
    expect(stdinAborted()).toBe(true);
  });

  test.runIf(thorough)("a job's streams hold the process back at the front's pace", () => {
    const { front, start, settle } = rig({ windowBytes: 1000 });
    const { process, begin } = start();
    begin();
    process.stdout.write(new Uint8Array(4 * STREAM_WINDOW_BYTES));
    settle();
    expect(front.stdout.bytes).toHaveLength(1000);
    // The windows of the three hops, no more.
    expect(process.stdout.queuedBytes).toBeGreaterThanOrEqual(STREAM_WINDOW_BYTES - 1000);
    for (let seen = 0; seen < 4 * STREAM_WINDOW_BYTES;) {
      const { length } = front.stdout.bytes;
      expect(length).toBeGreaterThan(seen);
      front.stdout.stream.consumed(length - seen);
      front.stdout.stream.grant(STREAM_WINDOW_BYTES);
      seen = length;
      settle();
    }
    expect(process.stdout.queuedBytes).toBe(0);
  });

  test("a job's streams let the result wait for the last byte, at the executor and at the origin", () => {
    const { front, origin, start, settle, link } = rig();
    const { process, begin, end, told } = start();
    begin();
    const closed: string[] = [];
    origin.whenOutputsClosed(() => closed.push(`${origin.received.stdout}`));
    process.stderr.end();
    end();
    expect(told).toEqual(['started']);
    expect(closed).toEqual([]);

    process.stdout.write(numbered(0, 10));
    process.stdout.end();
    settle();
    expect(told).toEqual(['started', 'ended']);
    expect(closed).toEqual(['10']);
    origin.whenOutputsClosed(() => closed.push('at once'));
    expect(closed).toEqual(['10', 'at once']);
    expect(front.stdout.bytes).toHaveLength(10);
    expect(link.violations).toEqual([]);
  });

  test("a job's streams end with the bytes that came, where the executor is gone in the middle", () => {
    const { front, origin, start, settle, link } = rig();
    const { process, begin, end, told } = start();
    begin();
    process.stdout.write(numbered(0, 10));
    settle();
    let closed = 0;
    origin.whenOutputsClosed(() => {
      closed += 1;
    });
    link.first.close();
    link.second.close();
    settle();
    expect(closed).toBe(1);
    expect(told).toContain('output aborted');
    end();
    expect(told.at(-1)).toBe('ended');
    origin.finish();
    settle();
    expect(front.stdout.bytes).toHaveLength(10);
    expect(front.stdout.how).toBe('end');
  });

  test("a job's streams count as closed where the front is gone, so that its job can end", () => {
    const { control, origin, start, settle } = rig();
    const { begin, told } = start();
    begin();
    let closed = 0;
    control.second.close();
    origin.whenOutputsClosed(() => {
      closed += 1;
    });
    settle();
    expect(closed).toBe(1);
    expect(told).toEqual(['started', 'output aborted', 'output aborted']);
  });

  test("a job's streams let a front give up one output alone", () => {
    const { front, origin, start, settle } = rig();
    const { process, begin } = start();
    begin();
    let closed = 0;
    origin.whenOutputsClosed(() => {
      closed += 1;
    });
    front.stdout.stream.abort();
    settle();
    process.stderr.write(numbered(0, 5));
    process.stderr.end();
    settle();
    expect(closed).toBe(1);
    expect(front.stderr.bytes).toHaveLength(5);
  });
});

test('streams that an origin names must be distinct and free', () => {
  const { second } = new JoinedMuxes();
  expect(streamsAreFree(second, { stdin: 1, stdout: 3, stderr: 5 })).toBe(true);
  expect(streamsAreFree(second, { stdin: null, stdout: 3, stderr: 3 })).toBe(false);
  second.openOutgoing(3, 0, {});
  expect(streamsAreFree(second, { stdin: null, stdout: 3, stderr: 5 })).toBe(false);
});
