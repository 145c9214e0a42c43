import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import {
  type AttemptKey,
  base32,
  type JobId,
  type LeaseId,
  makeJobId,
  type NodeId,
} from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { Executor } from '../../../../src/jobs/rules/executor/executor.ts';
import { AttemptJournal } from '../../../../src/jobs/executor/attempt-journal.ts';
import type { AttemptTrees } from '../../../../src/sync/executor/tree-sessions.ts';
import type { AuditEntry } from '../../../../src/mesh/audit/audit-log.ts';
import { MachineLoop } from '../../../../src/platform/machine-loop.ts';
import { ExecutorService } from '../../../../src/jobs/executor/executor-service.ts';
import type {
  KeptAttempt,
  ReadRequest,
  RunHandlers,
  Runner,
} from '../../../../src/processes/runner-client.ts';
import type { JobMessage, JobMessageOf, RunResult } from '../../../../src/protocol/jobs/jobs.ts';
import { STREAM_WINDOW_BYTES } from '../../../../src/protocol/streams/stream-mux.ts';
import { IDLE_AT_EXECUTOR } from '../../../fixtures/idle-services.ts';
import { PLAIN_ATTEMPT } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { FACTS, LOAD, NO_REQUIREMENTS } from '../rules/scheduling/nodes.ts';
import { JoinedMuxes, numbered } from '../../protocol/streams/joined-muxes.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

const folder = temporaryFolders();
const nodeId = (number: number): NodeId =>
  base32(new Uint8Array(33).fill(number)).slice(0, 52) as NodeId;
const SELF = nodeId(1);
const ORIGIN = nodeId(2);
const JOB: JobId = makeJobId(1, new Uint8Array(16));
const key = { job: JOB, attempt: 1 };
const command = { kind: 'line', line: 'make all' } as const;
const RESULT: RunResult = {
  outcome: { kind: 'exited', code: 3 },
  stdout_bytes: 10,
  stderr_bytes: 0,
  truncated: false,
  left_running: 0,
  duration_ms: 5,
};

/** A runner that does nothing by itself; what it is told is in `calls`. */
class StubRunner implements Runner {
  readonly instance = 'runner-1';
  readonly wire = new JoinedMuxes();
  readonly calls: string[] = [];
  readonly handlers = new Map<JobId, RunHandlers>();
  readonly reads: ReadRequest[] = [];
  readonly kept: KeptAttempt[];
  readonly steer: Runner['steer'] = () => Promise.resolve('ended');

  constructor(kept: readonly KeptAttempt[] = []) {
    this.kept = [...kept];
  }

  readonly mux = this.wire.first;
  run: Runner['run'] = (request, handlers) => {
    this.calls.push(
      `run ${request.durable ? 'durable' : 'foreground'} ${request.stdout_stream === null ? 'unread' : 'read'}`,
    );
    this.handlers.set(request.job, handlers);
  };
  adopt = ({ job }: AttemptKey, handlers: RunHandlers): void => {
    this.calls.push('adopt');
    this.handlers.set(job, handlers);
  };
  expect = (): void => void this.calls.push('expect');
  cancel = (): void => void this.calls.push('cancel');
  read: Runner['read'] = (request) => {
    this.reads.push(request);
    this.calls.push(
      `read ${request.stream} from ${request.offset}${request.holds ? ', holding' : ''}`,
    );
  };
  detach = (): void => void this.calls.push('detach');
  park = (): void => void this.calls.push('park');
  resumeStdin: Runner['resumeStdin'] = ({ job }, _stream, onOffset) => {
    if (job === JOB) this.calls.push('stdin');
    onOffset(7);
  };
  resize: Runner['resize'] = (_name, { columns, rows }) =>
    void this.calls.push(`resize ${columns}×${rows}`);
  acknowledge = (): void => void this.calls.push('acknowledge');
  drop = (): void => void this.calls.push('drop');
}

const reserve: JobMessageOf<'job.reserve'> = {
  t: 'job.reserve',
  ...key,
  dry_run: false,
  command,
  requires: NO_REQUIREMENTS,
  cwd: {
    path: '/work',
    home_relative: null,
    boot_id: null,
    device: '1',
    inode: '2',
    clean_commit: null,
    git_prefix: null,
  },
  tools: [],
  explicit: false,
  workspace: false,
  parent: null,
};

