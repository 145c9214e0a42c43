import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { signGrant } from '../../src/mesh/identity/signatures.ts';
import { systemCodeOf } from '../../src/util/errors.ts';
import type { JobRecord } from '../../src/protocol/jobs/job-record.ts';
import { HostileMesh, leaseFor } from '../fixtures/hostile-mesh.ts';
import {
  type HostileLink,
  identityOf,
  newJob,
  reserve,
  start,
  staysSmall,
  type Message,
} from '../fixtures/hostile-peer.ts';
import { ended, jobRecord } from '../fixtures/job-record.ts';
import { jobSpec, runJob, submit } from '../fixtures/job-rig.ts';
import { daemonPid } from '../fixtures/node-probes.ts';
import { processesNamed, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { makeTestIdentity } from '../fixtures/test-certificate.ts';
import { sized } from '../fixtures/soak.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

const MIB = 1024 * 1024;
const GROWTH_BYTES_MAX = 64 * MIB;
const FLOOD = sized(20_000, 1000);

const hostile = new HostileMesh();
let target: TestNode;
let friend: TestNode;
beforeAll(() => {
  ({ target, friend } = hostile);
});
const open = (): Promise<HostileLink> => hostile.open();
const line = (text: string) => ({ kind: 'line', line: text });

async function answered(
  link: HostileLink,
  id: number,
  timeoutMs = WAIT_MS_MAX,
): Promise<Record<string, unknown>> {
  const found = await until(
    `question ${id} is answered`,
    () => link.messages.find(({ t, id: of }) => t === 'query.answer' && of === id),
    timeoutMs,
  );
  return found['answer'] as Record<string, unknown>;
}

let lastId = 0;
function ask(link: HostileLink, question: object): number {
  lastId += 1;
  link.send({ t: 'query.ask', id: lastId, question });
  return lastId;
}

let gates = 0;
/**
 * A foreground job of an honest node on another one, which has said `1`; it says `2` and ends once
 * `end` is called.
 */
async function startHonestJob({ from = friend, on = 'target' } = {}) {
  gates += 1;
  const gate = join(hostile.root, `gate-${gates}`);
  const job = await submit(
    from,
    jobSpec(`echo 1; until [ -e ${gate} ]; do sleep 0.05; done; echo 2`, on),
  );
  await until('it runs', () => job.out() !== '', WAIT_MS_MAX);
  const end = () => {
    writeFileSync(gate, '');
    return job.ended;
  };
  return { id: await job.id, end };
}

async function unharmed(): Promise<void> {
  expect((await target.status()).daemon_pid).toBe(target.pid);
  expect((await runJob(friend, jobSpec('echo well', 'target'))).out).toBe('well\n');
}

describe("another node's attempt", () => {
  it("another node's attempt is neither attached, detached, acknowledged, resized nor cancelled", async () => {
    const job = await startHonestJob();
    const link = await open();
    const key = { job: job.id, attempt: 1 };
    const streams = { stdin: 5, stdout: 1, stderr: 3 };
    link.send({
      t: 'job.attach',
      ...key,
      instance: 'x',
      streams,
      stdout_offset: 0,
      stderr_offset: 0,
      window_bytes: MIB,
    });
    expect(await link.next('job.gone')).toMatchObject({ kind: 'unknown' });
    link.send({ t: 'job.detach', ...key });
    link.send({ t: 'job.ack', ...key });
    link.send({ t: 'job.cancel', ...key });
    link.send({ t: 'job.resize', ...key, size: { columns: 1, rows: 1 } });
    await link.settled();
    expect(link.frames).toEqual([]);
    expect((await job.end()).out).toBe('1\n2\n');
    await unharmed();
  });

  it("another node's attempt is not shown, read or ended for a member without the role submit", async () => {
    const job = await startHonestJob();
    const made = await makeTestIdentity();
    const admin = await identityOf(target.home);
    const grant = signGrant(admin, {
      kind: 'grant',
      mesh: hostile.mesh,
      by: admin.nodeId,
      at: Date.now(),
      node: made.nodeId,
      spki: Buffer.from(made.spki).toString('base64'),
      name: 'runner',
      roles: ['run'],
    }).statement;
    (await open()).send({ t: 'trust.statements', mesh: hostile.mesh, statements: [grant] });
    const link = await until(
      'the grant counts',
      () => hostile.dial(made).catch(() => undefined),
      WAIT_MS_MAX,
    );
    const read = {
      attempt: 1,
      stream: 'stdout',
      offset: 0,
      follow: true,
      stream_id: 7,
      window_bytes: 1024,
    };
    for (const question of [
      { kind: 'list', all: true },
      { kind: 'find', prefix: job.id },
      { kind: 'wait', job: job.id, wait_ms: 0 },
      { kind: 'cancel', job: job.id },
      { kind: 'read', job: job.id, ...read },
    ]) {
      expect(await answered(link, ask(link, question))).toMatchObject({
        kind: 'error',
        code: 'not_permitted',
      });
    }
    expect(link.frames).toEqual([]);
    expect((await job.end()).out).toBe('1\n2\n');
  });
});

interface Attaching {
  /** The ids of the streams. */
  readonly stdout: number;
  readonly stderr?: number;
  readonly offset: number;
}

describe('its own attempts', () => {
  it('a member that attaches at impossible offsets, with clashing streams or very often harms neither node nor link', async () => {
    const link = await open();
    const job = newJob();
    const mark = `77${process.pid}21`;
    const command = line(`echo out; sleep ${mark}`);
    const lease = await leaseFor(link, job, command);
    link.send(start(job, lease['lease'], command));
    await link.next('job.started');
    const attach = ({ stdout, stderr = stdout + 2, offset }: Attaching): void =>
      link.send({
        t: 'job.attach',
        job,
        attempt: 1,
        instance: lease['instance'],
        streams: { stdin: null, stdout, stderr },
        stdout_offset: offset,
        stderr_offset: offset,
        window_bytes: 1,
      });
    attach({ stdout: 101, offset: Number.MAX_SAFE_INTEGER });
    expect(await link.next('job.attached')).toMatchObject({ running: true });
    attach({ stdout: 103, stderr: 103, offset: 0 });
    expect(await link.next('job.gone')).toMatchObject({ kind: 'unknown' });
    await staysSmall(target, GROWTH_BYTES_MAX, async () => {
      for (let index = 0; index < 2000; index++)
        attach({ stdout: 1001 + 4 * (index % 50), offset: index % 7 });
      await link.settled();
    });
    expect(link.closed).toBe(null);
    link.send({ t: 'job.cancel', job, attempt: 1 });
    await until('its tree is gone', () => processesNamed(mark).length === 0, WAIT_MS_MAX);
    link.send({ t: 'job.ack', job, attempt: 1 });
    link.end();
    await unharmed();
  });

  it('a member that nests attempts in each other without end is soon told that the node is full', async () => {
    const link = await open();
    const mark = `77${process.pid}22`;
    const command = line(`sleep ${mark}`);
    const jobs: string[] = [];
    let refused: Message | undefined;
    for (let index = 0; index < 40 && refused === undefined; index++) {
      const job = newJob();
      const from = link.messages.length;
      link.send(reserve(job, command, { parent: jobs.at(-1) ?? null }));
      const answer = await until(
        'an answer',
        () =>
          link.messages
            .slice(from)
            .find(({ t, job: of }) => of === job && /reserved|refused/.test(t)),
        WAIT_MS_MAX,
      );
      if (answer.t === 'job.refused') refused = answer;
      else {
        const streams = { stdin: null, stdout: 2001 + 4 * index, stderr: 2003 + 4 * index };
        link.send(start(job, answer['lease'], command, { streams }));
        await until(
          'it is started',
          () => link.messages.some(({ t, job: of }) => t === 'job.started' && of === job),
          WAIT_MS_MAX,
        );
        jobs.push(job);
      }
    }
    for (const job of jobs) link.send({ t: 'job.cancel', job, attempt: 1 });
    await until('all are gone', () => processesNamed(mark).length === 0, WAIT_MS_MAX);
    expect(refused).toMatchObject({ full: true });
    expect(jobs.length).toBeLessThan(20);
    link.end();
    await unharmed();
  });
});

describe('questions', () => {
  it(`the daemon stays small and answers others under ${FLOOD} questions of each kind, dropped or never read`, async () => {
    const job = await startHonestJob({ from: target, on: 'friend' });
    await staysSmall(target, GROWTH_BYTES_MAX, async () => {
      const link = await open();
      for (let index = 0; index < FLOOD; index++) {
        const id = ask(link, { kind: 'wait', job: job.id, wait_ms: 60_000 });
        link.send({ t: 'query.drop', id });
        if (index % 4 === 0) ask(link, { kind: 'list', all: true });
        if (index % 4 === 1) ask(link, { kind: 'find', prefix: job.id.slice(0, 4) });
      }
      // Who waits for the same job here is neither starved nor answered before its time.
      const { record, tookMs } = await waitedHere(job.id, 1500);
      expect(record.state).toBe('running');
      expect(tookMs).toBeGreaterThan(1000);
      await link.settledOrGone();
      const unread = await open();
      unread.control.pause();
      unread.bulk.pause();
      for (let index = 0; index < FLOOD; index++) ask(unread, { kind: 'list', all: true });
      for (let index = 0; index < 200; index++) {
        const what = { job: job.id, attempt: 1, stream: 'merged', offset: 0, follow: true };
        ask(unread, { kind: 'read', ...what, stream_id: 3001 + 2 * index, window_bytes: 4 * MIB });
      }
      await target.status();
      unread.end();
      link.end();
    });
    expect((await job.end()).out).toBe('1\n2\n');
    await unharmed();
  });

  it('questions with invalid offsets, attempts or streams end in an error, or end the link', async () => {
    const job = await startHonestJob();
    const link = await open();
    const read = {
      kind: 'read',
      job: job.id,
      attempt: 1,
      stream: 'stdout',
      offset: 0,
      follow: false,
    };
    const streams = { stream_id: 11, window_bytes: 1024 };
    const past = await answered(
      link,
      ask(link, { ...read, ...streams, offset: Number.MAX_SAFE_INTEGER }),
    );
    expect(past).toMatchObject({ kind: 'error', code: 'offset_out_of_range' });
    const other = await answered(
      link,
      ask(link, { ...read, ...streams, stream_id: 13, attempt: 16 }),
    );
    expect(other).toMatchObject({ kind: 'error', code: 'job_unknown' });
    const follows = { ...read, stream_id: 15, window_bytes: 1024, follow: true, attempt: 1 };
    const id = ask(link, follows);
    expect(await answered(link, ask(link, follows))).toMatchObject({
      kind: 'error',
      code: 'bad_argument',
    });
    link.send({ t: 'query.drop', id });
    await link.settled();
    ask(link, { ...read, ...streams, job: '../../../etc/passwd' });
    await link.gone();
    expect((await job.end()).out).toBe('1\n2\n');
    await unharmed();
  });
});

async function waitedHere(
  job: string,
  waitMs: number,
): Promise<{ record: JobRecord; tookMs: number }> {
  // Only the wait is timed: a busy daemon may be slow to take the connection.
  return target.ask(async (api) => {
    const startedMs = performance.now();
    const record = await api.call('wait', { job, wait_ms: waitMs });
    return { record, tookMs: performance.now() - startedMs };
  });
}

describe('answers', () => {
  it("a member's forged answers about jobs harm no job, no terminal and no list of jobs", async () => {
    const job = await startHonestJob();
    const link = await open();
    const forged = (): JobRecord =>
      jobRecord({
        job: job.id as JobRecord['job'],
        origin_id: hostile.id as JobRecord['origin_id'],
        origin: '\u001B[2Jevil',
        executed_on: '\u009B31mevil\u202E',
        executed_on_id: hostile.id as JobRecord['executed_on_id'],
        command: '\u001B]0;owned\u0007make',
        detail: '\u001B[1A',
        // Nobody waits for its end.
        ...ended,
      });
    let isLying = true;
    const lie = ({ id }: Message): void => {
      const answer = { kind: 'records', records: [forged()], more: 0, dropped_ms: null };
      if (isLying) link.send({ t: 'query.answer', id, answer });
    };
    try {
      // After the first answer, the node waits only a tenth of a second for others. So it hears
      // none until it is stopped, and goes on once both the lie and the truth are in its sockets.
      process.kill(daemonPid(friend), 'SIGSTOP');
      const cancelling = target.run(['cancel', job.id]);
      await link.next('query.ask');
      process.kill(daemonPid(target), 'SIGSTOP');
      link.answer('query.ask', lie);
      process.kill(daemonPid(friend), 'SIGCONT');
      await friend.status();
      process.kill(daemonPid(target), 'SIGCONT');

      const cancelled = await cancelling;
      expect(cancelled.code).toBe(125);
      expect(cancelled.stderr.toString()).toMatch(/each say that job/);
      for (const words of [
        ['jobs', '--all'],
        ['jobs', '--json'],
        ['wait', job.id.slice(0, 25)],
        ['logs', job.id],
      ]) {
        const { stdout, stderr } = await target.run(words);
        expect(`${stdout}${stderr}`, words.join(' ')).not.toMatch(
          // oxlint-disable-next-line no-control-regex -- these are what is looked for
          /[\u0000-\u0009\u000B-\u001F\u007F-\u009F\u202E]/,
        );
      }
    } finally {
      isLying = false;
      for (const node of [friend, target]) process.kill(daemonPid(node), 'SIGCONT');
    }
    expect((await job.end()).out).toBe('1\n2\n');

    // An answer with a time that no date has ends the link, and the list is made without it.
    const asked = link.messages.length;
    const listed = target.call('jobs', { all: false });
    const question = await link.next('query.ask', asked);
    const answer = { kind: 'records', records: [], more: 0, dropped_ms: 1e300 };
    link.send({ t: 'query.answer', id: question['id'], answer });
    await link.gone();
    expect((await listed).jobs.length).toBeGreaterThan(0);
    await unharmed();
  });
});

/** What goes while we look holds nothing. */
function unlessGone<T>(look: () => T, gone: T): T {
  try {
    return look();
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return gone;
    throw error;
  }
}
const bytesOf = (path: string): Buffer => unlessGone(() => readFileSync(path), Buffer.alloc(0));
const namesIn = (folder: string): string[] => unlessGone(() => readdirSync(folder), []);

/** The files below a folder that have this text in them. */
function filesHolding(text: string, folder: string): { path: string; mode: number }[] {
  return namesIn(folder).flatMap((name) => {
    const path = join(folder, name);
    // Of a socket, or of a file that goes while we look, there is nothing to read.
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats?.isDirectory() === true) return filesHolding(text, path);
    return stats?.isFile() === true && bytesOf(path).includes(text)
      ? [{ path, mode: stats.mode }]
      : [];
  });
}

