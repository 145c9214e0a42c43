import { rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { ignoreFailure } from '../../../src/client/connection.ts';
import { FrameSocket } from '../../../src/processes/frame-socket.ts';
import { MeshError } from '../../../src/util/errors.ts';
import { silentLogger } from '../../../src/util/log.ts';
import {
  connectDaemon,
  connectNextDaemon,
  type ApiClient,
} from '../../../src/client/api-client.ts';
import { serveControl, type ControlServer } from '../../../src/daemon/control/server.ts';
import type { JobEvent, RunObject } from '../../../src/protocol/control-reports.ts';
import { PROTOCOL_VERSION, PROTOCOL } from '../../../src/protocol/version.ts';
import { FakeDaemon, JOB } from '../../fixtures/fake-daemon.ts';
import { ended, jobRecord } from '../../fixtures/job-record.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import type { JobIo, SessionEvent, StateEvent } from '../../../src/client/job-session.ts';
import type { LogsRequest } from '../../../src/client/logs.ts';

const folder = temporaryFolders();
const SPEC = lineSpec('make');
const RESULT = { state: 'finished', return_code: 0 } as RunObject;

let path: string;
let daemon: FakeDaemon;
let control: ControlServer;
let api: ApiClient;

beforeEach(async () => {
  path = join(folder(), 'control.sock');
  await up();
  api = await connectDaemon(path);
});
afterEach(async () => {
  api.close();
  await closeForGood();
});

const closeForRestart = () => control.close(true);
const closeForGood = () => control.close(false);

async function up(): Promise<void> {
  daemon = new FakeDaemon();
  control = await serveControl(path, '1.0.0', daemon.handlers, silentLogger);
}

/** Another daemon takes this one's place. */
async function restart(): Promise<FakeDaemon> {
  const before = daemon;
  await closeForRestart();
  await up();
  return before;
}

function collect() {
  const got = { stdout: '', stderr: '' };
  const events: JobEvent[] = [];
  const io: JobIo = {
    stdin: null,
    onStdout: (bytes) => void (got.stdout += Buffer.from(bytes).toString()),
    onStderr: (bytes) => void (got.stderr += Buffer.from(bytes).toString()),
    onEvent: (event) => void events.push(event),
  };
  return { got, events, io };
}

const jobsAsked = (count = 1) =>
  vi.waitFor(() => expect(daemon.jobs).toHaveLength(count), { timeout: 60_000 });
const logsAsked = (count = 1) =>
  vi.waitFor(() => expect(daemon.logs).toHaveLength(count), { timeout: 60_000, interval: 2 });

test('a job is ended where the rest of its stdin cannot be read: the command would take that for its end', async () => {
  const stdin = new PassThrough();
  const job = api.submit(SPEC, { ...collect().io, stdin });
  await jobsAsked();
  stdin.destroy(new Error('EIO'));
  await vi.waitFor(
    () => expect(new Set(daemon.cancelled)).toEqual(new Set([daemon.jobs[0]?.job])),
    {
      timeout: 60_000,
    },
  );
  const { stdout, stderr } = daemon.outputs(0);
  stdout.end();
  stderr.end();
  daemon.jobs[0]?.resolve({ ...RESULT, reason: 'cancelled' });
  await expect(job.result).rejects.toMatchObject({
    code: 'io',
    message: expect.stringContaining('EIO') as string,
  });
});

/** Asks a daemon that names this protocol in its hello, and answers nothing. */
async function askDaemonOf(
  protocol: number | undefined,
  ask: (client: ApiClient) => Promise<unknown>,
) {
  const received: string[] = [];
  const other = createServer((socket) => {
    const onControl = (json: string): null => {
      received.push(json);
      return null;
    };
    const channel = new FrameSocket(socket, 'second', { onControl, onClose: () => undefined });
    channel.sendControl({
      t: 'hello',
      protocol: PROTOCOL_VERSION,
      mesh_protocol: protocol,
      pid: 1,
      version: '1.9.0',
    });
  });
  await new Promise<void>((resolve) => other.listen(`${path}.0`, resolve));

  const client = await connectDaemon(`${path}.0`);
  const [outcome] = await Promise.allSettled([ask(client)]);
  client.close();
  await new Promise((resolve) => other.close(resolve));
  return { outcome, received };
}

test.each([
  { method: 'apply', ask: (client: ApiClient) => client.call('apply', { job: JOB }) },
  { method: 'explain', ask: (client: ApiClient) => client.call('explain', { spec: SPEC }) },
  { method: 'submit', ask: (client: ApiClient) => client.submit(SPEC, collect().io).result },
])('an older daemon gets no $method, and the user is told to upgrade', async ({ ask }) => {
  const { outcome, received } = await askDaemonOf(undefined, ask);
  expect(outcome).toMatchObject({
    status: 'rejected',
    reason: {
      code: 'protocol_mismatch',
      message: expect.stringContaining('`meshwork upgrade`') as string,
    },
  });
  expect(received.join()).not.toContain('request');
});

test('a program that is older than its daemon says to restart the agent', async () => {
  const { outcome } = await askDaemonOf(PROTOCOL + 1, (client) => client.call('settings', {}));
  expect(outcome).toMatchObject({
    reason: { message: expect.stringContaining('restart the agent') as string },
  });
});

test('a daemon of this protocol is asked with the paths of `apply`', async () => {
  // The fake one refuses, since it has no projects.
  await expect(api.call('apply', { job: JOB, paths: ['/p/a'] })).rejects.toMatchObject({
    code: 'refused',
  });
});

describe('a job under way when its daemon is restarted', () => {
  test('a job under way at a restart goes on at the next daemon, with every byte once', async () => {
    const { got, events, io } = collect();
    const job = api.submit(SPEC, io);
    await jobsAsked();
    const first = daemon.outputs(0);
    first.stdout.write(Buffer.from('before '));
    first.stderr.write(Buffer.from('e'));
    await vi.waitFor(() => expect(got).toEqual({ stdout: 'before ', stderr: 'e' }), {
      timeout: 60_000,
    });
    const id = await job.job;
    await restart();
    await jobsAsked();
    expect(daemon.jobs[0]).toMatchObject({
      job: id,
      attached: { stdout_offset: 7, stderr_offset: 1 },
    });
    const second = daemon.outputs(0);
    second.stdout.write(Buffer.from('after'));
    daemon.jobs[0]?.resolve(RESULT);
    second.stdout.end();
    second.stderr.end();
    expect(await job.result).toEqual(RESULT);
    expect(got).toEqual({ stdout: 'before after', stderr: 'e' });
    expect(events.filter(({ kind }) => kind === 'accepted')).toHaveLength(1);
    expect(
      events.some((event) => event.kind === 'state' && event.detail.includes('went away')),
    ).toBe(true);
  });

  test('one client goes on at the next daemon with all its jobs, and with what it asks meanwhile', async () => {
    const jobs = [api.submit(SPEC, collect().io), api.submit(SPEC, collect().io)];
    await jobsAsked(2);
    const pending = jobs.map(({ result }) => result);
    await restart();
    const status = api.call('status', {});
    await jobsAsked(2);
    expect(await status).toEqual({ mesh_id: 'm' });
    for (const index of [0, 1]) {
      const { stdout, stderr } = daemon.outputs(index);
      stdout.end();
      stderr.end();
      daemon.jobs[index]?.resolve(RESULT);
    }
    expect(await Promise.all(pending)).toEqual([RESULT, RESULT]);
    expect(api.closed).toBe(false);
  });

  test('a job under way at a restart is cancelled at the next daemon', async () => {
    const job = api.submit(SPEC, collect().io);
    await jobsAsked();
    const id = await job.job;
    await restart();
    await jobsAsked();
    job.cancel();
    // Maybe once more with the answer to its submission, if that was under way.
    await vi.waitFor(() => expect(new Set(daemon.cancelled)).toEqual(new Set([id])), {
      timeout: 60_000,
    });
    const { stdout, stderr } = daemon.outputs(0);
    stdout.end();
    stderr.end();
    daemon.jobs[0]?.resolve({ ...RESULT, reason: 'cancelled' });
    expect(await job.result).toMatchObject({ reason: 'cancelled' });
  });

  test('a job under way at a restart is lost where part of its stdin was still to come', async () => {
    const stdin = new PassThrough();
    const job = api.submit({ ...SPEC, stdin: true }, { ...collect().io, stdin });
    const settled = expect(job.result).rejects.toMatchObject({
      code: 'lost',
      message: expect.stringMatching(/being given its stdin.*meshwork logs/) as string,
    });
    await jobsAsked();
    const { mux, stdin: id } = daemon.jobs[0]?.streams ?? {};
    const taken = new Promise<void>((resolve) => {
      const ignore = (): void => undefined;
      mux
        ?.openIncoming(id ?? 0, 0, { onData: () => resolve(), onEnd: ignore, onAbort: ignore })
        .grant(100);
    });
    stdin.write('half');
    await job.job;
    await taken;
    await restart();
    await settled;
  });

  test('a job under way at a restart is lost where the daemon does not know it any more', async () => {
    const job = api.submit(SPEC, collect().io);
    const settled = expect(job.result).rejects.toMatchObject({ code: 'lost', message: 'gone' });
    await jobsAsked();
    await restart();
    await jobsAsked();
    daemon.jobs[0]?.reject(new MeshError('lost', 'gone'));
    await settled;
  });

  test('a job under way at a restart is lost at once where its end is asked for while the daemon is away', async () => {
    const job = api.submit(SPEC, collect().io);
    const settled = expect(job.result).rejects.toMatchObject({
      code: 'lost',
      message: expect.stringMatching(/its end was asked for meanwhile/) as string,
    });
    await jobsAsked();
    await job.job;
    await closeForRestart();
    await api.whenClosed;
    job.cancel();
    await settled;
    await up();
  });

  test('a job under way at a restart is lost at once where the daemon goes down for good', async () => {
    const job = api.submit(SPEC, collect().io);
    const settled = expect(job.result).rejects.toMatchObject({ code: 'lost' });
    await jobsAsked();
    await job.job;
    await closeForGood();
    await settled;
    expect(api.closed).toBe(true);
    await up();
  });
});

describe('a job that is submitted while its daemon is restarted', () => {
  /**
   * Ends the job that the present daemon is given next.
   * @returns its stdin
   */
  async function served(): Promise<string> {
    const { submit } = daemon.handlers;
    let input = '';
    await new Promise<void>((resolve) => {
      const onData = (bytes: Uint8Array): void => void (input += Buffer.from(bytes).toString());
      daemon.handlers.submit = (params, streams, ...rest) => {
        if (streams.stdin === null) resolve();
        else
          streams.mux
            .openIncoming(streams.stdin, 0, { onData, onEnd: resolve, onAbort: resolve })
            .grant(100);
        return submit(params, streams, ...rest);
      };
    });
    for (const output of Object.values(daemon.outputs(0))) output.end();
    daemon.jobs[0]?.resolve(RESULT);
    return input;
  }

  /** Resolves once the daemon has turned a job away, as one does that was asked to restart. */
  async function turnedAway(): Promise<void> {
    await new Promise<void>((resolve) => {
      daemon.handlers.submit = () => {
        resolve();
        throw new MeshError('daemon_restarting', 'nothing was run');
      };
    });
    // Its answer is there before this one.
    await api.call('status', {});
  }

  test.each(['', 'hello'])(
    'a job that is submitted during a restart goes to the next daemon with its stdin %j if this one turns it away',
    async (input) => {
      const refused = turnedAway();
      const job = api.submit(
        { ...SPEC, stdin: true },
        { ...collect().io, stdin: new PassThrough().end(input) },
      );
      await refused;
      await restart();
      const [result, stdin] = await Promise.all([job.result, served()]);
      expect({ result, stdin }).toEqual({ result: RESULT, stdin: input });
    },
  );

  test('a job that is submitted during a restart goes to the next daemon alone if this one had said goodbye before it read the request', async () => {
    const job = api.submit(SPEC, collect().io);
    const before = daemon;
    const [result] = await Promise.all([job.result, restart().then(served)]);
    expect(result).toEqual(RESULT);
    expect(before.jobs).toEqual([]);
  });

  test('a job that is submitted during a restart goes to the next daemon if the connection had ended already', async () => {
    await restart();
    await api.whenClosed;
    const [result, stdin] = await Promise.all([api.submit(SPEC, collect().io).result, served()]);
    expect({ result, stdin }).toEqual({ result: RESULT, stdin: '' });
  });

  test('a job that is submitted during a restart is not submitted again if this daemon may have taken it without saying so yet', async () => {
    const taken = new Promise<void>((resolve) => {
      daemon.handlers.submit = () => {
        resolve();
        return { job: JOB, result: new Promise(() => undefined) };
      };
    });
    const settled = expect(api.submit(SPEC, collect().io).result).rejects.toMatchObject({
      code: 'lost',
    });
    await taken;
    await restart();
    await settled;
    expect(daemon.jobs).toEqual([]);
    // A batch stops if its client is closed.
    expect(api.closed).toBe(false);
  });

  test('a job that is submitted during a restart is not submitted again if its end is asked for meanwhile', async () => {
    const refused = turnedAway();
    const job = api.submit(SPEC, collect().io);
    await refused;
    job.cancel();
    await expect(job.result).rejects.toMatchObject({ code: 'cancelled' });
  });

  test('a job that is submitted during a restart tells its caller that the daemon is away, and when it is back', async () => {
    const refused = turnedAway();
    const away = new Promise<SessionEvent>((onEvent) => {
      ignoreFailure(api.submit(SPEC, { ...collect().io, onEvent }).result);
    });
    await refused;
    const { state, isDaemonBack } = (await away) as StateEvent;
    await restart();
    await served();
    expect({ state, isBack: await isDaemonBack }).toEqual({ state: 'queued', isBack: true });
  });

  test('a job that is submitted during a restart is refused if no daemon follows after all', async () => {
    const refused = turnedAway();
    const settled = expect(api.submit(SPEC, collect().io).result).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/nothing was run/) as string,
    });
    await refused;
    await closeForGood();
    await settled;
  });
});

