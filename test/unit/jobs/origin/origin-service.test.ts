import { mkdirSync, realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { MeshError } from '../../../../src/util/errors.ts';
import type { JobId } from '../../../../src/util/ids.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { numbered } from '../../protocol/streams/joined-muxes.ts';
import { LOAD } from '../rules/scheduling/nodes.ts';
import { OriginRig, peek, specOf } from './origin-rig.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const CANCELLED = { kind: 'cancelled', code: null, signal: 'SIGTERM' } as const;
const ignore = (): void => undefined;
const bytesOf = (numbers: readonly number[]): Uint8Array => Uint8Array.from(numbers);

function submitTo(rig: OriginRig, spec = specOf()) {
  const front = rig.front(spec.stdin);
  const events: string[] = [];
  const { job, result } = rig.service.submit(spec, front.streams, (event) =>
    events.push(event.kind),
  );
  return { front, job, result, events };
}

/** The daemon dies: its links and clients are gone, what it wrote is there. */
function successor(file: MemoryJournalFile, rig: OriginRig, options = {}): OriginRig {
  file.crash();
  rig.link = null;
  return new OriginRig(file, { linked: false, ...options });
}

/** The next daemon, once it has a link to `beta` and has read its journal. */
function linkedSuccessor(file: MemoryJournalFile, rig: OriginRig, options = {}): OriginRig {
  const next = successor(file, rig, options);
  next.heal();
  next.service.restore();
  return next;
}

/** A daemon whose job runs on `beta` in the background. */
async function withDurableJob() {
  const file = new MemoryJournalFile();
  const rig = new OriginRig(file);
  const { job } = submitTo(rig, specOf({ durable: true }));
  await rig.run(job);
  return { file, rig, job };
}

/** The executor says that it knows nothing of the job. */
function denyKnowing(rig: OriginRig, job: JobId): void {
  rig.receive({ t: 'job.gone', job, attempt: 1, instance: 'j', kind: 'unknown', message: 'who?' });
}

describe('a foreground job', () => {
  /** A job that has written 1000 bytes on `beta`, and has ended with the exit code 3. */
  async function afterItsEnd() {
    const rig = new OriginRig(new MemoryJournalFile());
    const { front, job, result } = submitTo(rig);
    const { stdout, stderr } = await rig.run(job);
    stdout?.write(numbered(0, 1000));
    stdout?.end();
    stderr?.end();
    const recordWhileRunning = rig.service.record(job);
    rig.end(job, { stdout_bytes: 1000 });
    await rig.settle();
    return { rig, front, job, recordWhileRunning, result: await result };
  }

  test('the record of a foreground job names its node while it runs', async () => {
    const { recordWhileRunning } = await afterItsEnd();
    expect(recordWhileRunning).toMatchObject({ state: 'running', executed_on: 'beta', attempt: 1 });
  });

  test('a foreground job gives its client all its output and its result', async () => {
    const { front, result } = await afterItsEnd();
    expect(result).toMatchObject({
      state: 'finished',
      return_code: 3,
      stdout_bytes: 1000,
      truncated: false,
    });
    expect(bytesOf(front.stdout)).toEqual(numbered(0, 1000));
    expect(front.ends).toEqual(['stdout', 'stderr']);
  });

  test('a foreground job is kept after its end', async () => {
    const { rig, job } = await afterItsEnd();
    expect(rig.finished).toEqual([job]);
    expect(rig.service.record(job)).toMatchObject({
      state: 'finished',
      return_code: 3,
      background: false,
    });
  });

  test('a foreground job that has ended cannot be cancelled', async () => {
    const { rig, job } = await afterItsEnd();
    expect(rig.service.cancel(job)).toBe(false);
    expect(rig.faults).toEqual([]);
  });

  test('the end of a foreground job is acknowledged each time that its executor tells it', async () => {
    const { rig, job } = await afterItsEnd();
    expect(rig.count('job.ack')).toBe(1);
    rig.end(job, { stdout_bytes: 1000 });
    expect(rig.count('job.ack')).toBe(2);
    expect(rig.faults).toEqual([]);
  });

  test('a foreground job is acknowledged again over the next link: the acknowledgement may be lost with this one', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const { job, result } = submitTo(rig);
    const { stdout, stderr } = await rig.run(job);
    stdout?.end();
    stderr?.end();
    rig.end(job);
    await rig.settle();
    await result;
    expect(rig.count('job.ack')).toBe(1);
    for (const count of [2, 3]) {
      rig.cut();
      rig.heal();
      expect(rig.count('job.ack')).toBe(count);
      expect(rig.last('job.ack')).toMatchObject({ job, attempt: 1 });
    }
  });

  test.runIf(thorough)('a foreground job goes on over a new link, byte for byte', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const { front, job, result } = submitTo(rig, specOf({ stdin: true }));
    front.stdin?.write(numbered(0, 100_000));
    const first = await rig.run(job);
    const taken = rig.stdinAt(rig.last('job.start').streams?.stdin);
    first.stdout?.write(numbered(0, 5000));
    await rig.settle();
    expect(taken.bytes).toHaveLength(100_000);
    rig.cut();
    expect(rig.service.record(job)?.detail).toContain('unreachable');
    front.stdin?.write(numbered(100_000, 50_000));
    front.stdin?.end();
    await rig.settle();
    expect(await peek(result)).toBeNull();
    rig.heal();
    await rig.settle();
    const attach = rig.last('job.attach');
    expect(attach).toMatchObject({
      attempt: 1,
      instance: 'i',
      stdout_offset: 5000,
      stderr_offset: 0,
    });
    const second = rig.outputs(attach);
    const rest = rig.stdinAt(attach.streams?.stdin);
    // Some of what was sent did not get through.
    rig.attached(job, { stdinOffset: 60_000 });
    second.stdout?.write(numbered(5000, 5000));
    second.stdout?.end();
    second.stderr?.end();
    await rig.settle();
    expect(bytesOf(rest.bytes)).toEqual(numbered(60_000, 90_000));
    expect(rest.ended).toBe(true);
    rig.end(job, { stdout_bytes: 10_000 });
    await rig.settle();
    expect(await result).toMatchObject({
      return_code: 3,
      attempts: 1,
      truncated: false,
      notices: [],
    });
    expect(bytesOf(front.stdout)).toEqual(numbered(0, 10_000));
    expect(rig.faults).toEqual([]);
  });

  test('a foreground job is not over while its last bytes are lost with the link', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const { front, job, result } = submitTo(rig);
    const { stdout } = await rig.run(job);
    stdout?.write(numbered(0, 10));
    await rig.settle();
    rig.end(job, { stdout_bytes: 20 });
    rig.cut();
    await rig.settle();
    expect(await peek(result)).toBeNull();
    rig.heal();
    await rig.settle();
    const { stdout: again, stderr } = rig.outputs(rig.last('job.attach'));
    rig.attached(job, { running: false });
    again?.write(numbered(10, 10));
    again?.end();
    stderr?.end();
    rig.end(job, { stdout_bytes: 20 });
    await rig.settle();
    expect(await result).toMatchObject({ return_code: 3, notices: [] });
    expect(bytesOf(front.stdout)).toEqual(numbered(0, 20));
  });

  test('a foreground job goes on over each new link although its command reads no more', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const { front, job } = submitTo(rig, specOf({ stdin: true }));
    await rig.run(job);
    rig.stdinAt(rig.last('job.start').streams?.stdin);
    front.stdin?.write(numbered(0, 10));
    for (let times = 0; times < 3; times++) {
      await rig.settle();
      rig.cut();
      rig.heal();
      await rig.settle();
      const id = rig.last('job.attach').streams?.stdin ?? 0;
      rig.link?.second
        .openIncoming(id, 0, { onData: ignore, onEnd: ignore, onAbort: ignore })
        .abort();
      // Which is what an executor says then.
      rig.attached(job, { stdinOffset: 0 });
    }
    expect(rig.count('job.cancel')).toBe(0);
  });

  test('a foreground job is lost where its executor asks for stdin from an offset that the origin does not have', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const { front, job, result } = submitTo(rig, specOf({ stdin: true }));
    await rig.run(job);
    front.stdin?.write(numbered(0, 10));
    await rig.settle();
    rig.cut();
    rig.heal();
    await rig.settle();
    // Only ten bytes were sent.
    rig.attached(job, { stdinOffset: 11 });
    expect(rig.count('job.cancel')).toBe(1);
    rig.outputs(rig.last('job.attach')).stdout?.end();
    rig.end(job, {}, CANCELLED);
    rig.cut();
    rig.heal();
    await rig.settle();
    rig.attached(job, { running: false });
    const { stdout, stderr } = rig.outputs(rig.last('job.attach'));
    stdout?.end();
    stderr?.end();
    rig.end(job, {}, CANCELLED);
    await rig.settle();
    expect(await result).toMatchObject({
      reason: 'lost',
      error: { message: expect.stringContaining('stdin') },
    });
  });

  test('a foreground job runs although the journal cannot be written', async () => {
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file);
    file.full = true;
    const { job, result } = submitTo(rig);
    const { stdout, stderr } = await rig.run(job);
    stdout?.end();
    stderr?.end();
    expect(rig.service.notices.join()).toContain('not written to this node');
    file.full = false;
    rig.end(job);
    await rig.settle();
    expect(await result).toMatchObject({ return_code: 3 });
    expect(rig.warnings).toHaveLength(1);
    expect(rig.service.notices).toEqual([]);
    expect(successor(file, rig).service.record(job)).toMatchObject({ return_code: 3 });
  });
});

