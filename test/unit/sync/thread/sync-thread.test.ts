import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  CALLS_OPEN_MAX,
  STOP_MS_MAX,
  SyncThread,
} from '../../../../src/sync/thread/sync-thread.ts';
import { detachable } from '../../../../src/sync/thread/thread-messages.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import type { NodeId } from '../../../../src/util/ids.ts';
import type { RoundRequest } from '../../../../src/sync/thread/origin-interface.ts';
import { thorough } from '../../../fixtures/soak.ts';

/** A thread that answers as `code` says; `reply(value)` and `message` are there. */
const threadOf = (code: string): URL =>
  new URL(
    `data:text/javascript,${encodeURIComponent(`
      import { parentPort, threadId } from 'node:worker_threads';
      parentPort.on('message', (message) => {
        if (message.t === 'stop') process.exit(0);
        const reply = (value) => parentPort.postMessage({ t: 'done', id: message.id, value });
        ${code}
      });`)}`,
  );

const started: SyncThread[] = [];
function threadWith(code: string, idleMs?: number): SyncThread {
  const thread = new SyncThread({
    workerUrl: threadOf(code),
    folder: '/nowhere',
    home: '/nowhere',
    env: {},
    user: null,
    quotaBytes: 1,
    heapMb: 32,
    log: silentLogger,
    ...(idleMs === undefined ? {} : { idleMs }),
  });
  started.push(thread);
  return thread;
}

const IDLE_MS = 1000;
const ORIGIN = 'a'.repeat(52) as NodeId;
/** The threads of these tests do not read it. */
const ROUND = {} as RoundRequest;

