import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { MeshError } from '../../../src/util/errors.ts';
import { clientNamed, RESULT_CHARS_MAX } from '../../../src/mcp/callers/clients.ts';
import { clusterBash, parallelExecute } from '../../../src/mcp/tools/run-tools.ts';
import { waitOf } from '../../../src/mcp/tools/run-arguments.ts';
import type { JobSpec, RunObject } from '../../../src/client/types.ts';
import type { JobIo } from '../../../src/client/job-session.ts';
import { ENDED, FakeDaemon, of, quiet, recordOf, RUNNING } from './fake-daemon.ts';

/** How many commands of a batch the server has under way at once. */
const UNDER_WAY_MAX = 64;

/**
 * A daemon whose jobs run until they are detached; durable ones are answered at once, unfinished.
 */
function slowDaemon(onStart: (spec: JobSpec, io: JobIo) => void = () => undefined): FakeDaemon {
  let jobs = 0;
  const daemon: FakeDaemon = new FakeDaemon(
    (spec, io) => {
      const job = `JOB${(jobs += 1)}`;
      onStart(spec, io);
      const unfinished: RunObject = { ...RUNNING, job_id: job };
      if (spec.durable) return Promise.resolve(unfinished);
      return new Promise((resolve) =>
        daemon.onDetach.push((one) => one === job && resolve(unfinished)),
      );
    },
    { wait: () => recordOf(), cancel: () => ({ cancelled: true, job: '' }) },
  );
  return daemon;
}

afterEach(() => void vi.useRealTimers());

describe('how long a call waits', () => {
  it('a call waits as long as it asks for, whatever the setting', () => {
    expect(waitOf({ wait_s: 3 }, { wait_s: 9 }, clientNamed('claude-code', {})).waitMs).toBe(3000);
  });

  it('a call that names no wait waits as long as the setting says', () => {
    expect(waitOf({}, { wait_s: 9 }, clientNamed('claude-code', {}))).toEqual({
      waitMs: 9000,
      usualS: 9,
    });
  });

  it('without a setting, a call of Claude Code waits 110 s', () => {
    expect(waitOf({}, { wait_s: 0 }, clientNamed('claude-code', {})).waitMs).toBe(110_000);
  });

  it('without a setting, a call of another client waits 45 s', () => {
    for (const other of ['claude-ai', 'Claude Desktop', 'inspector', ''])
      expect(waitOf({}, { wait_s: 0 }, clientNamed(other, {})).waitMs).toBe(45_000);
  });
});