describe('a durable job', () => {
  test('a durable job is answered once it is on the disk and a node takes it', async () => {
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file);
    const { front, job, result } = submitTo(rig, specOf({ durable: true }));
    await rig.settle();
    expect(await peek(result)).toBeNull();
    await rig.run(job);
    expect(await result).toMatchObject({
      state: 'preparing',
      return_code: null,
      success: null,
      reason: null,
      job_id: job,
    });
    expect((await result).next).toContain(job);
    expect(front.ends).toEqual(['stdout', 'stderr']);
    expect(rig.last('job.start')).toMatchObject({ streams: null, spec: { durable: true } });
    expect(file.unsyncedBytes).toBe(0);
  });

  test('a durable job goes on to its end without its client', async () => {
    const { rig, job } = await withDurableJob();
    const waiting = rig.service.wait(job, 60_000);
    rig.end(job, { stdout_bytes: 7 });
    expect(await waiting).toMatchObject({
      state: 'finished',
      stdout_bytes: 7,
      truncated: false,
      background: true,
    });
    await rig.settle();
    expect(rig.count('job.ack')).toBe(1);
  });

  test('a durable job that no node can take is refused in the answer', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const { result } = submitTo(
      rig,
      specOf({ durable: true, target: { kind: 'node', node: 'nobody' } }),
    );
    await rig.settle();
    expect(await result).toMatchObject({
      state: 'finished',
      reason: 'refused',
      error: { code: 'unknown_node' },
    });
  });

  test('a durable job that the node which was asked refuses for good is refused in the answer', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const { job, result } = submitTo(rig, specOf({ durable: true }));
    await rig.settle();
    const reasons = [{ code: 'cwd_missing' as const, text: 'has no /work' }];
    rig.receive({ t: 'job.refused', job, attempt: 1, full: false, reasons, load: LOAD });
    expect(await result).toMatchObject({
      state: 'finished',
      reason: 'refused',
      error: { code: 'cwd_missing', message: expect.stringContaining('has no /work') },
    });
  });

  test('a durable job is answered with its id where it has to wait for a slot', async () => {
    const rig = new OriginRig(new MemoryJournalFile());
    const full = submitTo(rig, specOf({ durable: true }));
    await rig.settle();
    rig.receive({
      t: 'job.refused',
      job: full.job,
      attempt: 1,
      full: true,
      reasons: [],
      load: LOAD,
    });
    expect(await full.result).toMatchObject({ state: 'queued', reason: null, job_id: full.job });
  });

  test('a durable job is answered with its id where the node that was asked stays silent', async () => {
    const silent = submitTo(new OriginRig(new MemoryJournalFile()), specOf({ durable: true }));
    expect(await silent.result).toMatchObject({
      state: 'queued',
      reason: null,
      job_id: silent.job,
    });
  });

  test('a durable job is not taken where the disk is full', async () => {
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file);
    file.full = true;
    const { result } = submitTo(rig, specOf({ durable: true }));
    await rig.settle();
    expect(await result).toMatchObject({ reason: 'refused', error: { code: 'io' } });
    expect(rig.sent).toEqual([]);
  });

  test('a durable job that asks for stdin is refused', () => {
    const rig = new OriginRig(new MemoryJournalFile());
    expect(() => submitTo(rig, specOf({ durable: true, stdin: true }))).toThrow(/stdin/);
  });

  test('a durable job is asked after by the next daemon', async () => {
    const { file, rig, job } = await withDurableJob();
    const next = successor(file, rig);
    next.service.restore();
    await next.settle();
    expect(next.service.record(job)).toMatchObject({
      state: 'running',
      executed_on: 'beta',
      attempt: 1,
    });
    next.heal();
    await next.settle();
    expect(next.last('job.attach')).toMatchObject({
      job,
      attempt: 1,
      streams: null,
      instance: 'i',
    });
  });

  test('a durable job whose outcome was called unknown gets its result late, also after another restart', async () => {
    const { file, rig, job } = await withDurableJob();
    const next = successor(file, rig);
    next.service.restore();
    await next.settle();
    next.heal();
    await next.settle();
    denyKnowing(next, job);
    expect(next.service.record(job)).toMatchObject({
      state: 'finished',
      reason: 'unknown',
      late: false,
    });
    const third = successor(file, next);
    third.service.restore();
    third.heal();
    await third.settle();
    expect(third.last('job.attach')).toMatchObject({ job, attempt: 1, streams: null });
    third.attached(job, { running: false });
    third.end(job, { stdout_bytes: 9 });
    expect(third.service.record(job)).toMatchObject({
      reason: 'exited',
      return_code: 3,
      late: true,
      error: null,
    });
    await third.settle();
    expect(third.count('job.ack')).toBe(1);
    expect(third.store.unresolved).toEqual([]);
  });

  test('a durable job is told as running again once its node is back, after its outcome had been called unknown', async () => {
    const { file, rig, job } = await withDurableJob();
    const next = successor(file, rig);
    next.service.restore();
    await next.settle();
    next.heal();
    await next.settle();
    denyKnowing(next, job);
    expect(await next.service.wait(job, 60_000)).toMatchObject({
      state: 'finished',
      reason: 'unknown',
    });
    next.cut();
    next.heal();
    next.attached(job);
    const running = {
      state: 'running',
      reason: null,
      error: null,
      finished_ms: null,
      executed_on: 'beta',
    };
    expect(next.service.record(job)).toMatchObject(running);
    expect(next.service.records()).toMatchObject([running]);
    expect(next.service.openJobs).toEqual([job]);
    const ended = next.service.wait(job, 60_000);
    next.end(job);
    expect(await ended).toMatchObject({
      state: 'finished',
      reason: 'exited',
      return_code: 3,
      late: true,
    });
    expect(next.service.openJobs).toEqual([]);
  });

  test('a durable job is cancelled after it was called unknown and taken up again, also if the daemon is restarted meanwhile', async () => {
    const { file, rig, job } = await withDurableJob();
    const next = successor(file, rig);
    next.service.restore();
    next.heal();
    await next.settle();
    denyKnowing(next, job);
    expect(next.service.cancel(job)).toBe(false);
    next.cut();
    next.heal();
    next.attached(job);
    expect(next.service.cancel(job)).toBe(true);
    expect(next.count('job.cancel')).toBe(1);
    const third = successor(file, next);
    third.service.restore();
    third.heal();
    await third.settle();
    expect(third.last('job.cancel')).toMatchObject({ job, attempt: 1 });
    third.end(job, {}, CANCELLED);
    expect(third.service.record(job)).toMatchObject({
      state: 'finished',
      reason: 'cancelled',
      late: true,
    });
  });

  test('a durable job that waited is placed by the next daemon', async () => {
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file, { linked: false });
    rig.heal();
    const { job } = submitTo(rig, specOf({ durable: true }));
    await rig.settle();
    const next = linkedSuccessor(file, rig);
    await next.run(job);
    next.end(job);
    expect(next.service.record(job)).toMatchObject({ state: 'finished', return_code: 3 });
  });
});