/** A daemon's executor, a link to its origin that can be cut, and a home that outlives it. */
class Rig {
  readonly sent: JobMessage[] = [];
  readonly audited: AuditEntry['event'][] = [];
  readonly loop = new MachineLoop((error) => {
    throw error;
  });
  link: JoinedMuxes | null = new JoinedMuxes();
  offersToReplace = 0;
  replacement = Promise.resolve();
  readonly executors: ExecutorService;
  readonly attempts: AttemptJournal;
  readonly runner: StubRunner;
  readonly restored: Promise<void>;

  constructor(
    home: string,
    runner: StubRunner,
    bounds: { readonly attemptsMax?: number } = {},
    workspaces: AttemptTrees | null = null,
  ) {
    this.runner = runner;
    const limits = {
      ageMsMax: 1e12,
      bytesMax: 1e12,
      attemptsMax: 100,
      logBytesMax: 1e6,
      ...bounds,
    };
    this.attempts = AttemptJournal.open(join(home, 'executor.journal'), limits, silentLogger);
    const executor = new Executor({
      slots: 1,
      self: () => SELF,
      share: { onBattery: false, yieldToOwner: true },
      facts: () => FACTS,
      load: () => LOAD,
      instance: () => runner.instance,
      newLeaseId: () => 'a'.repeat(26) as LeaseId,
    });
    this.executors = new ExecutorService({
      ...fakeNode({
        loop: this.loop,
        audit: { append: ({ event }: AuditEntry) => void this.audited.push(event) },
        runner: () => runner,
        self: () => SELF,
        facts: () => FACTS,
        nameIfKnown: () => 'other',
        mesh: () => ({ id: 'm'.repeat(52) }),
        home: { path: home, gitIdentities: '/nowhere', checkCodes: '/nowhere' },
        probe: { managers: { loginFor: (_job: string, login: object) => login } },
      }),
      executor,
      runnerHost: {
        isDueForReplacement: false,
        replaceIfOutdated: () => void (this.offersToReplace += 1),
        settledRunner: () => this.replacement.then(() => runner),
      },
      jobLinks: { origin: () => this.#end() },
      projects: { placeOfParent: () => null, preparer: { environmentAt: (_, env) => env } },
      originJobs: { environmentOf: () => null, keepsLeftovers: () => false },
      check: () => Promise.resolve({ ok: true, cwd: '/work', toolsFound: [] }),
      accessRefusal: () => null,
      attempts: this.attempts,
      ...IDLE_AT_EXECUTOR,
      ...(workspaces === null ? {} : { workspaces }),
    });
    this.restored = this.executors.restore();
  }

  #end() {
    const { link } = this;
    if (link === null) return null;
    return { mux: link.second, send: (message: JobMessage) => this.sent.push(message) > 0 };
  }

  /**
   * What the origin was told since the last time. The number after `attached` says how much of
   * stdin has arrived, which the stub runner gives as 7 if it is asked.
   */
  told(): string[] {
    return this.sent.splice(0).map((message) => {
      if (message.t === 'job.attached')
        return `attached ${message.running ? 'running' : 'over'} ${message.stdin_offset}`;
      return message.t === 'job.gone' ? `gone ${message.kind}` : message.t.slice(4);
    });
  }

  receive(message: JobMessage): void {
    this.executors.receive(ORIGIN, message);
  }

  async start(
    spec: { readonly durable?: boolean } = {},
    streams: JobMessageOf<'job.start'>['streams'] = null,
  ) {
    this.receive(reserve);
    await nextTurn();
    expect(this.told()).toEqual(['reserved']);
    const way = {
      env: {},
      umask: 18,
      timeout_ms: null,
      stdin: streams?.stdin !== null,
      ...PLAIN_ATTEMPT,
      ...spec,
    };
    const lease = 'a'.repeat(26) as LeaseId;
    const granted = { lease, cwd: '/work', streams, window_bytes: STREAM_WINDOW_BYTES };
    this.receive({ t: 'job.start', ...key, spec: { command, ...way }, ...granted });
  }

  end(): void {
    this.runner.handlers.get(JOB)?.onEnded(RESULT);
  }