describe('a call that waits no longer', () => {
  async function outlastWait() {
    const daemon = slowDaemon((_, io) => {
      void io.onStdout(Buffer.from('é half\n'));
      void io.onStderr(Buffer.from('warn\n'));
    });
    const result = await clusterBash(of(daemon)).run({ command: 'make', wait_s: 0.05 }, quiet());
    return { daemon, result };
  }

  it('a call that waits no longer returns the id and the output so far', async () => {
    const { result } = await outlastWait();
    expect(result).toMatchObject({
      isError: false,
      job: 'JOB1',
      document: {
        state: 'running',
        return_code: null,
        success: null,
        reason: null,
        job_id: 'JOB1',
        stdout: 'é half\n',
        stderr: 'warn\n',
        stdout_bytes: 8,
        stderr_bytes: 5,
      },
    });
  });

  it('a call that waits no longer says how to go on', async () => {
    const { result } = await outlastWait();
    expect(result.document['next']).toContain(
      'do not start it again. Call job_output with job_id "JOB1", until "end", tail 60 and wait_s 45',
    );
  });

  it('a call that waits no longer detaches its job', async () => {
    const { daemon } = await outlastWait();
    expect({ detached: daemon.detached, cancelled: daemon.cancelled }).toEqual({
      detached: 1,
      cancelled: 0,
    });
    expect(daemon.specs[0]?.durable).toBe(false);
  });

  it('a call that waits no longer keeps the end where a job ends at that very moment', async () => {
    const daemon = new FakeDaemon(
      () => new Promise((resolve) => daemon.onDetach.push(() => resolve(ENDED))),
    );
    const { document } = await clusterBash(of(daemon)).run(
      { command: 'make', wait_s: 0.05 },
      quiet(),
    );
    expect(document).toMatchObject({ state: 'finished', return_code: 0 });
    expect(document['next']).toBeUndefined();
  });

  it('a call that waits no longer ends a job whose call was cancelled while it was handed out', async () => {
    const controller = new AbortController();
    const daemon = slowDaemon();
    daemon.onDetach.push(() => controller.abort());
    await clusterBash(of(daemon)).run({ command: 'make', wait_s: 0.05 }, quiet(controller.signal));
    expect(daemon.calls).toContainEqual({ method: 'cancel', params: { job: 'JOB1' } });
  });

  async function outlastWaitWithLongOutput() {
    const daemon = slowDaemon((_, io) => void io.onStdout(Buffer.alloc(60_000, 'x')));
    const { document } = await clusterBash(of(daemon)).run(
      { command: 'make', wait_s: 0.05 },
      quiet(),
    );
    const notice = (document['notices'] as string[])[0] ?? '';
    return { document, notice };
  }

  it('a call that waits no longer says of a long output from which offset job_output reads on', async () => {
    const { document, notice } = await outlastWaitWithLongOutput();
    const shownFirst = /^x+/.exec(String(document['stdout']))?.[0].length ?? 0;
    expect(notice).toContain(
      `job_output with job_id "JOB1", stream "stdout" and offset ${shownFirst} reads on`,
    );
  });

  it('a call that waits no longer names no file that holds only the output so far', async () => {
    const { notice } = await outlastWaitWithLongOutput();
    expect(notice).not.toContain('on this machine');
  });
});

describe('background', () => {
  it('a call with `background` returns the id of its job', async () => {
    const daemon = slowDaemon();
    const result = await clusterBash(of(daemon)).run(
      { command: 'make', background: true },
      quiet(),
    );
    expect(result).toMatchObject({
      isError: false,
      job: 'JOB1',
      document: { state: 'running', job_id: 'JOB1' },
    });
    expect(result.document['next']).toContain('job_output with job_id "JOB1"');
  });

  it('a call with `background` submits a durable job', async () => {
    const daemon = slowDaemon();
    await clusterBash(of(daemon)).run({ command: 'make', background: true }, quiet());
    expect(daemon.specs[0]?.durable).toBe(true);
  });

  it('a call with a `wait_s` of 0 submits a durable job, as one with `background` does', async () => {
    const daemon = slowDaemon();
    await clusterBash(of(daemon)).run({ command: 'make', wait_s: 0 }, quiet());
    expect(daemon.specs[0]?.durable).toBe(true);
  });

  it('a call with `background` says at once that no node can take it', async () => {
    const error = { code: 'no_capable_node', message: 'none has docker' };
    const daemon = new FakeDaemon(() =>
      Promise.resolve({ ...ENDED, success: false, reason: 'refused', error }),
    );
    expect(
      await clusterBash(of(daemon)).run({ command: 'x', background: true }, quiet()),
    ).toMatchObject({
      isError: true,
      document: { state: 'finished', reason: 'refused', error },
    });
  });
});

