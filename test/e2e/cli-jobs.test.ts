import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { connectDaemon } from '../../src/client/api-client.ts';
import { isRunning, resolveHome } from '../../src/client/daemon-control.ts';
import { NEW_SESSION } from '../fixtures/new-session.ts';
import { PATIENT, processesNamed, sleepWords, TestMesh, type Ran } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { lineSpec, SHIPPED } from '../fixtures/plain-spec.ts';
import { endOf, jobsAt, logOf } from '../fixtures/side-steps.ts';
import { withoutWaitNote } from '../fixtures/wait-note.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** Jobs that outlive their client, from three nodes; `map` with its log. */
let mesh: TestMesh;
let folder: string;
const NODES = ['origin', 'peer', 'third'] as const;

beforeAll(async () => {
  mesh = await TestMesh.start([...NODES], { env: { origin: PATIENT, third: PATIENT } });
  folder = mesh.folder('ground');
});

afterAll(() => mesh.stop());

const cli = (node: string, args: readonly string[], input?: string): Promise<Ran> =>
  mesh.node(node).run(args, { cwd: folder, ...(input === undefined ? {} : { input }) });
const must = (node: string, args: readonly string[]): Promise<string> =>
  mesh.node(node).must(args, { cwd: folder });
const lines = (ran: Ran): unknown[] =>
  ran.stdout
    .toString()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);

async function background(line: string, ...flags: readonly string[]): Promise<string> {
  const id = (await must('origin', ['run', '--background', ...flags, '--', line])).trimEnd();
  expect(id).toMatch(/^[0-9A-HJKMNP-TV-Z]{26}$/);
  return id;
}

const waitFile = (name: string): string =>
  `until [ -e ${join(folder, name)} ]; do sleep 0.05; done`;
const allow = (name: string): void => writeFileSync(join(folder, name), '');