describe('a job that is cancelled while its project is looked through', () => {
  test.each([false, true])(
    'a job that is cancelled while its project is looked through has ended at once, and is not placed afterwards (durable: %s)',
    async (durable) => {
      let done = (): void => undefined;
      const preparing = (): Promise<void> =>
        new Promise((resolve) => {
          done = resolve;
        });
      const rig = new OriginRig(new MemoryJournalFile(), { preparing });
      const { job, result } = submitTo(rig, specOf({ durable }));
      await rig.settle();
      expect(rig.service.record(job)).toMatchObject({ state: 'preparing' });
      expect(rig.service.cancel(job)).toBe(true);
      await rig.settle();
      expect(await peek(result)).toMatchObject({
        state: 'finished',
        reason: 'cancelled',
        attempts: 0,
      });
      done();
      await rig.settle();
      expect(rig.sent).toEqual([]);
      expect(rig.finished).toEqual([job]);
      expect(rig.service.record(job)).toMatchObject({ state: 'finished', reason: 'cancelled' });
      expect(rig.faults).toEqual([]);
    },
  );
});

describe('a job whose project is looked through when its daemon is restarted', () => {
  test('a job whose project is looked through when its daemon is restarted is left to the next daemon, although the look fails', async () => {
    let stop = (): void => undefined;
    const preparing = (): Promise<void> =>
      new Promise((_resolve, reject) => {
        stop = () => reject(new MeshError('internal', 'the daemon stops'));
      });
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file, { preparing });
    const { job, result } = submitTo(rig);
    const released = rig.service.release();
    stop();
    await released;
    await rig.settle();
    expect(await peek(result)).toBeNull();
    expect(successor(file, rig).store.open.has(job)).toBe(true);
  });
});