  cut(): void {
    const { link } = this;
    this.link = null;
    link?.second.close();
    this.executors.linkDown(ORIGIN);
  }

  /** The origin asks over a new link, with these streams open at its end. */
  attach(streams: JobMessageOf<'job.attach'>['streams'], offset = 0): void {
    this.link ??= new JoinedMuxes();
    const offsets = { stdout_offset: offset, stderr_offset: 0, window_bytes: STREAM_WINDOW_BYTES };
    this.receive({ t: 'job.attach', ...key, instance: 'runner-1', streams, ...offsets });
  }

  /** As at SIGKILL: nothing is told to anybody. */
  async die(): Promise<void> {
    this.loop.stop();
    await this.executors.close();
  }
}

const STREAMS = { stdin: null, stdout: 1, stderr: 3 } as const;

describe('the executor service', () => {
  async function withBackgroundJob(): Promise<Rig> {
    const rig = new Rig(folder(), new StubRunner());
    await rig.start({ durable: true });
    return rig;
  }

  test('no slot is granted while the runner is being replaced', async () => {
    const rig = new Rig(folder(), new StubRunner());
    let finish = (): void => undefined;
    rig.replacement = new Promise((resolve) => (finish = resolve));
    rig.receive(reserve);
    await nextTurn();
    const meanwhile = rig.told();
    finish();
    await nextTurn();
    expect([meanwhile, rig.told()]).toEqual([[], ['reserved']]);
  });

  test('the runner is not replaced while an attempt has a lease', async () => {
    const rig = new Rig(folder(), new StubRunner());
    rig.receive(reserve);
    await nextTurn();
    const { offersToReplace } = rig;
    rig.receive({ ...reserve, attempt: 2 });
    await nextTurn();
    expect(rig.offersToReplace).toBe(offersToReplace);
  });

  test('a daemon that has closed its journal gives the runner no attempt that was pending', async () => {
    const runner = new StubRunner();
    const answers: (() => void)[] = [];
    runner.resumeStdin = (_key, _stream, onOffset) => void answers.push(() => onOffset(0));
    const rig = new Rig(folder(), runner);
    await rig.start();

    await rig.die();
    expect(answers).toHaveLength(1);
    answers[0]?.();

    expect(runner.calls).toEqual([]);
  });

  test('the executor service has a record of a job that it has given to the runner', async () => {
    const rig = await withBackgroundJob();
    expect(rig.runner.calls).toEqual(['run durable unread']);
    expect(rig.executors.records('')).toMatchObject([
      { job: JOB, state: 'running', background: true, origin: 'other' },
    ]);
    await rig.die();
  });

  test('the executor service lets the runner forget a job once its end is told', async () => {
    const rig = await withBackgroundJob();
    rig.runner.handlers.get(JOB)?.onStarted(1);
    rig.end();
    expect(rig.told()).toEqual(['started', 'ended']);
    expect(rig.runner.calls).toEqual(['run durable unread', 'acknowledge']);
    await rig.die();
  });

  test("the executor service keeps the record of a job after the origin's acknowledgement", async () => {
    const rig = await withBackgroundJob();
    rig.runner.handlers.get(JOB)?.onStarted(1);
    rig.end();
    rig.receive({ t: 'job.ack', ...key });
    expect(rig.attempts.records.get(key)?.end?.acked).toBe(true);
    expect(rig.executors.records(JOB)).toMatchObject([
      { state: 'finished', return_code: 3, reason: 'exited' },
    ]);
    expect(rig.audited).toEqual(['start', 'end']);
    await rig.die();
  });

  test('the executor service holds the output of a foreground job while its link is away', async () => {
    const rig = new Rig(folder(), new StubRunner());
    await rig.start({}, STREAMS);
    expect(rig.runner.calls).toEqual(['run foreground read']);
    rig.cut();
    expect(new Set(rig.runner.calls)).toEqual(new Set(['run foreground read', 'park']));
    expect(rig.executors.isRunning(JOB)).toBe(true);
    await rig.die();
  });

  test('over a new link, the executor service goes on from where the origin is in the output', async () => {
    const rig = new Rig(folder(), new StubRunner());
    await rig.start({}, STREAMS);
    rig.cut();
    rig.runner.calls.length = 0;
    rig.attach({ ...STREAMS, stdin: 5 }, 9);
    expect(rig.runner.calls).toEqual([
      'read stdout from 9, holding',
      'read stderr from 0, holding',
      'stdin',
    ]);
    expect(rig.told()).toEqual(['attached running 7']);
    await rig.die();
  });

  test('the executor service tells the end only after the last byte that was read again', async () => {
    const rig = new Rig(folder(), new StubRunner());
    await rig.start({}, STREAMS);
    rig.cut();
    rig.end();
    expect(rig.told()).toEqual([]);
    rig.attach(STREAMS);
    expect(rig.runner.calls.slice(-2)).toEqual(['read stdout from 0', 'read stderr from 0']);
    expect(rig.told()).toEqual(['attached over 0']);
    const received: number[] = [];
    const ignore = { onEnd: () => undefined, onAbort: () => undefined };
    for (const id of [STREAMS.stdout, STREAMS.stderr]) {
      rig.link?.first.openIncoming(id, STREAM_WINDOW_BYTES, {
        onData: (bytes) => received.push(...bytes),
        ...ignore,
      });
    }
    const [stdout, stderr] = rig.runner.reads.map(
      ({ stream_id: streamId, window_bytes: windowBytes }) =>
        rig.runner.wire.second.openOutgoing(streamId, windowBytes, {}),
    );
    stdout?.write(numbered(0, 10));
    stderr?.end();
    rig.runner.wire.deliverAll();
    expect(rig.told()).toEqual([]);
    stdout?.end();
    rig.runner.wire.deliverAll();
    expect(rig.told()).toEqual(['ended']);
    rig.link?.deliverAll();
    expect(Uint8Array.from(received)).toEqual(numbered(0, 10));
    await rig.die();
  });

  test('the executor service does not tell the end over a link that is gone', async () => {
    const rig = new Rig(folder(), new StubRunner());
    await rig.start({}, STREAMS);
    rig.cut();
    rig.attach(STREAMS);
    rig.cut();
    rig.end();
    rig.link = new JoinedMuxes();
    expect(rig.told()).toEqual(['attached running 0']);
    rig.attach(null);
    expect(rig.told()).toEqual(['attached over 0', 'ended']);
    await rig.die();
  });

  test('the executor service passes on detach, resize and cancel', async () => {
    const rig = new Rig(folder(), new StubRunner());
    await rig.start({}, STREAMS);
    rig.runner.calls.length = 0;
    rig.receive({ t: 'job.resize', ...key, size: { columns: 80, rows: 24 } });
    rig.receive({ t: 'job.detach', ...key });
    expect(rig.executors.cancel(JOB)).toBe(true);
    expect(rig.runner.calls).toEqual(['resize 80×24', 'detach', 'park', 'cancel']);
    rig.end();
    expect(rig.told()).toEqual(['ended']);
    expect(rig.executors.cancel(JOB)).toBe(false);
    await rig.die();
  });

  test('the executor service ends what runs for a node that is no member any more, also what is durable', async () => {
    const rig = new Rig(folder(), new StubRunner());
    await rig.start({ durable: true });
    rig.cut();
    const onlyMember = (member: NodeId) => (node: NodeId) => node === member;
    rig.executors.cancelNonMembers(onlyMember(ORIGIN));
    expect(rig.runner.calls).not.toContain('cancel');
    rig.executors.cancelNonMembers(onlyMember(SELF));
    expect(rig.runner.calls).toContain('cancel');
    await rig.die();
  });

  test('the executor service drops an attempt beyond its bound only when that has ended', async () => {
    const rig = new Rig(folder(), new StubRunner(), { attemptsMax: 0 });
    await rig.start({ durable: true });
    expect(rig.runner.calls).not.toContain('drop');
    rig.end();
    expect(rig.runner.calls).toContain('drop');
    expect(rig.executors.records(JOB)).toEqual([]);
    expect(rig.executors.droppedAt(JOB)).toBeGreaterThan(0);
    await rig.die();
  });
});

