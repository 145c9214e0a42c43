import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import {
  PATIENT_LIMIT_S,
  processesAt,
  processesNamed,
  sleepWords,
  TestMesh,
  TREE_GONE_MS_MAX,
  type Running,
  type RunOptions,
} from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';
import { someOf } from '../fixtures/soak.ts';

/**
 * Waits for nodes that are gone, and for commands that ignore SIGTERM, are a fifth of the usual.
 */
const HASTE = { MESHWORK_JOBS_RECONNECT_S: '12', MESHWORK_EXEC_STOP_GRACE_S: '1' };

/** However a job ends, nothing of its tree stays. */
let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer'], { env: { origin: HASTE, peer: HASTE } });
  folder = mesh.folder('ground');
});

afterAll(() => mesh.stop());

interface Tree {
  readonly words: string;
  /**
   * Its shell, a child, a grandchild in a session of its own, and a shell in between that may
   * ignore TERM. Whoever sees one of them knows that `up` was written.
   */
  readonly line: string;
}

function tree(ofTerm: 'dies' | 'deaf' = 'dies'): Tree {
  const words = sleepWords();
  const third = `${ofTerm === 'deaf' ? 'trap "" TERM; ' : ''}${words}; true`;
  return { words, line: `echo up; ${words} & (setsid ${words} &) ; bash -c '${third}' & wait` };
}

const SLEEPS_OF_TREE = 3;

const living = ({ words }: Tree): number =>
  processesNamed(words).filter(({ args }) => args === words).length;

const gone = (what: Tree, deadlineMs = TREE_GONE_MS_MAX): Promise<unknown> =>
  until(
    `no process of "${what.words}" is left`,
    () => processesNamed(what.words).length === 0,
    deadlineMs,
  );

function startJob(line: string, flags: readonly string[] = [], options: RunOptions = {}): Running {
  return mesh
    .node('origin')
    .start(['run', '--on', 'peer', ...flags, '--', line], { cwd: folder, ...options });
}

async function startTree(what: Tree, flags: readonly string[] = []): Promise<Running> {
  const running = startJob(what.line, flags);
  await until('the whole tree runs', () => living(what) === SLEEPS_OF_TREE);
  return running;
}

describe('a time limit', () => {
  it('a time limit ends `sleep & wait` with 124, says so, and leaves nothing', async () => {
    const what = tree();
    const ran = await startJob(`${what.words} & wait`, ['--timeout', '2s']).done;
    expect(ran.code).toBe(124);
    expect(ran.stderr.toString()).toMatch(/time limit/);
    await gone(what);
  });

  it('a time limit also ends processes that have left the session or ignore TERM', async () => {
    const what = tree('deaf');
    const running = startJob(what.line, ['--timeout', `${PATIENT_LIMIT_S}s`]);
    await until('the whole tree runs', () => living(what) === SLEEPS_OF_TREE);
    const ran = await running.done;
    expect(ran.code).toBe(124);
    expect(ran.stdout.toString()).toBe('up\n');
    await gone(what);
  });

  it('a time limit is not reached by a command that ends before it', async () => {
    expect((await startJob('exit 4', ['--timeout', '30s']).done).code).toBe(4);
  });
});