describe('a background job', () => {
  async function lookFrom(node: string, id: string) {
    // A node that is too busy to answer in time is left out of one list, and is in the next.
    const listed = await until(`it is listed at ${node}`, async () => {
      const report = JSON.parse(await must(node, ['jobs', '--json'])) as {
        jobs: { job_id: string; state: string }[];
      };
      return report.jobs.find(({ job_id }) => job_id === id);
    });
    const isShown = async (): Promise<boolean> =>
      /running +peer .* origin +echo begun/.test(await must(node, ['jobs']));
    await until(`it is shown at ${node}`, isShown);
    return { node, listed, stderr: await must(node, ['logs', '--stream', 'stderr', id]) };
  }

  const seenFromEveryNode = sharedRun(async () => {
    const line = `echo begun; echo odd >&2; ${waitFile('go-on')}; echo done; exit 7`;
    const id = await background(line, '--on', 'peer');
    await expect.poll(() => logOf(mesh.node('origin'), id)).toContain('begun\n');
    await expect.poll(() => logOf(mesh.node('origin'), id, 'stderr')).toBe('odd\n');
    const looks = [];
    for (const node of NODES) looks.push(await lookFrom(node, id));

    const following = NODES.map((node) =>
      cli(node, ['logs', '-f', '--stream', 'stdout', id.slice(0, 20)]),
    );
    const waiting = NODES.map((node) => cli(node, ['wait', id.toLowerCase()]));
    allow('go-on');
    return { looks, followed: await Promise.all(following), waited: await Promise.all(waiting) };
  });

  it('a background job is listed as running by every node, after its client has ended', async () => {
    const { looks } = await seenFromEveryNode();
    for (const { node, listed } of looks) {
      expect(listed, node).toMatchObject({
        state: 'running',
        background: true,
        origin: 'origin',
        executed_on: 'peer',
      });
    }
  });

  it('every node shows one stream of a background job that runs', async () => {
    const { looks } = await seenFromEveryNode();
    for (const { node, stderr } of looks) expect(stderr, node).toBe('odd\n');
  });

  it('every node follows a background job to its end, by the beginning of its id', async () => {
    const { followed } = await seenFromEveryNode();
    for (const { code, stdout } of followed)
      expect({ code, out: stdout.toString() }).toEqual({ code: 0, out: 'begun\ndone\n' });
  });

  it('`wait` gives the exit code of a background job on every node, by its id in small letters', async () => {
    const { waited } = await seenFromEveryNode();
    for (const { code } of waited) expect(code).toBe(7);
  });

  const UNMET_NEED = ['--background', '--on', 'peer', '--need', 'tool:no-such-tool'];

  it('a background job that the named node refuses is refused at once: no id, the reason, and 125', async () => {
    const ran = await cli('origin', ['run', ...UNMET_NEED, '--', 'true']);
    expect({ code: ran.code, out: ran.stdout.toString() }).toEqual({ code: 125, out: '' });
    expect(ran.stderr.toString()).toMatch(/peer: has no no-such-tool .*\[no_capable_node\]/);
  });

  it('a background job that is refused is a finished run object with --json', async () => {
    const json = await cli('origin', ['run', '--json', ...UNMET_NEED, '--', 'true']);
    expect(JSON.parse(json.stdout.toString())).toMatchObject({
      state: 'finished',
      reason: 'refused',
      attempts: 0,
    });
    expect(json.code).toBe(125);
  });

  const begunAndAwaited = sharedRun(async () => {
    const line = `echo out; echo err >&2; ${waitFile('was-told')}; exit 4`;
    const text = await must('origin', ['run', '--background', '--json', '--', line]);
    const begun = JSON.parse(text) as { job_id: string };
    allow('was-told');
    return { begun, waited: await cli('third', ['wait', '--json', begun.job_id]) };
  });

  it('a background job with --json is the unfinished run object, and says what to call', async () => {
    const { begun } = await begunAndAwaited();
    expect(begun).toMatchObject({ return_code: null, success: null, reason: null });
    expect(begun).toMatchObject({ next: expect.stringContaining(begun.job_id) });
  });

  it('`wait --json` gives the finished run object of a background job', async () => {
    const { begun, waited } = await begunAndAwaited();
    expect(waited.code).toBe(4);
    expect(JSON.parse(waited.stdout.toString())).toMatchObject({
      job_id: begun.job_id,
      state: 'finished',
      return_code: 4,
      reason: 'exited',
      stdout: 'out\n',
      stderr: 'err\n',
    });
  });

  it('a background job has an empty stdin', async () => {
    const ran = await cli('origin', ['run', '--background', '--', 'cat; echo end'], 'not for it\n');
    const id = ran.stdout.toString().trim();
    expect((await cli('origin', ['wait', id])).code).toBe(0);
    expect(await must('origin', ['logs', id])).toBe('end\n');
  });
});