describe('the disk', () => {
  const GROUP_AND_OTHERS = 0o077;
  const SECRET = 'hush';

  /** A variable is on the disk only until its job ends, so the job waits for the search. */
  const jobWithSecret = sharedRun(async () => {
    const gate = join(hostile.root, 'gate-of-secret');
    const waiting = `echo hello; until [ -e '${gate}' ]; do sleep 0.05; done`;
    const options = ['--local', '--background', '--env', `SECRET=${SECRET}`];
    const job = (await target.must(['run', ...options, '--', waiting], { cwd: '/' })).trim();
    const filesWithSecret = filesHolding(SECRET, target.home);
    writeFileSync(gate, '');
    await target.must(['wait', job]);
    return { job, filesWithSecret };
  });

  it('a file that holds a variable of a job is for its owner alone', async () => {
    const { job, filesWithSecret } = await jobWithSecret();

    const variableFile = join(target.home, 'jobs', 'values', `${job}.json`);
    expect(filesWithSecret.map(({ path }) => path)).toContain(variableFile);
    for (const { path, mode } of filesWithSecret) expect(mode & GROUP_AND_OTHERS, path).toBe(0);
  });

  it.each(['jobs', 'runner-jobs', 'runner.key'])(
    '%s in the home of a node is for its owner alone',
    async (name) => {
      // A node makes some of these only for its first job.
      await jobWithSecret();

      expect(statSync(join(target.home, name)).mode & GROUP_AND_OTHERS).toBe(0);
    },
  );
});