describe('a client that detaches', () => {
  /** A foreground job that has written ten bytes when its client detaches. */
  async function detached() {
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file);
    const { front, job, result } = submitTo(rig);
    const { stdout } = await rig.run(job);
    stdout?.write(numbered(0, 10));
    await rig.settle();
    expect(await rig.service.detach(job)).toBe(true);
    await rig.settle();
    return { file, rig, front, job, result, stdout };
  }

  test('a client that detaches gets an unfinished answer', async () => {
    const { front, result } = await detached();
    expect(await result).toMatchObject({ state: 'running', executed_on: 'beta', reason: null });
    expect(front.ends).toEqual(['stdout', 'stderr']);
  });

  test('the executor hears of a client that detaches by a message, not by aborted output', async () => {
    const { rig, job, stdout } = await detached();
    expect(rig.last('job.detach')).toMatchObject({ job, attempt: 1 });
    expect(stdout?.closed).toBe(false);
  });

  test('a job whose client has detached is a background job to the next daemon', async () => {
    const { file, rig, job } = await detached();
    const next = linkedSuccessor(file, rig);
    await next.settle();
    expect(next.last('job.attach').streams).toBeNull();
    next.attached(job);
    next.end(job, { stdout_bytes: 50 });
    expect(next.service.record(job)).toMatchObject({
      return_code: 3,
      background: true,
      notices: [],
    });
  });

  test('a client that detaches from an unknown job is told so', async () => {
    expect(
      await new OriginRig(new MemoryJournalFile()).service.detach(
        '01ARZ3NDEKTSV4RRFFQ69G5FAV' as JobId,
      ),
    ).toBe(false);
  });
});

