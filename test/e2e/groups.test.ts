import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { GroupEvent, JobRecord, RunObject } from '../../src/client/types.ts';
import { PATIENT, type RunOptions, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { PLAIN_JOB } from '../fixtures/plain-spec.ts';
import { TypedLine } from '../fixtures/same-line.ts';
import { sized } from '../fixtures/soak.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

type Line = RunObject & { readonly arg: string };
/** A batch forms groups once its first items were short. */
const COUNT = sized(80, 32);
/** The item that is slow, fails or is denied. */
const ODD = COUNT / 2;
const NUMBERS = Array.from({ length: COUNT }, (_, at) => String(at + 1));

describe('short items of a batch go in groups', () => {
  let mesh: TestMesh;
  let root: string;
  let projects = 0;
  beforeAll(async () => {
    const env = { desk: PATIENT, peer: { MESHWORK_EXEC_DENY: 'rmdir' } };
    mesh = await TestMesh.start(['desk', 'peer'], { env, upFlags: { peer: ['--slots', '2'] } });
  });
  afterAll(() => mesh.stop());

  const desk = (): TestNode => mesh.node('desk');
  const record = (job: string): Promise<JobRecord> => desk().ask((api) => api.call('job', { job }));
  const listed = async () => (await desk().ask((api) => api.call('jobs', { all: true }))).jobs;
  const linesOf = (text: Buffer): Line[] =>
    text
      .toString()
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Line);

  function map(line: string, flags: readonly string[] = [], options: RunOptions = {}) {
    root = new TypedLine(mesh, `project-${++projects}`, { 'a.txt': 'a\n' }).root;
    const words = ['--json', 'map', '--on', 'peer', ...flags, '--', line];
    return desk().start(words, { cwd: root, input: NUMBERS.join('\n'), ...options });
  }

  /** Each item notes that it has run. The odd one then waits until `gate` exists. */
  function mapWithSlow() {
    const folder = mesh.folder(`marks-${projects}`);
    const gate = join(folder, 'gate');
    const log = join(folder, 'log');
    const wait = `echo $MESHWORK_JOB_ID > ${folder}/id; until [ -e ${gate} ]; do sleep 0.05; done`;
    const running = map(
      `n={}; echo $n >> ${log}; echo out $n; : > $n.made; if [ $n = ${ODD} ]; then ${wait}; fi`,
    );
    const idOfSlow = () =>
      until('it waits', () =>
        existsSync(`${folder}/id`)
          ? /\w{26}/.exec(readFileSync(`${folder}/id`, 'utf8'))?.[0]
          : undefined,
      );
    const ran = (): string[] =>
      readFileSync(log, 'utf8')
        .trim()
        .split('\n')
        .sort((a, b) => Number(a) - Number(b));
    return { running, idOfSlow, ran, open: () => writeFileSync(gate, '') };
  }

  const batchWithFailures = sharedRun(async () => {
    const earlierJobs = new Set((await listed()).map(({ job }) => job));
    const joblog = join(mesh.folder('logs'), 'joblog');
    const line =
      'n={}; echo out $n; echo $MESHWORK_JOB_ID >&2; pwd > $n.made; exit $((n % 7 == 0))';
    const { code, stdout } = await map(line, ['--joblog', joblog]).done;
    const lines = linesOf(stdout);
    const jobs = (await listed()).filter(({ job }) => !earlierJobs.has(job));

    // On a very busy machine no item is short, so this looks at whichever kind there is.
    const sample =
      jobs.findLast(({ group }) => group !== undefined) ?? (await record(lines[0]?.job_id ?? ''));
    const ofSample = lines.find((one) => one.job_id === sample.job);
    return { project: root, joblog, code, lines, jobs, sample, ofSample };
  });

  it('each item of a group has its own end and output', async () => {
    const { code, lines } = await batchWithFailures();
    expect(code).toBe(Math.floor(COUNT / 7));
    expect(lines).toMatchObject(
      NUMBERS.map((n, at) => ({
        arg: n,
        stdout: `out ${n}\n`,
        stderr: `${lines[at]?.job_id}\n`,
        return_code: Number(+n % 7 === 0),
        notices: [],
      })),
    );
  });

  it('each item of a group has its own changed files', async () => {
    const { project, lines, sample, ofSample } = await batchWithFailures();
    for (const { arg, changes } of lines) expect(changes.returned).toContain(`${arg}.made`);
    expect(readFileSync(join(project, `${COUNT}.made`), 'utf8')).toBe(`${project}\n`);
    expect(await desk().must(['diff', sample.job])).toContain(`${ofSample?.arg}.made`);
  });

  it('each item of a group has its own line in the joblog', async () => {
    const { joblog } = await batchWithFailures();
    const linesBelowHead = readFileSync(joblog, 'utf8').trim().split('\n').slice(1);
    expect(linesBelowHead).toHaveLength(COUNT);
  });

  it('each item of a group has its own record', async () => {
    const { lines, jobs, sample, ofSample } = await batchWithFailures();
    expect(jobs.map(({ job }) => job).sort()).toEqual(lines.map(({ job_id: job }) => job).sort());
    expect(sample.command).toContain(`n=${ofSample?.arg};`);
  });

  it('an item of a group has its own log, on both nodes', async () => {
    const { sample, ofSample } = await batchWithFailures();
    expect(await mesh.node('peer').must(['logs', '--stream', 'stdout', sample.job])).toBe(
      ofSample?.stdout,
    );
    const merged = await desk().must(['logs', sample.job]);
    expect(merged).toHaveLength(`${ofSample?.stdout}${ofSample?.stderr}`.length);
  });

  it('an item of a group has its own line in the audit log', async () => {
    const { ofSample } = await batchWithFailures();
    expect(readFileSync(join(mesh.node('peer').home, 'audit.log'), 'utf8')).toContain(
      `"command":"n=${ofSample?.arg}; echo out $n;`,
    );
  });

  const slowItemCancelled = sharedRun(async () => {
    const { running, idOfSlow, ran } = mapWithSlow();
    const job = await idOfSlow();
    await until(
      'all others are home',
      () => readdirSync(root).filter((name) => name.endsWith('.made')).length >= COUNT - 1,
    );
    await until(
      'those before it are printed',
      () => linesOf(running.stdoutSoFar()).length === ODD - 1,
    );
    const { command } = await record(job);
    const log = await desk().must(['logs', job]);
    await desk().must(['cancel', job]);
    const lines = linesOf((await running.done).stdout);
    return { job, command, log, lines, itemsThatRan: ran() };
  });

  it('a slow item of a group holds up no other', async () => {
    // The run cancels the slow item only once the files of all others have come home.
    const { itemsThatRan } = await slowItemCancelled();
    expect(itemsThatRan).toEqual(NUMBERS);
  });

  it('a slow item of a group can be read by its id', async () => {
    const { command, log } = await slowItemCancelled();
    expect(command).toContain(`n=${ODD};`);
    expect(log).toBe(`out ${ODD}\n`);
  });

  it('a slow item of a group can be cancelled alone, by its id', async () => {
    const { job, lines } = await slowItemCancelled();
    expect(lines.map(({ reason }) => reason)).toEqual(
      NUMBERS.map((n) => (Number(n) === ODD ? 'cancelled' : 'exited')),
    );
    expect(lines[ODD - 1]?.job_id).toBe(job);
  });

  it.each(['desk', 'peer'])(
    'no item of a group runs twice although the daemon of %s crashes',
    async (name) => {
      const { running, idOfSlow, ran, open } = mapWithSlow();
      await idOfSlow();
      await mesh.node(name).crash();
      await mesh.node(name).up();
      open();
      const { stdout, code } = await running.done;
      const lines = linesOf(stdout);
      // A submission that the daemon had not answered may be lost. It is never run twice.
      const done = lines.filter(({ reason }) => reason === 'exited');
      expect({ items: lines.length, code, itemsThatRan: ran() }).toEqual({
        items: COUNT,
        code: Math.min(101, COUNT - done.length),
        itemsThatRan: [...new Set(ran())],
      });
      expect(done.map(({ arg }) => arg)).toEqual(
        expect.arrayContaining(name === 'peer' ? NUMBERS : [String(ODD)]),
      );
      for (const { arg, stdout: text, notices } of done) {
        expect(existsSync(join(root, `${arg}.made`))).toBe(true);
        if (notices.length === 0) expect(text).toBe(`out ${arg}\n`);
      }
      await mesh.linked();
    },
  );

  it('items of a group run one after the other with -j 1, and none after a failure with --halt', async () => {
    const log = join(mesh.folder('order'), 'log');
    const { code } = await map(`echo {} >> ${log}; [ {} != ${ODD} ]`, [
      '-j',
      '1',
      '--halt',
      'soon,fail=1',
    ]).done;
    expect({ code, itemsThatRan: readFileSync(log, 'utf8').trim().split('\n') }).toEqual({
      code: 1,
      itemsThatRan: NUMBERS.slice(0, ODD),
    });
  });

  // On a busy machine `map` finds no item short. This group is sent whatever the machine does, and
  // begins at least one.
  it('the last item that ran of a group from a client has its own record, log and line in the audit log', async () => {
    const commands = ['a', 'b', 'c'].map(
      (word) => ({ kind: 'line', line: `echo sent-${word}` }) as const,
    );
    const requires = { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null };
    const place = {
      cwd: mesh.folder('sent'),
      requires,
      target: { kind: 'node', node: 'peer' } as const,
    };
    const plain = { ...PLAIN_JOB, ...place, env: {}, umask: 0o22, timeout_ms: null, stdin: false };
    const runs = new Map<number, RunObject>();
    const onGroupEvent = (event: GroupEvent): void =>
      void (event.kind === 'item' && runs.set(event.index, event.run));
    const io = { stdin: null, onStdout: () => undefined, onStderr: () => undefined, onGroupEvent };
    const spec = {
      ...plain,
      command: { kind: 'line', line: 'true' } as const,
      group: { commands, halts: false },
    };
    const whole = await desk().ask((api) => api.submit(spec, io).result);
    const job = runs.get(runs.size - 1)?.job_id ?? '';
    const command = commands[runs.size - 1]?.line ?? '';
    expect(await record(job)).toMatchObject({ group: whole.job_id, command, return_code: 0 });
    expect(`echo ${await desk().must(['logs', job])}`).toBe(`${command}\n`);
    expect(readFileSync(join(mesh.node('peer').home, 'audit.log'), 'utf8')).toContain(
      `"command":"${command}"`,
    );
  });

  it('of a group, only the item that the node denies is refused', async () => {
    const input = NUMBERS.map((n) => (Number(n) === ODD ? 'rmdir' : 'true')).join('\n');
    const lines = linesOf((await map('{} x', [], { input }).done).stdout);
    expect(lines.flatMap(({ success }, at) => (success === true ? [] : at + 1))).toEqual([ODD]);
    expect(JSON.stringify(lines[ODD - 1])).toContain('exec.deny');
  });
});