describe('logs', () => {
  it('logs from an offset are the tail from that byte, on every node', async () => {
    const id = await background('seq 100000', '--on', 'peer');
    await endOf(mesh.node('origin'), id);
    const whole = Buffer.from(
      Array.from({ length: 100_000 }, (_, index) => `${index + 1}\n`).join(''),
    );
    for (const [index, offset] of [
      0,
      1,
      300_000,
      whole.byteLength - 1,
      whole.byteLength,
    ].entries()) {
      const ran = await cli(NODES[index % 3] ?? '', ['logs', '--since-offset', String(offset), id]);
      expect(ran.stdout.equals(whole.subarray(offset))).toBe(true);
    }
  });

  it('`logs --json` prints lines whose texts and offsets make up the output', async () => {
    const id = await background(`printf 'aü€😀%.0s' $(seq 5000)`, '--on', 'peer');
    const ran = await cli('third', ['logs', '-f', '--json', '--stream', 'stdout', id]);
    const all = lines(ran) as {
      offset: number;
      bytes: number;
      text: string;
      next_offset: number;
      ended: boolean;
    }[];
    expect(all.at(-1)).toMatchObject({ job_id: id, next_offset: 50_000, ended: true });
    const pieces = all.slice(0, -1);
    expect(pieces.map(({ text }) => text).join('')).toBe('aü€😀'.repeat(5000));
    let next = 0;
    for (const { offset, bytes, text } of pieces) {
      expect({ offset, bytes }).toEqual({ offset: next, bytes: Buffer.byteLength(text) });
      next += bytes;
    }
  });

  it.each([
    [['logs', 'ZZZZZZZZ'], 'job_unknown', /ZZZZZZZZ/],
    [['logs', 'x'], 'job_unknown', /no job id.*at least 4/],
    [['wait', '../x'], 'job_unknown', /no job id/],
    [['cancel', 'ZZZZZZZZ'], 'job_unknown', /ZZZZZZZZ/],
    [['logs', '--stream', 'stdin', 'ZZZZ'], 'bad_argument', /--stream stdin/],
    [['logs', '--since-offset', '-1', 'ZZZZ'], 'offset_out_of_range', /count from 0/],
    [['logs', '--since-offset', 'x', 'ZZZZ'], 'bad_argument', /--since-offset x/],
  ])('the words %j about a job are refused with %s', async (args, code, message) => {
    for (const json of [[], ['--json']]) {
      const ran = await cli('third', [...json, ...args]);
      expect(ran.code).toBe(125);
      expect(ran.stderr.toString()).toContain(`[${code}]`);
      expect(ran.stderr.toString()).toMatch(message);
      if (json.length > 0)
        expect(JSON.parse(ran.stdout.toString())).toMatchObject({ error: { code } });
    }
  });

  const twoJobs = sharedRun(async () => {
    const first = await background('echo x');
    const second = await background('echo y');
    await endOf(mesh.node('origin'), first);
    return { first, second };
  });

  it('`logs` says that an offset is past the end', async () => {
    const { first } = await twoJobs();
    const past = await cli('third', ['logs', '--since-offset', '99', first]);
    expect(past.stderr.toString()).toMatch(/99.*past the end.*\[offset_out_of_range\]/);
  });

  it('a beginning that the ids of several jobs share is refused with those ids', async () => {
    const { first, second } = await twoJobs();
    const both = await cli('third', ['wait', first.slice(0, 4)]);
    expect(both.stderr.toString()).toMatch(/\[job_ambiguous\]/);
    expect(both.stderr.toString()).toContain(second.slice(0, 8));
  });

  it('Ctrl-C of `logs` or `wait` leaves the job alone', async () => {
    const id = await background(`echo up; ${waitFile('after-ctrl-c')}; exit 6`, '--on', 'peer');
    const following = mesh.node('third').start(['logs', '-f', id]);
    const waiting = mesh.node('third').start(['wait', id]);
    await until('it follows', () => following.stdoutSoFar().toString() === 'up\n');
    for (const { child } of [following, waiting]) child.kill('SIGINT');
    await Promise.all([following.done, waiting.done]);
    allow('after-ctrl-c');
    expect((await cli('third', ['wait', id])).code).toBe(6);
  });
});

describe('cancel', () => {
  const cancelledFromThird = sharedRun(async () => {
    const words = sleepWords();
    const id = await background(
      `trap '' TERM; (${NEW_SESSION} ${words} &); ${words} & ${words}`,
      '--on',
      'peer',
    );
    await until(
      'the tree runs',
      () => processesNamed(words).filter(({ args }) => args === words).length === 3,
    );
    const ran = await cli('third', ['cancel', id]);
    return { id, ran, left: processesNamed(words) };
  });

  it('`cancel` from a third node returns once no process is left', async () => {
    const { id, ran, left } = await cancelledFromThird();
    expect({ code: ran.code, out: ran.stdout.toString(), err: ran.stderr.toString() }).toEqual({
      code: 0,
      out: `cancelled on peer: ${id}; its process tree is gone\n`,
      err: '',
    });
    expect(left).toEqual([]);
  });

  it('`wait` says that a job was cancelled', async () => {
    const { id } = await cancelledFromThird();
    const waited = await cli('origin', ['wait', id]);
    expect({ code: waited.code, err: waited.stderr.toString() }).toEqual({
      code: 130,
      err: 'meshwork: the job was cancelled on peer\n',
    });
  });

  const sleeping = (): Promise<string> => background(sleepWords(), '--on', 'peer');

  it('`cancel` ends several jobs, and names each once, in the order given', async () => {
    const ids = [await sleeping(), await sleeping()];
    const printed = await must('third', ['cancel', ...ids, ...ids]);
    expect(printed.match(/\w{26}/g)).toEqual(ids);
  });

  it('`stop --json` ends the other jobs although one id is unknown', async () => {
    const id = await sleeping();
    const ran = await cli('third', ['--json', 'stop', 'ZZZZZZZZ', id]);
    expect({ code: ran.code, lines: lines(ran) }).toMatchObject({
      code: 125,
      lines: [{ error: { code: 'job_unknown' } }, { job_id: id, reason: 'cancelled' }],
    });
  });

  it('`cancel` refuses a job that is cancelled already', async () => {
    const { id } = await cancelledFromThird();
    const again = await cli('third', ['cancel', id]);
    expect(again.code).toBe(125);
    expect(again.stderr.toString()).toMatch(/cancelled.*\[job_finished\]/s);
  });
});