describe('a foreground job of an earlier daemon', () => {
  async function running(spec = specOf()) {
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file);
    const { front, job } = submitTo(rig, spec);
    const { stdout } = await rig.run(job);
    stdout?.write(numbered(0, 100));
    await rig.settle();
    return { file, rig, front, job };
  }

  test('a foreground job of an earlier daemon goes on for its client that came back', async () => {
    const { file, rig, job } = await running();
    const next = linkedSuccessor(file, rig);
    await next.settle();
    expect(next.sent).toEqual([]);
    expect(next.service.record(job)).toMatchObject({ state: 'running', executed_on: 'beta' });
    const front = next.front();
    const { result } = next.service.attach(
      job,
      front.streams,
      { stdout: 60, stderr: 0 },
      () => undefined,
    );
    await next.settle();
    const attach = next.last('job.attach');
    expect(attach).toMatchObject({ stdout_offset: 60, stderr_offset: 0 });
    const { stdout, stderr } = next.outputs(attach);
    next.attached(job);
    stdout?.write(numbered(60, 40));
    stdout?.end();
    stderr?.end();
    next.end(job, { stdout_bytes: 100 });
    await next.settle();
    expect(await result).toMatchObject({ return_code: 3, truncated: false, notices: [] });
    expect(bytesOf(front.stdout)).toEqual(numbered(60, 40));
  });

  test('a foreground job of an earlier daemon is ended where its client stays away', async () => {
    const { file, rig, job } = await running();
    const next = linkedSuccessor(file, rig, { clientGraceMs: 1 });
    await expect.poll(() => next.count('job.attach')).toBe(1);
    expect(next.last('job.cancel')).toMatchObject({ job, attempt: 1 });
    expect(next.last('job.attach').streams).toBeNull();
    next.attached(job);
    next.end(job, {}, CANCELLED);
    expect(next.service.record(job)).toMatchObject({
      reason: 'lost',
      error: { message: expect.stringContaining('client did not come back') },
    });
  });

  test.each([
    ['`down`', 'lost', (rig: OriginRig) => rig.service.cancelAll()],
    ['`cancel`', 'cancelled', (rig: OriginRig, job: JobId) => rig.service.cancel(job)],
  ])(
    'after %s, a foreground job of an earlier daemon that still waits for its client counts as %s',
    async (_, reason, endIt) => {
      const { file, rig, job } = await running();
      const next = linkedSuccessor(file, rig);

      endIt(next, job);
      await expect.poll(() => next.count('job.attach')).toBe(1);
      next.attached(job);
      next.end(job, {}, CANCELLED);

      expect(next.service.record(job)).toMatchObject({ reason });
    },
  );

  test('a job that was cancelled before a restart stays cancelled if `down` comes before its client', async () => {
    const { file, rig, job } = await running();
    rig.service.cancel(job);
    await rig.settle();
    const next = linkedSuccessor(file, rig);

    next.service.cancelAll();
    await expect.poll(() => next.count('job.attach')).toBe(1);
    next.attached(job);
    next.end(job, {}, CANCELLED);

    expect(next.service.record(job)).toMatchObject({ reason: 'cancelled' });
  });

  test.each([
    { fate: 'goes on if it has all of its stdin', offset: 10, cancels: 0 },
    { fate: 'goes on if it reads no more', offset: 0, cancels: 0 },
    { fate: 'is lost if stdin was on its way', offset: 9, cancels: 1 },
  ])('a foreground job of an earlier daemon $fate', async ({ offset, cancels }) => {
    const { file, rig, job, front } = await running(specOf({ stdin: true }));
    rig.stdinAt(rig.last('job.start').streams?.stdin);
    front.stdin?.write(numbered(0, 10));
    front.stdin?.end();
    await rig.settle();
    const next = linkedSuccessor(file, rig);
    void next.service.attach(job, next.front().streams, { stdout: 0, stderr: 0 }, () => undefined);
    await next.settle();
    const rest = next.stdinAt(next.last('job.attach').streams?.stdin);
    next.attached(job, { stdinOffset: offset });
    await next.settle();
    expect(next.count('job.cancel')).toBe(cancels);
    expect(rest).toEqual({ bytes: [], ended: offset === 10 });
  });

  test('a foreground job of an earlier daemon gets its stdin from a client that had sent none of it', async () => {
    const { file, rig, job } = await running(specOf({ stdin: true }));
    const next = linkedSuccessor(file, rig);
    const front = next.front(true);
    void next.service.attach(job, front.streams, { stdout: 0, stderr: 0 }, () => undefined);
    await next.settle();
    const stdin = next.stdinAt(next.last('job.attach').streams?.stdin);
    next.attached(job, { stdinOffset: 0 });
    front.stdin?.write(numbered(0, 10));
    front.stdin?.end();
    await next.settle();
    expect(stdin).toEqual({ bytes: [...numbered(0, 10)], ended: true });
    expect(next.count('job.cancel')).toBe(0);
  });

  test('a foreground job of an earlier daemon counts as unfinished while its client is away', async () => {
    const { file, rig, job } = await running(specOf());
    const next = linkedSuccessor(file, rig);
    await next.settle();
    expect(next.service.openJobs).toEqual([job]);

    void next.service.attach(job, next.front().streams, { stdout: 0, stderr: 0 }, () => undefined);
    await next.settle();
    const { stdout, stderr } = next.outputs(next.last('job.attach'));
    next.attached(job);
    stdout?.end();
    stderr?.end();
    next.end(job);
    await next.settle();
    expect(next.service.openJobs).toEqual([]);
  });

  test('a foreground job of an earlier daemon is lost where its stdin had not ended', async () => {
    const { file, rig, job } = await running(specOf({ stdin: true }));
    const next = linkedSuccessor(file, rig);
    const { result } = next.service.attach(
      job,
      next.front().streams,
      { stdout: 0, stderr: 0 },
      () => undefined,
    );
    await next.settle();
    expect(next.count('job.cancel')).toBe(1);
    const { stdout, stderr } = next.outputs(next.last('job.attach'));
    next.attached(job);
    stdout?.end();
    stderr?.end();
    next.end(job, {}, CANCELLED);
    await next.settle();
    expect(await result).toMatchObject({
      reason: 'lost',
      error: { message: expect.stringContaining('stdin') },
    });
  });

  test('a client cannot come back for a job that never was', async () => {
    const { rig } = await running();
    const other = rig.front();
    const unknown = '01ARZ3NDEKTSV4RRFFQ69G5FAV' as JobId;
    expect(() =>
      rig.service.attach(unknown, other.streams, { stdout: 0, stderr: 0 }, () => undefined),
    ).toThrow(/no job/);
  });

  test('a client that comes back too late for its foreground job is told what it has missed', async () => {
    const { file, rig, job } = await running();
    const next = linkedSuccessor(file, rig, { clientGraceMs: 1 });
    await expect.poll(() => next.count('job.attach')).toBe(1);
    next.attached(job);
    next.end(job, { stdout_bytes: 100 }, CANCELLED);
    const late = next.service.attach(
      job,
      next.front().streams,
      { stdout: 60, stderr: 0 },
      () => undefined,
    );
    expect(await late.result).toMatchObject({
      reason: 'lost',
      notices: [expect.stringContaining('40 bytes')],
    });
  });
});