/** The home of a daemon that was killed while a job ran in the background. */
async function homeAfterCrash(): Promise<string> {
  const home = folder();
  const first = new Rig(home, new StubRunner());
  await first.start({ durable: true });
  await first.die();
  return home;
}

describe('a daemon that starts again', () => {
  test('a daemon that starts again takes up what runs, with its slot, before anybody is served', async () => {
    const home = await homeAfterCrash();
    const runner = new StubRunner([{ ...key, kind: 'running' }]);
    const second = new Rig(home, runner);
    await second.restored;
    expect(runner.calls).toEqual(['adopt']);
    expect(second.executors.runningJobs).toEqual([JOB]);
    second.receive({ ...reserve, job: makeJobId(2, new Uint8Array(16)) });
    await nextTurn();
    expect(second.told()).toEqual(['refused']);
    second.attach(null);
    expect(second.told()).toEqual(['attached running 0']);
    second.end();
    expect(second.told()).toEqual(['ended', 'slot_free']);
    expect(second.executors.records(JOB)).toMatchObject([{ return_code: 3 }]);
    await second.die();
  });

  test.each([
    {
      attempt: 'ended meanwhile',
      kept: [{ ...key, kind: 'ended', result: RESULT } as const],
      outcome: 'exited',
    },
    { attempt: 'the runner does not know', kept: [], outcome: 'unknown' },
  ])(
    'a daemon that starts again tells the outcome $outcome of an attempt that $attempt',
    async ({ kept, outcome }) => {
      const second = new Rig(await homeAfterCrash(), new StubRunner(kept));
      await second.restored;
      second.attach(null);
      const ended = second.sent.at(-1);
      expect(second.told()).toEqual(['attached over 0', 'ended']);
      expect(ended).toMatchObject({ outcome: { kind: outcome } });
      expect(second.executors.runningJobs).toEqual([]);
      await second.die();
    },
  );

  test.each([
    ['runs on', [{ ...key, kind: 'running' } as const]],
    ['ended meanwhile', [{ ...key, kind: 'ended', result: RESULT } as const]],
    ['nobody knows', []],
  ])(
    'a daemon that starts again lets go of the workspace of what %s when its end is written down, not before',
    async (_what, kept) => {
      const home = await homeAfterCrash();
      const calls: string[] = [];
      const ended = (): string =>
        second.attempts.records.get(key)?.end === null ? 'under way' : 'written down';
      const workspaces: AttemptTrees = {
        leaseEnded: () => undefined,
        tryDefer: () => false,
        begin: () => false,
        release: () => void calls.push(`release ${ended()}`),
        placeOf: () => null,
        changeListOf: () => undefined,
        wrappersOf: () => [],
        isInUse: () => true,
        changedDependencies: async () => ({}),
        collect: async () => void calls.push(`collect ${ended()}`),
        isInTrees: () => true,
        restore: async () => void calls.push('restore'),
      };
      const second: Rig = new Rig(home, new StubRunner(kept), {}, workspaces);
      await second.restored;
      second.end();
      await nextTurn();
      expect(calls).toEqual(['restore', 'collect under way', 'release written down']);
      second.attach(null);
      expect(second.sent.at(-1)).toMatchObject({ t: 'job.ended' });
      await second.die();
    },
  );

  test('a daemon that starts again ends what the runner has and its journal has not', async () => {
    const runner = new StubRunner([{ ...key, kind: 'running' }]);
    const rig = new Rig(folder(), runner);
    await rig.restored;
    expect(runner.calls).toEqual(['adopt', 'cancel']);
    rig.end();
    expect(runner.calls.slice(2)).toEqual(['acknowledge', 'drop']);
    rig.attach(null);
    expect(rig.told()).toEqual(['gone unknown']);
    await rig.die();
  });

  test('a daemon with a whole journal answers not_started for an attempt that never came', async () => {
    const rig = new Rig(folder(), new StubRunner());
    await rig.restored;
    rig.attach(null);
    expect(rig.told()).toEqual(['gone not_started']);
    await rig.die();
  });

  test('a daemon with a damaged journal answers unknown for an attempt that it does not find', async () => {
    const home = folder();
    await new Rig(home, new StubRunner()).die();
    writeFileSync(join(home, 'executor.journal'), 'this is no line of a journal\n');

    const damaged = new Rig(home, new StubRunner());
    await damaged.restored;
    damaged.attach(null);

    expect(damaged.told()).toEqual(['gone unknown']);
    await damaged.die();
  });
});