describe('run', () => {
  it('--merge keeps the order of both streams', async () => {
    const line = 'for i in 1 2 3 4 5 6 7 8; do echo out $i; echo err $i >&2; done';
    const ran = await cli('origin', ['run', '--merge', '--on', 'peer', '--', line]);
    const expected = [1, 2, 3, 4, 5, 6, 7, 8].flatMap((i) => [`out ${i}\n`, `err ${i}\n`]).join('');
    expect({ out: ran.stdout.toString(), err: ran.stderr.toString() }).toEqual({
      out: expected,
      err: '',
    });
  });
});

describe('restart', () => {
  afterEach(() => mesh.linked());

  const NUMBERS = Array.from({ length: 40 }, (_, index) => `${index + 1}\n`).join('');

  const restartedDuringJobs = sharedRun(async () => {
    const line = `for i in $(seq 40); do echo $i; sleep 0.05; done; exit 5`;
    const attached = mesh.node('third').start(['run', '--on', 'peer', '--', line], { cwd: folder });
    const id = await background(line, '--on', 'third');
    await until('it runs', () => attached.stdoutSoFar().toString().includes('3\n'));

    const before = await mesh.node('third').status();
    const said = await must('third', ['restart']);
    const after = await mesh.node('third').status();

    const ran = await attached.done;
    const waited = await cli('origin', ['wait', id]);
    return { before, said, after, ran, waited, log: await must('origin', ['logs', id]) };
  });

  it('`restart` starts another daemon with the same flags', async () => {
    const { before, said, after } = await restartedDuringJobs();
    expect(said).toMatch(/^restarted: pid \d+/);
    expect(after.daemon_pid).not.toBe(before.daemon_pid);
    expect(after.nodes.find((node) => node.id === after.local_node)).toMatchObject({
      name: 'third',
      slots: 4,
    });
  });

  it('an attached client sees every byte once across a `restart` of its daemon', async () => {
    const { ran } = await restartedDuringJobs();
    expect({ code: ran.code, out: ran.stdout.toString(), err: ran.stderr.toString() }).toEqual({
      code: 5,
      out: NUMBERS,
      err: '',
    });
  });

  it('`restart` lets the jobs of its node run on', async () => {
    const { waited, log } = await restartedDuringJobs();
    expect(waited.code).toBe(5);
    expect(log).toBe(NUMBERS);
  });

  it('`restart` has new commands wait for the next daemon', async () => {
    const restart = mesh.node('third').start(['restart'], { cwd: folder });
    const ends = new Set<string>();
    const state = { isOver: false };
    void restart.done.finally(() => (state.isOver = true));
    while (!state.isOver) {
      const { code, stderr } = await cli('third', ['run', '--local', '--', 'exit 7']);
      ends.add(code === 7 ? 'ran' : `${code}: ${stderr.toString()}`);
    }
    expect((await restart.done).code).toBe(0);
    expect([...ends]).toEqual(['ran']);
  });

  it('`restart` runs each command once that reaches the daemon right before, right after or long after it', async () => {
    const node = mesh.node('third');
    const api = await connectDaemon(resolveHome(node.home, {}).controlSocket);
    const ignore = (): void => undefined;
    const submit = (name: string) => {
      const spec = lineSpec(`echo ${name} >> once; exit 7`, {
        cwd: folder,
        target: { kind: 'local' },
        sync: SHIPPED,
      });
      return api.submit(spec, { stdin: null, onStdout: ignore, onStderr: ignore }).result;
    };
    const before = submit('before');
    const released = api.call('restart', {});
    const after = submit('after');
    const late = api.whenClosed.then(() => submit('late'));
    const results = Promise.allSettled([before, after, late]);
    const { pid } = api.daemon;
    await released;
    await until('the daemon has ended', () => !isRunning(pid));
    await node.up();
    expect(await results).toMatchObject(
      [before, after, late].map(() => ({ value: { return_code: 7 } })),
    );
    api.close();
    expect(readFileSync(join(folder, 'once'), 'utf8').trim().split('\n').toSorted()).toEqual([
      'after',
      'before',
      'late',
    ]);
  });

  it('`restart` with settings that the next daemon would refuse leaves the one that runs', async () => {
    const before = await mesh.node('third').status();
    const file = join(mesh.node('third').home, 'config.toml');
    writeFileSync(file, '[jobs]\nkeep_mx = 10\n');
    try {
      const ran = await cli('third', ['restart']);
      expect({ code: ran.code, err: ran.stderr.toString() }).toMatchObject({
        code: 125,
        err: expect.stringMatching(/keep_max.*goes on as it was \[bad_config\]/),
      });
    } finally {
      rmSync(file);
    }
    expect((await mesh.node('third').status()).daemon_pid).toBe(before.daemon_pid);
  });
});