describe('the sync thread', () => {
  afterEach(async () => {
    vi.useRealTimers();
    await Promise.all(started.splice(0).map(async (thread) => thread.stop()));
  });

  it('the sync thread gets a copy of bytes that share their memory with others', async () => {
    const thread = threadWith(`reply({ ok: true, value: message.args })`);
    const big = new Uint8Array(1000).map((_, index) => index);
    const slice = big.subarray(10, 20);
    const answer: unknown = await thread.files.serve(ORIGIN, slice);
    expect(answer).toEqual({ ok: true, value: [ORIGIN, slice] });
    expect(slice.length).toBe(10);
  });

  it('the sync thread hands a call over without a copy if it has its memory to itself', async () => {
    const thread = threadWith(`reply(message.args[1])`);
    const call = new Uint8Array(10).fill(7);
    expect(await thread.files.serve(ORIGIN, call)).toEqual(new Uint8Array(10).fill(7));
    expect(call.buffer.byteLength).toBe(0);
  });

  /** A thread that calls back the function of a round, and answers with the message that it gets. */
  const threadThatCallsBack = (): SyncThread =>
    threadWith(`
      if (message.t === 'call') parentPort.postMessage({ t: 'call', id: message.id, op: message.id, args: [Uint8Array.of(1), null], callback: -1 });
      else parentPort.postMessage({ t: 'done', id: message.id, value: message });`);

  it('the sync thread is told the result of a function that it calls back', async () => {
    const { files } = threadThatCallsBack();
    const told = await files.round(ROUND, async (call) => Uint8Array.of(...call, 2));
    expect(told).toMatchObject({ t: 'done', value: Uint8Array.of(1, 2) });
  });

  it('the sync thread is told the error of a function that it calls back', async () => {
    const { files } = threadThatCallsBack();
    const told = await files.round(ROUND, () => Promise.reject(new Error('the link is down')));
    expect(told).toMatchObject({ t: 'failed', message: 'the link is down' });
  });

  it('a call that fails in the sync thread is rejected with its code and its text', async () => {
    const thread = threadWith(
      `parentPort.postMessage({ t: 'failed', id: message.id, code: 'io', message: 'disk trouble' })`,
    );
    await expect(thread.files.list()).rejects.toMatchObject({
      name: 'MeshError',
      code: 'io',
      message: 'disk trouble',
    });
  });

  it.runIf(thorough).each([
    ['exits', 'process.exit(7)', 'code 7'],
    ['throws', `throw new Error('a fault')`, 'a fault'],
    ['eats memory', `const all = []; for (;;) all.push(new Array(1e6).fill(message));`, 'memory'],
  ])('a sync thread that %s fails only the calls that are open', async (_, fault, text) => {
    const thread = threadWith(
      `if (message.op === 'close') { ${fault} } else if (message.op === 'readNote') reply('x')`,
    );
    const open = thread.files.list();
    const closing = thread.files.close('here');
    await expect(closing).rejects.toMatchObject({
      code: 'internal',
      message: expect.stringContaining(text),
    });
    await expect(open).rejects.toMatchObject({ code: 'internal' });
    expect(await thread.files.readNote('here')).toBe('x');
  });

  /**
   * A thread that gives these answers to `unloadUnused`, never answers `close`, and gives its id to
   * other calls.
   */
  const threadWithProjects = (answers: readonly (number | null)[]): SyncThread =>
    threadWith(
      `globalThis.answers ??= ${JSON.stringify(answers)};
      if (message.op === 'unloadUnused') reply(globalThis.answers.shift() ?? null);
      else if (message.op !== 'close') reply(threadId);`,
      IDLE_MS,
    );

  /**
   * Lets time pass until the thread is asked, and waits for the timer that its answer sets: for the
   * next question, or for its end. That timer is known by its delay, since other tests of this
   * process may still set some.
   */
  async function idleFor(ms: number, nextDelayMs: number): Promise<void> {
    // A spy would not do: `restoreAllMocks` of a later file in this process would bring the fake
    // timers back.
    const setFakeTimeout = globalThis.setTimeout;
    await new Promise<void>((resolve) => {
      const setAndTell = (onOver: () => void, delayMs: number, ...values: []) => {
        if (delayMs === nextDelayMs) {
          globalThis.setTimeout = setFakeTimeout;
          resolve();
        }
        return setFakeTimeout(onOver, delayMs, ...values);
      };
      globalThis.setTimeout = setAndTell as typeof setTimeout;
      vi.advanceTimersByTime(ms);
    });
  }

  it('the sync thread ends until the next call when it is idle and no project is in use', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const thread = threadWithProjects([]);
    const first = await thread.files.list();
    await idleFor(IDLE_MS, STOP_MS_MAX);
    expect(await thread.files.list()).not.toBe(first);
  });

  it('the sync thread does not end while a call is open', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const thread = threadWithProjects([]);
    const open = expect(thread.files.close('here')).rejects.toMatchObject({ code: 'internal' });
    const first = await thread.files.list();
    vi.advanceTimersByTime(2 * IDLE_MS);
    expect(await thread.files.list()).toBe(first);
    vi.useRealTimers();
    await thread.stop();
    await open;
  });

  it('the sync thread stays for as long as a project is in use', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const inUseMs = 123 * IDLE_MS;
    const thread = threadWithProjects([inUseMs, inUseMs, null]);
    const first = await thread.files.list();
    await idleFor(IDLE_MS, inUseMs);
    vi.advanceTimersByTime(inUseMs - 1);
    expect(await thread.files.list()).toBe(first);
    await idleFor(IDLE_MS, inUseMs);
    await idleFor(inUseMs, STOP_MS_MAX);
    expect(await thread.files.list()).not.toBe(first);
  });

  it('the sync thread bounds the calls that are open', async () => {
    const thread = threadWith('');
    const open = Array.from({ length: CALLS_OPEN_MAX }, async () =>
      thread.files.close('here').catch(() => 'rejected'),
    );
    await expect(thread.files.close('one more')).rejects.toMatchObject({ code: 'limit' });
    await thread.stop();
    expect(new Set(await Promise.all(open))).toEqual(new Set(['rejected']));
  });

  it('the sync thread rejects open calls and later ones once it is stopped', async () => {
    const thread = threadWith('');
    const open = expect(thread.files.list()).rejects.toMatchObject({ code: 'internal' });
    await thread.stop();
    await open;
    await expect(thread.files.list()).rejects.toMatchObject({ code: 'internal' });
    await thread.stop();
  });
});

describe('detachable', () => {
  it('`detachable` hands over a whole buffer as it is', () => {
    const whole = new Uint8Array([1, 2, 3]);
    const transfer: ArrayBuffer[] = [];
    const value = detachable({ ok: true, value: { whole } }, transfer);
    expect(value).toEqual({ ok: true, value: { whole } });
    expect(transfer).toHaveLength(1);
    expect(transfer[0]).toBe(whole.buffer);
  });

  it('`detachable` copies a slice, even of a buffer that is handed over', () => {
    const whole = new Uint8Array([1, 2, 3]);
    const transfer: ArrayBuffer[] = [];
    const value = detachable({ ok: true, value: { whole, slice: whole.subarray(1) } }, transfer);
    expect(value).toEqual({ ok: true, value: { whole, slice: new Uint8Array([2, 3]) } });
    expect(transfer).toHaveLength(2);
    expect(transfer[1]).not.toBe(whole.buffer);
  });
});