test('a new client finds the next daemon also if that is ready by the time the try at the last one has failed', async () => {
  const home = { controlSocket: path, restarting: `${path}.restarting` };
  await closeForRestart();
  writeFileSync(home.restarting, '');
  const last = createServer((socket) => {
    last.close();
    void up().then(() => {
      rmSync(home.restarting);
      return socket.destroy();
    });
  });
  await new Promise<void>((resolve) => last.listen(path, resolve));
  const next = await connectNextDaemon(home);
  expect(await next.call('status', {})).toEqual({ mesh_id: 'm' });
  next.close();
});

describe('a job that runs', () => {
  function endWith(result: RunObject): void {
    const { stdout, stderr } = daemon.outputs(0);
    stdout.end();
    stderr.end();
    daemon.jobs[0]?.resolve(result);
  }

  test('a job can be left in the background before it was accepted', async () => {
    const job = api.submit(SPEC, collect().io);
    expect(await job.detach()).toBe(true);
    endWith({ ...RESULT, state: 'running' });
    expect(await job.result).toMatchObject({ state: 'running' });
  });

  test('a job gets a size of its terminal that was given before it was accepted', async () => {
    const job = api.submit(SPEC, collect().io);
    job.resize({ columns: 80, rows: 24 });
    // The answer to this comes after the size has arrived.
    await job.detach();
    expect(daemon.resized).toEqual([{ job: daemon.jobs[0]?.job, size: { columns: 80, rows: 24 } }]);
    endWith(RESULT);
    await job.result;
  });
});