describe('a batch', () => {
  it('a batch that is cancelled while it is handed out leaves nothing behind', async () => {
    const controller = new AbortController();
    let started = 0;
    const daemon = slowDaemon(() => {
      started += 1;
      if (started === 100) controller.abort();
    });
    const commands = Array.from({ length: 300 }, (_, at) => `make ${at}`);
    await parallelExecute(of(daemon)).run({ commands, background: true }, quiet(controller.signal));
    const ended = daemon.calls
      .filter(({ method }) => method === 'cancel')
      .map(({ params }) => params);
    expect(ended).toHaveLength(daemon.specs.length);
    expect(daemon.specs.length).toBeLessThan(300);
  });

  it('a batch goes on whole in the background where its client gives it up for time', async () => {
    const controller = new AbortController();
    const daemon = slowDaemon();
    const commands = Array.from({ length: 100 }, (_, at) => `make ${at}`);
    const call = parallelExecute(of(daemon)).run(
      { commands, wait_s: 110 },
      quiet(controller.signal),
    );
    await expect.poll(() => daemon.specs.length).toBe(UNDER_WAY_MAX);
    controller.abort('SdkError: Request timed out');
    await expect.poll(() => daemon.detached).toBe(UNDER_WAY_MAX);
    for (let job = 1; job <= UNDER_WAY_MAX; job++)
      for (const detached of daemon.onDetach) detached(`JOB${job}`);
    await call;
    expect(daemon.specs).toHaveLength(100);
    expect(daemon.cancelled + daemon.calls.filter(({ method }) => method === 'cancel').length).toBe(
      0,
    );
  });

  it('a halted batch reports a blank command that it has not reached as bad, and not as cancelled', async () => {
    const daemon = new FakeDaemon(() =>
      Promise.resolve({ ...ENDED, return_code: 1, success: false }),
    );
    const commands = [...Array.from({ length: 100 }, () => 'false'), ' ', 'true'];
    const { document } = await parallelExecute(of(daemon)).run(
      { commands, halt: 'now,fail=1' },
      quiet(),
    );
    const results = document['results'] as { error?: { code: string } }[];
    expect(results.slice(100).map(({ error }) => error?.code)).toEqual([
      'bad_command',
      'cancelled',
    ]);
  });

  it('a batch hands out what is not done, each command with its own id', async () => {
    let started = 0;
    const slow = slowDaemon();
    const daemon: FakeDaemon = new FakeDaemon((spec, io) => {
      started += 1;
      return started <= 10 ? Promise.resolve(ENDED) : slow.submit(spec, io).result;
    });
    daemon.onDetach.push(() =>
      slow.onDetach.forEach((detached) =>
        Array.from({ length: 300 }, (_, at) => detached(`JOB${at}`)),
      ),
    );
    const commands = Array.from({ length: 200 }, (_, at) => `sleep ${at}`);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    const call = parallelExecute(of(daemon)).run({ commands, wait_s: 2 }, quiet());
    await expect.poll(() => daemon.specs.length).toBe(10 + UNDER_WAY_MAX);
    await vi.advanceTimersByTimeAsync(2000);
    vi.useRealTimers();
    const { document, isError } = await call;
    expect(isError).toBe(false);
    expect(document).toMatchObject({ succeeded: 10, failed: 0, unfinished: 190 });
    expect(document['next']).toContain('do not start them again');
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    const results = document['results'] as Record<string, unknown>[];
    expect(results.map(({ command }) => command)).toEqual(commands);
    for (const entry of results.slice(10))
      expect(entry).toMatchObject({ state: 'running', return_code: null });
    expect(new Set(results.slice(10).map(({ job_id }) => job_id)).size).toBe(190);
    // What was under way is detached; what had not begun is durable from its start.
    expect(daemon.specs.filter(({ durable }) => durable)).toHaveLength(200 - 10 - UNDER_WAY_MAX);
    expect(daemon.detached).toBe(UNDER_WAY_MAX);
  });

  it('a batch in the background waits for none', async () => {
    const daemon = slowDaemon();
    const { document } = await parallelExecute(of(daemon)).run(
      { commands: ['a', 'b'], background: true },
      quiet(),
    );
    expect(document).toMatchObject({ succeeded: 0, failed: 0, unfinished: 2 });
    expect(daemon.specs.every(({ durable }) => durable)).toBe(true);
  });

  async function runWithEstimates() {
    const daemon = new FakeDaemon();
    const seconds = [1, null, 9, 4];
    const ask = daemon.call;
    daemon.call = ((method: string, params: never) =>
      method === 'estimate'
        ? Promise.resolve({ seconds })
        : ask(method as 'status', params)) as typeof ask;
    const commands = ['one', 'unknown', 'nine', 'four'];
    const { document } = await parallelExecute(of(daemon)).run({ commands }, quiet());
    return { daemon, commands, document };
  }

  it('a batch starts those first that took longest', async () => {
    const { daemon } = await runWithEstimates();
    const started = daemon.specs.map(({ command }) =>
      command.kind === 'line' ? command.line : '',
    );
    expect(started).toEqual(['nine', 'unknown', 'four', 'one']);
  });

  it('a batch answers in the order given, in whatever order it starts', async () => {
    const { commands, document } = await runWithEstimates();
    expect((document['results'] as { command: string }[]).map(({ command }) => command)).toEqual(
      commands,
    );
  });

  /** Its jobs `exit 1` fail at once. The others run until they are cancelled, or ended by `ends`. */
  function haltingDaemon() {
    const ends: ((run: RunObject) => void)[] = [];
    const daemon = new FakeDaemon(({ command }) => {
      const fails = command.kind === 'line' && command.line === 'exit 1';
      if (fails) return nextTurn({ ...ENDED, return_code: 1, success: false });
      return new Promise((resolve) => ends.push(resolve));
    });

    const submit = daemon.submit.bind(daemon);
    daemon.submit = (spec, io) => {
      const handle = submit(spec, io);
      queueMicrotask(() =>
        io.onEvent?.({ kind: 'state', state: 'running', node: 'desk', detail: '' }),
      );
      const end = ends.at(-1);
      const cancel = (): void => {
        handle.cancel();
        end?.({ ...ENDED, reason: 'cancelled', success: false, return_code: 130 });
      };
      return { ...handle, cancel };
    };
    return { daemon, ends };
  }

  /** Runs 204 commands, of which the second, third and fourth fail. */
  async function runUntilHalt(halt: 'now,fail=1' | 'soon,fail=3') {
    const { daemon, ends } = haltingDaemon();
    const late = Array.from({ length: 200 }, (_, at) => `late ${at}`);
    const commands = ['sleep 1', 'exit 1', 'exit 1', 'exit 1', ...late];
    const call = parallelExecute(of(daemon)).run({ commands, halt }, quiet());

    if (halt === 'soon,fail=3') {
      await expect.poll(() => ends.length).toBeGreaterThan(0);
      for (let failures = 0; failures < 3; failures++) await nextTurn();
      for (const end of ends) end(ENDED);
    }

    const { document } = await call;
    return { daemon, document, longCommandsStarted: ends.length };
  }

  it.each(['now,fail=1', 'soon,fail=3'] as const)(
    'a batch that is halted by %s starts no more commands',
    async (halt) => {
      const { daemon, document } = await runUntilHalt(halt);
      expect(daemon.specs.length).toBeLessThanOrEqual(UNDER_WAY_MAX + 3);
      const last = (document['results'] as Record<string, unknown>[]).at(-1);
      expect(last).toMatchObject({
        return_code: null,
        reason: 'cancelled',
        error: { code: 'cancelled' },
      });
      expect(JSON.stringify(last)).toContain('not started');
    },
  );

  it('a batch that is halted now cancels the commands that run', async () => {
    const { daemon, document } = await runUntilHalt('now,fail=1');
    expect(daemon.cancelled).toBeGreaterThan(0);
    expect(document['succeeded']).toBe(0);
  });

  it('a batch that is halted soon lets the commands that run finish', async () => {
    const { daemon, document, longCommandsStarted } = await runUntilHalt('soon,fail=3');
    expect(daemon.cancelled).toBe(0);
    expect(document['succeeded']).toBe(longCommandsStarted);
  });

  it('a batch whose daemon is lost is an error', async () => {
    const daemon = new FakeDaemon(() => Promise.reject(new MeshError('lost', 'gone')));
    expect(await parallelExecute(of(daemon)).run({ commands: ['a'] }, quiet())).toMatchObject({
      isError: true,
    });
  });
});