describe('a job that waits for a slot', () => {
  it('a job that waits for a slot goes on with its stdin when the daemon of its node is restarted, and again once it runs', async () => {
    const { nodes } = await mesh.node('origin').status();
    const all = ['run', '--local', '--cpus', String(nodes[0]?.['cores']), '--'];
    const first = mesh
      .node('origin')
      .start([...all, `echo up; ${waitFile('free')}`], { cwd: folder });
    await until('the first one runs', () => first.stdoutSoFar().toString() === 'up\n');
    const inputs = [undefined, '', 'hello\n', 'x'.repeat(3_000_000)];
    const queued = inputs.map((input) =>
      mesh
        .node('origin')
        .start([...all, 'cat'], { cwd: folder, ...(input === undefined ? {} : { input }) }),
    );
    const line = `cat; echo up; ${waitFile('free-again')}`;
    const second = mesh.node('origin').start([...all, line], { cwd: folder, input: 'hello\n' });
    const waiting = async (): Promise<boolean> =>
      (await jobsAt(mesh.node('origin'))).filter(({ state }) => state === 'queued').length === 5;
    await until('the others wait', waiting);
    await expect
      .poll(async () => (await must('origin', ['jobs'])).match(/queued/g))
      .toHaveLength(5);
    await must('origin', ['restart']);
    allow('free');
    expect((await first.done).code).toBe(0);
    await until('the second one runs', () => second.stdoutSoFar().toString() === 'hello\nup\n');
    await must('origin', ['restart']);
    await until('it goes on', async () =>
      /running +origin .*cat; echo up/.test(await must('origin', ['jobs'])),
    );
    allow('free-again');
    const ran = await second.done;
    const err = withoutWaitNote(ran.stderr.toString());
    expect({ code: ran.code, err }).toEqual({ code: 0, err: '' });
    const ended = await Promise.all(queued.map(({ done }) => done));
    expect(ended.map(({ code, stdout }) => ({ code, bytes: stdout.byteLength }))).toEqual(
      inputs.map((input = '') => ({ code: 0, bytes: input.length })),
    );
    await mesh.linked();
  });
});