describe('a job that was submitted from within another one', () => {
  const PARENT = '01ARZ3NDEKTSV4RRFFQ69G5FAV' as JobId;
  const parent = { job: PARENT, depth: 1 };

  test.each([
    { state: 'runs on', ends: false, durable: true },
    { state: 'has no client yet', ends: false, durable: false },
    { state: 'has finished', ends: true, durable: true },
  ])(
    'a job that was submitted from within another one belongs to that one after a restart, too, where it $state',
    async ({ ends, durable }) => {
      const file = new MemoryJournalFile();
      const rig = new OriginRig(file);
      const { job } = rig.service.submit(
        specOf({ durable }),
        rig.front().streams,
        () => undefined,
        parent,
      );
      await rig.run(job);
      if (ends) rig.end(job);
      await rig.settle();
      let last = rig;
      // The second restart finds a journal that was rewritten.
      for (let restarts = 0; restarts < 2; restarts++) {
        last = successor(file, last);
        last.service.restore();
        await last.settle();
        expect(last.service.parentOf(job)).toBe(PARENT);
        expect(last.service.isChildOf(job.toLowerCase(), PARENT)).toBe(true);
        expect(last.service.isChildOf(job, job)).toBe(false);
        last.service.compact();
      }
    },
  );
});

test('a job that its client cancelled stays cancelled when the node goes down before its end', async () => {
  const rig = new OriginRig(new MemoryJournalFile());
  const { job, result } = submitTo(rig);
  const { stdout, stderr } = await rig.run(job);
  rig.service.cancel(job);
  rig.service.cancelAll();
  stdout?.end();
  stderr?.end();
  rig.end(job, {}, CANCELLED);
  await rig.settle();
  expect(await result).toMatchObject({ reason: 'cancelled' });
});