describe('a signal to the CLI', () => {
  it.each(
    someOf(
      [
        ['SIGINT', 130],
        ['SIGTERM', 143],
        ['SIGHUP', 129],
      ] as const,
      1,
    ),
  )('the signal %s ends the CLI with %i after the tree is gone', async (signal, code) => {
    const what = tree(signal === 'SIGINT' ? 'deaf' : 'dies');
    const running = await startTree(what);
    running.child.kill(signal);
    const ran = await running.done;
    // No wait here: the CLI itself has waited.
    expect(processesNamed(what.words)).toEqual([]);
    expect({ code: ran.code, signal: ran.signal }).toEqual({ code, signal: null });
  });

  it.each(
    someOf(
      [
        ['SIGINT', 130],
        ['SIGTERM', 143],
        ['SIGHUP', 129],
      ] as const,
      1,
    ),
  )('%s reaches the command as itself, which ends in its own way', async (signal, code) => {
    const traps = ['INT', 'TERM', 'HUP'].map(
      (name) => `trap "echo SIG${name}; sleep 0.3; echo cleaned; exit 0" ${name}`,
    );
    const running = startJob(`${traps.join('; ')}; echo ready; while :; do sleep 0.05; done`);
    await until('it is ready', () => running.stdoutSoFar().toString() === 'ready\n');
    running.child.kill(signal);
    const ran = await running.done;
    expect({ code: ran.code, stdout: ran.stdout.toString() }).toEqual({
      code,
      stdout: `ready\n${signal}\ncleaned\n`,
    });
  });

  it('SIGKILL of the CLI ends a tree that ignores TERM', async () => {
    const what = tree('deaf');
    const running = await startTree(what);
    running.child.kill('SIGKILL');
    await running.done;
    await gone(what);
  });

  it('changes that were cancelled on their way home are not called missing once they have come', async () => {
    const cwd = mesh.folder('on-the-way-home');
    const gate = join(cwd, '.git/gate');
    execFileSync('sh', ['-ec', 'git init -q; git config include.path gate'], { cwd });
    const listed = (): Promise<string> => mesh.node('origin').must(['jobs', '--json']);
    const commit =
      'echo 1 > result; git add result; git -c user.name=a -c user.email=a@b commit -m a';
    const running = startJob(`echo up; read -r word; ${commit}`, [], { cwd, input: 'pipe' });
    await until('it runs', () => running.stdoutSoFar().toString() === 'up\n');

    // git here has to take the commit, and waits while one of its settings files is a pipe.
    execFileSync('mkfifo', [gate]);
    running.child.stdin?.end('go\n');
    await until('its files are awaited', async () => (await listed()).includes('brings changes'));
    const { jobs } = JSON.parse(await listed());
    await mesh.node('origin').ask((api) => api.call('cancel', { job: jobs[0].job_id }));
    execFileSync('sh', ['-ec', `exec 3<>${gate}; rm ${gate}`]);
    await running.done;
    expect(await listed()).toContain('meshwork apply');

    await startJob('true', [], { cwd }).done;
    expect(existsSync(join(cwd, 'result'))).toBe(true);
    expect(await listed()).not.toContain('meshwork apply');
  });

  it.each([
    { how: 'ends by itself', fate: 'comes home', next: 'exit 1', here: 'new\n' },
    { how: 'ends by `kill 0`', fate: 'comes home', next: 'kill 0', here: 'new\n' },
    { how: 'is killed', fate: 'is held', next: sleepWords(), here: 'good\n' },
  ])('an ignored file $fate if its command $how after Ctrl-C', async ({ how, next, here }) => {
    const cwd = mesh.folder(`saving/${how.replaceAll(/\W/g, '-')}`);
    writeTree(cwd, { '.gitignore': 'checkpoint\n', checkpoint: 'good\n' });
    execFileSync('git', ['init', '-q'], { cwd });
    const words = sleepWords();
    const running = startJob(`trap 'echo new > checkpoint; ${next}' INT; ${words}`, [], { cwd });
    await until('it runs', () => processesNamed(words).some(({ args }) => args === words));
    running.child.kill('SIGINT');
    await running.done;
    expect(readFileSync(join(cwd, 'checkpoint'), 'utf8')).toBe(here);
  });

  it('`prune` names the held changes of a cancelled job', async () => {
    const cwd = mesh.folder('held-result');
    execFileSync('git', ['init', '-q'], { cwd });
    const running = startJob(`echo 1 > result; echo up; ${sleepWords()}`, [], { cwd });
    await until('it runs', () => running.stdoutSoFar().toString() === 'up\n');
    running.child.kill('SIGINT');
    await running.done;
    expect(await mesh.node('origin').must(['prune'])).toMatch(
      /held-result are still held: `meshwork apply \w+/,
    );
  });

  it('a run with --json prints the run object although a signal ends it', async () => {
    const what = tree();
    const running = await startTree(what, ['--json']);
    running.child.kill('SIGINT');
    const ran = await running.done;
    expect(ran.code).toBe(130);
    expect(JSON.parse(ran.stdout.toString())).toMatchObject({
      reason: 'cancelled',
      return_code: 130,
      stdout: 'up\n',
    });
    await gone(what);
  });
});

describe('what a command leaves running', () => {
  it('what a command leaves running is ended when the command exits, and counted', async () => {
    const what = tree();
    const running = startJob(
      `setsid ${what.words} >/dev/null 2>&1 & ${what.words} & echo out; exit 3`,
    );
    const ran = await running.done;
    expect({ code: ran.code, stdout: ran.stdout.toString() }).toEqual({ code: 3, stdout: 'out\n' });
    expect(ran.stderr.toString()).toMatch(
      /2 processes that the command left running were ended\. .*drop its `&` and use --background/,
    );
    await gone(what);
  });
});

describe('a node that goes', () => {
  afterEach(async () => {
    for (const node of mesh.nodes) if (node.pid === null) await node.up();
    await mesh.linked();
  });

  it('down at the executor ends the job, whose client exits with 125 and names that node', async () => {
    const what = tree();
    const running = await startTree(what);
    await mesh.node('peer').down();
    // The submitting CLI bears the words, too, and may not have ended yet.
    expect(processesNamed(what.words).filter(({ pid }) => pid !== running.child.pid)).toEqual([]);
    const ran = await running.done;
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(/peer/);
  });

  it('the origin reports a killed executor, whose next daemon ends a tree that ignores TERM', async () => {
    const what = tree('deaf');
    const running = await startTree(what);
    await mesh.node('peer').crash();
    expect(living(what)).toBe(SLEEPS_OF_TREE);
    // The origin waits some seconds for that daemon to be back.
    const ran = await running.done;
    await mesh.node('peer').up();
    await mesh.node('peer').down();
    await gone(what);
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(/\[(lost|unknown_outcome)\]/);
    expect(ran.stderr.toString()).toMatch(/may have run|unknown/);
  });

  it('SIGKILL of the submitting daemon that does not come back ends the CLI, and then the tree', async () => {
    const what = tree();
    const running = await startTree(what);
    await mesh.node('origin').crash();
    const ran = await running.done;
    await gone(what);
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(/daemon/);
  });

  it('down at the origin ends its jobs elsewhere', async () => {
    // After a crash of the origin, a job waits some seconds for its client, and would count too.
    await until('no earlier job is open', async () => {
      const { jobs } = await mesh.node('origin').ask((api) => api.call('jobs', { all: false }));
      return jobs.every(({ state }) => state === 'finished');
    });
    const what = tree();
    const running = await startTree(what);
    const said = await mesh.node('origin').down();
    expect(said).toMatch(/1 jobs? ended/);
    await gone(what);
    expect((await running.done).code).toBe(125);
  });

  it('SIGKILL of the runner ends its trees, and the node goes on', async () => {
    const what = tree();
    const running = await startTree(what);
    const runner = await until('the runner is seen', () =>
      processesAt(mesh.node('peer').home).find(({ args }) => args.includes('runner.js')),
    );
    process.kill(runner.pid, 'SIGKILL');
    const ran = await running.done;
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(/unknown_outcome/);
    await gone(what);
    await until(
      'the peer runs commands again',
      async () => (await startJob('exit 5').done).code === 5,
    );
  });

  it('down --drain waits for the job, whose end is told', async () => {
    const running = startJob('echo up; read -r line; echo "got $line"', [], { input: 'pipe' });
    await until('it runs', () => running.stdoutSoFar().toString() === 'up\n');
    const down = mesh.node('peer').down(['--drain']);
    const refused = async (): Promise<boolean> => (await startJob('true').done).code !== 0;
    await until('the peer takes no more jobs', refused);
    running.child.stdin?.end('word\n');
    const ran = await running.done;
    expect({ code: ran.code, stdout: ran.stdout.toString() }).toEqual({
      code: 0,
      stdout: 'up\ngot word\n',
    });
    await down;
  });
});
