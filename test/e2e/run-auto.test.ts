import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { run, TestMesh, type Ran, type RunOptions } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { jobsAt } from '../fixtures/side-steps.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** `run --auto`, as a coding agent's hook calls it. */
const SLOTS = 2;
let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  const upFlags = { desk: ['--slots', String(SLOTS)], tower: ['--slots', String(SLOTS)] };
  const env = { desk: { MESHWORK_CLASSES_HEAVY: 'perl gate.pl' } };
  mesh = await TestMesh.start(['desk', 'tower'], { upFlags, env });
  folder = project('app', 'all:\n\t@echo "made in job $$MESHWORK_JOB_ID"; cat\n');
});
afterAll(() => mesh.stop());

function project(name: string, makefile: string, settings = ''): string {
  const root = mesh.folder(name);
  writeFileSync(join(root, '.meshwork.toml'), settings);
  writeFileSync(join(root, 'Makefile'), makefile);
  return root;
}

const auto = (line: string, options: RunOptions = {}): Promise<Ran> =>
  mesh.node('desk').run(['run', '--auto', '--', line], { cwd: folder, ...options });

const told = ({ code, stdout, stderr }: Ran) => ({
  code,
  out: stdout.toString(),
  said: stderr.toString(),
});

describe('what is not heavy', () => {
  it("a command of `run --auto` that is not heavy runs without a job, with the caller's streams and directory and its own exit code", async () => {
    const ran = await auto('echo "$PPID $MESHWORK_JOB_ID"; pwd; cat; exit 7', {
      input: 'typed',
      env: { X: '1' },
    });
    expect(told(ran)).toEqual({
      code: 7,
      out: expect.stringMatching(/^\d+ \n.*\/app\ntyped$/),
      said: '',
    });
  });

  it('a command of `run --auto -n` that is not heavy runs without a job, and without input', async () => {
    const words = ['run', '--auto', '-n', '--', 'echo "<$MESHWORK_JOB_ID>"; cat'];
    const ran = await mesh.node('desk').run(words, { cwd: folder, input: 'typed' });
    expect(told(ran).out).toBe('<>\n');
  });

  it('a command of `run --auto` that is not heavy ends as its signal says', async () => {
    expect((await auto('kill -TERM $$')).code).toBe(143);
  });

  it('a command of `run --auto` that goes on after Ctrl-C is not abandoned at the next signal', async () => {
    const signalsMeshwork = 'kill -INT $PPID; kill -TERM $PPID';
    const waits = 'for step in $(seq 300); do sleep 0.1; done';
    expect((await auto(`trap 'exit 7' TERM; ${signalsMeshwork}; ${waits}`)).code).toBe(7);
  });
});

describe('a heavy command', () => {
  it('a heavy command runs as a job that adds to its output in a pipe at most that it ran elsewhere', async () => {
    const ran = told(await auto('make', { input: 'given' }));
    expect(ran).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^made in job \w{26}\ngiven$/),
    });
    expect(ran.said).toMatch(/^(?:meshwork: ran on tower\n)?$/);
  });

  it('a heavy command that fails keeps its exit code, with or without a second try here', async () => {
    const failed = told(await auto('make', { cwd: project('failing', 'all:\n\t@exit 3\n') }));
    expect(failed).toMatchObject({
      code: 2,
      said: expect.stringMatching(
        /^make: .*Error 3\n(?:make: .*Error 3\nmeshwork: it failed on tower .* and then here too.*\n)?$/,
      ),
    });
  });

  it('a heavy command tells a pipe of conflicts and held changes in one line, with the remedy for each', async () => {
    const gate = mesh.folder('gate');
    const cwd = project('clash', 'all:\n\t@echo there > a.txt; echo x > .envrc; perl gate.pl\n');
    // A script of sh that wrote outside the project would keep the command here.
    writeFileSync(
      join(cwd, 'gate.pl'),
      `open F, '>${gate}/began'; select undef, undef, undef, 0.05 until -e '${gate}/go';`,
    );
    writeFileSync(join(cwd, 'a.txt'), 'first\n');
    const desk = mesh.node('desk');
    desk.setFacts({ cpu_percent: 99 });
    const explained = async () =>
      (await desk.run(['explain', '--', 'make'], { cwd })).stdout.toString();
    await desk.sees('its own load', ({ nodes }) =>
      nodes.some(({ status }) => status === 'overloaded'),
    );
    await until('the other node is the best', async () => (await explained()).includes('> tower'));
    // Held changes would bring a second try, but a line that appends to a file must not run twice.
    const running = auto('make >> log.txt', { cwd });
    await until('the command has written', () => existsSync(join(gate, 'began')));
    desk.setFacts({});
    writeFileSync(join(cwd, 'a.txt'), 'here\n');
    writeFileSync(join(gate, 'go'), '');
    const { said, code } = told(await running);
    expect(code).toBe(125);
    expect(said).toMatch(/^meshwork: the command ended with exit 0, but .* on tower.*\n$/);
    expect(said).toMatch(/`meshwork apply \w+ a\.txt[ `]/);
    expect(said).toMatch(/\.envrc; `meshwork apply [^`]+` applies it/);
  });

  it('a heavy command is no job where MESHWORK=off says so', async () => {
    expect(told(await auto('make', { env: { MESHWORK: 'off' } }))).toEqual({
      code: 0,
      out: 'made in job \n',
      said: '',
    });
  });

  const withWrongSettings = (): string =>
    project('wrong', 'all:\n\t@echo made; cat\n', 'no such setting');

  it('a heavy command runs here where meshwork would refuse it', async () => {
    const refused = told(await auto('make', { cwd: withWrongSettings(), input: 'given' }));
    expect(refused).toMatchObject({ code: 0, out: 'made\ngiven' });
    expect(refused.said).toMatch(
      /^.*\.meshwork\.toml.* So the command runs here, without waiting for a slot\n$/,
    );
  });

  it('a heavy command runs here without a daemon, whatever the settings of its project', async () => {
    const alone = told(
      await run(join(mesh.root, 'nobody'), ['run', '--auto', '--', 'make'], {
        cwd: withWrongSettings(),
      }),
    );
    expect(alone).toMatchObject({ code: 0, out: 'made\n' });
    expect(alone.said).toMatch(
      /`meshwork up.* So the command runs here, without waiting for a slot/,
    );
  });

  it('a heavy command waits its turn: of twelve sessions at once, no node runs more than it has slots', async () => {
    const seen = mesh.folder('seen');
    mkdirSync(seen, { recursive: true });
    // Each leaves how many there were on its node when it began, itself included.
    const line = `f=${seen}/$$(basename "$$MESHWORK_HOME"); mkdir -p $$f; echo $$$$ > $$f/$$$$.on; ls $$f | grep -c on > ${seen}/count.$$$$; sleep 1; rm $$f/$$$$.on`;
    const suite = project('suite', `test:\n\t@${line}\n`);
    const all = await Promise.all(
      Array.from({ length: 12 }, (_, at) =>
        auto('make test', { cwd: suite, env: { CLAUDE_CODE_SESSION_ID: `session-${at}` } }),
      ),
    );
    expect(all.map(told).filter(({ code }) => code !== 0)).toEqual([]);
    const counts = readdirSync(seen)
      .filter((name) => name.startsWith('count.'))
      .map((name) => Number(readFileSync(join(seen, name), 'utf8')));
    expect(counts).toHaveLength(12);
    expect(Math.max(...counts)).toBeLessThanOrEqual(SLOTS);
  });
});