test('who waits for the end of a job waits on at the next daemon', async () => {
  const waited = api.call('wait', { job: JOB, wait_ms: null });
  await vi.waitFor(() => expect(daemon.waits).toHaveLength(1), { timeout: 60_000 });
  await restart();
  await vi.waitFor(() => expect(daemon.waits).toHaveLength(1), { timeout: 60_000 });
  daemon.waits[0]?.(jobRecord(ended));
  expect(await waited).toMatchObject({ state: 'finished' });
});

describe('logs', () => {
  const PLAIN: LogsRequest = { job: JOB, stream: 'stdout', offset: 0, follow: true };
  const answer = { from: 0, next_offset: 0, ended: true, job: JOB, attempt: 1, run_again: null };
  const read = (changes: Partial<LogsRequest> = {}, signal?: AbortSignal) => {
    const told: string[] = [];
    let text = '';
    const done = api.logs(
      { ...PLAIN, ...changes },
      {
        onBytes: (bytes) => void (text += Buffer.from(bytes).toString()),
        onGap: (from, to) => void told.push(`gap ${from}-${to}`),
        onAttempt: (attempt) => void told.push(`attempt ${attempt}`),
        ...(signal === undefined ? {} : { signal }),
      },
    );
    return { done, told, text: () => text };
  };

  test('logs go on where they were after the daemon was restarted', async () => {
    const { done, text } = read();
    await logsAsked();
    daemon.logs[0]?.stream.write(Buffer.from('0123'));
    await vi.waitFor(() => expect(text()).toBe('0123'), { timeout: 60_000 });
    await restart();
    await logsAsked();
    expect(daemon.logs[0]?.params).toMatchObject({ offset: 4, follow: true });
    daemon.logs[0]?.stream.write(Buffer.from('456'));
    daemon.logs[0]?.stream.end();
    daemon.logs[0]?.resolve({ ...answer, from: 4, next_offset: 7 });
    expect(await done).toEqual({ ...answer, next_offset: 7 });
    expect(text()).toBe('0123456');
  });

  test('logs go on behind each gap that they tell of', async () => {
    const { done, told, text } = read({ follow: false });
    const serve = async (
      index: number,
      bytes: string,
      end: Partial<typeof answer>,
    ): Promise<void> => {
      await logsAsked(index + 1);
      const asked = daemon.logs[index];
      asked?.stream.write(Buffer.from(bytes));
      asked?.stream.end();
      asked?.resolve({ ...answer, ...end });
    };
    await serve(0, 'head', { next_offset: 100, ended: false });
    await serve(1, '', { from: 150, next_offset: 150, ended: false });
    await serve(2, 'tail', { from: 150, next_offset: 154 });
    expect(await done).toEqual({ ...answer, next_offset: 154 });
    expect(daemon.logs.map(({ params }) => params.offset)).toEqual([0, 100, 150]);
    expect(told).toEqual(['gap 4-100', 'gap 100-150']);
    expect(text()).toBe('headtail');
  });

  test('logs fail once a node has told of more than 64 gaps in a row, with no byte between them', async () => {
    const tooManyGaps = 65;
    const { done, told } = read({ follow: false });
    const failure = expect(done).rejects.toMatchObject({
      code: 'io',
      message: expect.stringMatching(/gaps and nothing else/) as string,
    });
    for (let index = 0; index < tooManyGaps; index++) {
      await logsAsked(index + 1);
      daemon.logs[index]?.stream.end();
      daemon.logs[index]?.resolve({
        ...answer,
        from: index + 1,
        next_offset: index + 1,
        ended: false,
      });
    }
    await failure;
    expect(told).toHaveLength(tooManyGaps);
  });

  test('logs go on with the newest attempt of a job that is run again', async () => {
    const { done, told } = read();
    await logsAsked();
    daemon.logs[0]?.stream.end();
    daemon.logs[0]?.resolve({ ...answer, ended: false, run_again: 2 } as never);
    await logsAsked(2);
    expect(daemon.logs[1]?.params).toMatchObject({ attempt: 2, offset: 0 });
    daemon.logs[1]?.stream.end();
    daemon.logs[1]?.resolve({ ...answer, attempt: 2 });
    expect(await done).toMatchObject({ attempt: 2, ended: true });
    expect(told).toEqual(['attempt 2']);
  });

  test('logs that are stopped say how far they came', async () => {
    const stop = new AbortController();
    const { done, text } = read({ offset: 10 }, stop.signal);
    await logsAsked();
    daemon.logs[0]?.stream.write(Buffer.from('abc'));
    await vi.waitFor(() => expect(text()).toBe('abc'), { timeout: 60_000 });
    stop.abort();
    await vi.waitFor(() => expect(daemon.logs[0]?.stream.closed).toBe(true), { timeout: 60_000 });
    daemon.logs[0]?.resolve({ ...answer, from: 10, next_offset: 13, ended: false });
    expect(await done).toEqual({ ...answer, from: 10, next_offset: 13, ended: false });
  });
});