describe("map's log", () => {
  const log = () => join(folder, 'log');
  const seqs = () =>
    readFileSync(log(), 'utf8')
      .trimEnd()
      .split('\n')
      .slice(1)
      .map((line) => Number(line.split('\t')[0]))
      .sort((a, b) => a - b);

  const haltedAndResumed = sharedRun(async () => {
    const args = Array.from({ length: 30 }, (_, index) => String(index + 1));
    // Those behind the failure wait: however late it is told, no more of them can have ended than
    // were beside it.
    const line =
      'echo ran {}; [ {} -lt 3 ] || until [ {} = 3 ] || [ -e fixed ]; do sleep 0.05; done; [ {} != 3 ] || [ -e fixed ]';
    const map = (...flags: string[]): Promise<Ran> =>
      cli('origin', ['map', '-j', '2', '--joblog', log(), ...flags, '--', line, ':::', ...args]);
    const halted = await map('--halt', 'now,fail=1');
    const loggedAtHalt = seqs();

    allow('fixed');
    const succeeded = new Set(
      readFileSync(log(), 'utf8')
        .split('\n')
        .filter((row) => /\t0\t0\techo ran/.test(row))
        .map((row) => Number(row.split('\t')[0])),
    );
    const unfinished = args.filter((arg) => !succeeded.has(Number(arg)));
    const resumed = await map('--resume-failed');

    // As an editor of Windows saves it.
    writeFileSync(log(), `\uFEFF${readFileSync(log(), 'utf8').trimEnd().replaceAll('\n', '\r\n')}`);
    const resumedAfterEdit = await map('--resume-failed');
    rmSync(log());
    return { halted, loggedAtHalt, unfinished, resumed, resumedAfterEdit };
  });

  it('--halt now,fail=1 stops the rest of a batch', async () => {
    const { halted, loggedAtHalt } = await haltedAndResumed();
    expect(halted.code).toBe(1);
    expect(halted.stderr.toString()).toMatch(/--halt: 1 of \d+ jobs failed/);
    // These are the two that passed, the one that failed, and the one that ran beside it.
    expect(loggedAtHalt.length).toBeLessThanOrEqual(4);
  });

  it('--resume-failed runs exactly the failures and what never ran', async () => {
    const { unfinished, resumed } = await haltedAndResumed();
    expect(resumed.code).toBe(0);
    expect(resumed.stdout.toString()).toBe(unfinished.map((arg) => `ran ${arg}\n`).join(''));
  });

  it('--resume-failed reads a joblog that an editor of Windows has saved', async () => {
    const { code, stdout } = (await haltedAndResumed()).resumedAfterEdit;
    expect({ code, out: stdout.toString() }).toEqual({ code: 0, out: '' });
  });

  const mapWithBar = sharedRun(() =>
    cli('origin', ['map', '--bar', '--', 'exit {}', ':::', '0', '1']),
  );

  it('--bar writes nothing to stdout', async () => {
    expect((await mapWithBar()).stdout.toString()).toBe('');
  });

  it('--bar ends with a line that counts the jobs and their failures', async () => {
    expect((await mapWithBar()).stderr.toString()).toMatch(
      /(^|\n)\[#{24}\] 100% 2\/2, 1 failed, [^\n]*\n$/,
    );
  });

  it('--bar writes no escape codes where stderr is no terminal', async () => {
    expect((await mapWithBar()).stderr.toString()).not.toContain('\u001B');
  });

  it('--bar ends with the share that was done when Ctrl-C came', async () => {
    const words = [
      'map',
      '--bar',
      '--',
      'echo {}; [ {} = 0 ] || sleep 98765',
      ':::',
      '0',
      '1',
      '2',
    ];
    const ended = mesh.node('origin').start(words, { cwd: folder });
    await until('the first has ended', () => ended.stdoutSoFar().toString() === '0\n');
    ended.child.kill('SIGINT');
    const { code, stderr } = await ended.done;
    expect({ code, err: stderr.toString() }).toEqual({
      code: 130,
      err: expect.stringMatching(/\] 33% 1\/3, [^\n]*\n$/),
    });
  });
});