describe("a submitter's environment", () => {
  const environment = { API_TOKEN: 'hush' };
  const submitted = async ({ durable }: { readonly durable: boolean }) => {
    const file = new MemoryJournalFile();
    const rig = new OriginRig(file);
    const { job, result } = rig.service.submit(
      specOf({ durable }),
      rig.front().streams,
      () => {},
      null,
      environment,
    );
    result.catch(() => undefined);
    await rig.settle();
    expect(rig.service.environmentOf(job)).toEqual(environment);
    const isOnDisk = (): boolean => {
      expect(Buffer.from(file.content).includes('hush'), 'journals keep no values').toBe(false);
      return JSON.stringify([...file.values.kept.values()]).includes('hush');
    };
    return { file, rig, job, isOnDisk };
  };

  const folder = temporaryFolders();
  test("a submitter's environment keeps its PWD only if that leads to the job's directory", async () => {
    const root = realpathSync(folder());
    mkdirSync(join(root, 'real'));
    symlinkSync('real', join(root, 'link'));
    const rig = new OriginRig(new MemoryJournalFile());
    const shownIn = async (shown: string, cwd: string): Promise<string | undefined> => {
      const { job } = rig.service.submit(specOf({ cwd }), rig.front().streams, () => {}, null, {
        PWD: shown,
      });
      await expect.poll(() => rig.service.record(job)?.state).not.toBe('preparing');
      return rig.service.environmentOf(job)?.['PWD'];
    };
    expect(await shownIn(join(root, 'link'), join(root, 'real'))).toBe(join(root, 'link'));
    expect(await shownIn(join(root, 'link'), root)).toBeUndefined();
    expect(await shownIn(join(root, 'gone'), root)).toBeUndefined();
  });

  test("a submitter's environment outlives a restart with a job that goes on without its client", async () => {
    const { file, rig, job, isOnDisk } = await submitted({ durable: true });
    expect(isOnDisk()).toBe(true);
    const next = linkedSuccessor(file, rig);
    await next.settle();
    expect(next.service.environmentOf(job)).toEqual(environment);
  });

  test("a submitter's environment that a client brings along after a restart is written down only when it detaches", async () => {
    const { file, rig, job, isOnDisk } = await submitted({ durable: false });
    expect(isOnDisk()).toBe(false);
    const next = linkedSuccessor(file, rig);
    const { streams } = next.front();
    next.service
      .attach(job, streams, { stdout: 0, stderr: 0 }, () => {}, environment)
      .result.catch(() => undefined);
    await next.settle();
    expect(next.service.environmentOf(job)).toEqual(environment);
    expect(isOnDisk()).toBe(false);
    expect(await next.service.detach(job)).toBe(true);
    expect(isOnDisk()).toBe(true);
  });
});