describe('a command whose earlier runs took much memory', () => {
  /** Takes 300 MiB for as long as the file `hold` is there, at least until that was noticed. */
  const HUNGRY = `const held = Buffer.alloc(300 << 20, 1); const { existsSync, writeFileSync } = require('node:fs');
writeFileSync('began.' + process.pid, ''); const startMs = Date.now();
setInterval(() => Date.now() - startMs < 3000 || existsSync('hold') || process.exit(held[0] - 1), 20);`;

  interface Listed {
    readonly job_id: string;
    readonly state: string;
    readonly detail: string;
    readonly session?: string;
    readonly project?: string;
    readonly waits_for?: readonly string[];
  }

  const secondOneWaits = sharedRun(async () => {
    const desk = mesh.node('desk');
    const cwd = project('hungry', `all:\n\t@node hungry.js\n`);
    writeFileSync(join(cwd, 'hungry.js'), HUNGRY);
    const began = (): number => readdirSync(cwd).filter((name) => name.startsWith('began')).length;
    const make = (session: string): Promise<Ran> =>
      desk.run(['run', '--local', '--', 'make'], { cwd, env: { CLAUDE_CODE_SESSION_ID: session } });
    // With so little free memory nothing would start if it had to wait for that alone.
    desk.setFacts({ memory_percent: 99.9 });
    try {
      expect((await make('first')).code).toBe(0);
      writeFileSync(join(cwd, 'hold'), '');
      const one = make('one');
      await until('the second run has begun', () => began() === 2);
      const two = make('two');
      const listed = async (): Promise<readonly Listed[]> =>
        (JSON.parse((await desk.run(['jobs', '--json'])).stdout.toString()) as { jobs: Listed[] })
          .jobs;
      const lacksMemory = ({ detail }: Pick<Listed, 'detail'>): boolean =>
        detail.includes('of memory free, and the command needs about');
      await until('the third one waits for memory', async () =>
        (await jobsAt(desk)).some(lacksMemory),
      );
      const jobs = await until('`jobs` says so', async () => {
        const all = await listed();
        return all.some(lacksMemory) ? all : null;
      });
      const waiting = jobs.find(lacksMemory);
      const running = jobs.find(({ state }) => state === 'running');
      const explained = (
        await desk.run(['explain', '--local', '--', 'make'], { cwd })
      ).stdout.toString();
      const begunWhileHeld = began();

      rmSync(join(cwd, 'hold'));
      const exitCodes = { one: (await one).code, two: (await two).code };
      return { cwd, running, waiting, explained, begunWhileHeld, exitCodes, begunAtEnd: began() };
    } finally {
      if (existsSync(join(cwd, 'hold'))) rmSync(join(cwd, 'hold'));
      desk.setFacts({});
    }
  });

  it('a command whose earlier runs took much memory waits while another one takes it', async () => {
    const { begunWhileHeld, exitCodes, begunAtEnd } = await secondOneWaits();
    // Both counts include the first run, from which the node has learned the need.
    expect(begunWhileHeld).toBe(2);
    expect(exitCodes).toEqual({ one: 0, two: 0 });
    expect(begunAtEnd).toBe(3);
  });

  it('`jobs` says whose job waits for the memory of which other one', async () => {
    const { cwd, running, waiting } = await secondOneWaits();
    expect(running).toMatchObject({ session: 'claude:one', project: cwd });
    expect(waiting).toMatchObject({
      session: 'claude:two',
      project: cwd,
      waits_for: [running?.job_id],
    });
  });

  it('`explain` says how much memory a command needs, and that it would wait for it', async () => {
    const { explained } = await secondOneWaits();
    expect(explained).toMatch(/^needs +about \d+\.\d MiB of memory \(from earlier runs\)$/m);
    expect(explained).toMatch(/> desk .*\(waits for memory: .* are free\)/);
  });
});
