import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  CLI,
  processesNamed,
  sleepWords,
  startProgram,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** The words that people try first. */
let mesh: TestMesh;
let desk: TestNode;
let laptop: TestNode;
let tower: TestNode;
let cwd: string;
/** In a job: the first name of its node. */
const NODE = '$(basename "$MESHWORK_HOME")';

/** Gives the tests of a `describe` a mesh of their own. */
function useMesh(): void {
  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'laptop', 'tower'], {
      env: { tower: { MESHWORK_EXEC_DENY: 'gcc' } },
    });
    desk = mesh.node('desk');
    laptop = mesh.node('laptop');
    tower = mesh.node('tower');
    cwd = mesh.folder('ground');
  });
  afterAll(() => mesh.stop());
}

async function said(node: TestNode, ...args: readonly string[]) {
  const { code, stdout, stderr } = await node.run(args, { cwd });
  return { code, out: stdout.toString(), err: stderr.toString() };
}

/**
 * Runs a command of desk at a pseudo-terminal, and types `answer` once it asks.
 * @returns what the terminal shows
 */
async function atTerminal(words: string, answer?: string): Promise<string> {
  const line = `'${process.execPath}' '${CLI}' --home '${desk.home}' ${words}; echo "exit $?"`;
  const running = startProgram('script', ['-qec', line, '/dev/null'], {
    cwd,
    input: 'pipe',
    env: { TERM: 'xterm' },
  });
  if (answer !== undefined) {
    await until('it asks', () => running.stdoutSoFar().includes('[y/N]'));
    running.child.stdin?.write(`${answer}\n`);
  }
  return (await running.done).stdout.toString();
}

describe('a mesh that stays as it is', () => {
  useMesh();

  const listedAndStopped = sharedRun(async () => {
    const started = await said(desk, 'run', '--on', 'LAPTOP', '--background', '--', sleepWords());
    const job = started.out.trim();
    const listed = await said(desk, 'ps', '-a');
    const completed = await said(desk, 'complete', '--', 'stop', '');
    const stopped = await said(desk, 'stop', job);
    return { job, listed, completed, stopped };
  });

  it('`ps` lists jobs', async () => {
    const { job, listed } = await listedAndStopped();
    expect(listed.out).toContain(job.slice(0, 8));
  });

  it('the completion offers jobs to `stop`', async () => {
    const { job, completed } = await listedAndStopped();
    expect(completed.out).toContain(job);
  });

  it('`stop` cancels a job', async () => {
    const { job, stopped } = await listedAndStopped();
    expect(stopped.out).toMatch(/^cancelled /);
    expect(stopped.out).toContain(job);
  });

  it('`ls` lists nodes', async () => {
    expect(JSON.parse((await said(desk, 'ls', '--json')).out)).toHaveProperty('nodes');
  });

  it('`ls -la` says how to run a program', async () => {
    expect((await said(desk, 'ls', '-la')).err).toContain(
      'To run a program: `meshwork run -- COMMAND`',
    );
  });

  it('the completion offers `ps`', async () => {
    expect((await said(desk, 'complete', '--', 'p')).out).toMatch(/^ps\t/m);
  });

  it.each(['--help', 'manual'])(
    '`meshwork %s` names ls, ps and stop in words, not as `status|ls`',
    async (page) => {
      const { out } = await said(desk, page);
      expect(out).toMatch(/`ls`[^]*`ps`[^]*`stop`/);
      expect(out).not.toMatch(/status\||jobs\||cancel\|/);
    },
  );

  it.each([
    'revok',
    'leav',
    'dwn',
    'cancl',
    'stp',
    'und',
    'leave --purg',
    'leave --forc',
    'workspaces rn',
  ])('the CLI suggests nothing that destroys for `%s`', async (typo) => {
    const { code, err } = await said(desk, ...typo.split(' '));
    expect(code).toBe(125);
    expect(err).not.toMatch(/Did you mean|\brm\b/);
  });

  it('the CLI suggests a harmless command for a typo', async () => {
    expect((await said(desk, 'stauts')).err).toContain('(Did you mean stats or status?)');
  });

  it('the CLI points out an option that stands behind the program', async () => {
    expect((await said(desk, 'run', 'false', '--on', 'laptop')).err).toContain(
      '--on comes after `false`',
    );
  });

  describe('logs', () => {
    it('`logs` without an id says so if no job was submitted here', async () => {
      expect((await said(tower, 'logs')).err).toContain('no job that was submitted on this node');
    });

    const logsOfThreeLines = sharedRun(async () => {
      await said(desk, 'run', '--on', 'laptop', '--', 'printf "a\\nb\\nc"');
      await said(laptop, 'run', '--on', 'desk', '--', 'echo later');
      const whole = (await said(desk, 'logs')).out;
      const tail = async (lines: string): Promise<string> =>
        (await said(desk, 'logs', '-n', lines)).out;
      const [none, two, nine] = await Promise.all([tail('0'), tail('2'), tail('9')]);
      return { whole, tails: { none, two, nine } };
    });

    it('`logs` without an id shows the last job that was submitted here', async () => {
      const { whole } = await logsOfThreeLines();
      expect(whole).toBe('a\nb\nc');
    });

    it('`logs -n` shows so many of the last lines', async () => {
      const { tails } = await logsOfThreeLines();
      expect(tails).toEqual({ none: '', two: 'b\nc', nine: 'a\nb\nc' });
    });

    it('`logs --tail` refuses what is no number', async () => {
      expect((await said(desk, 'logs', '--tail', 'x')).err).toContain(
        '--tail x: give a number of lines',
      );
    });

    const tailsOfLongLog = sharedRun(async () => {
      const line = 'seq 500000; until test -e go; do sleep 0.1; done; echo end';
      await said(desk, 'run', '--on', 'laptop', '--background', '--', line);
      await until(
        'all is written',
        async () => (await said(desk, 'logs', '--tail', '1')).out === '500000\n',
      );
      const many = (await said(desk, 'logs', '--tail', '50000')).out.split('\n');

      const following = desk.start(['logs', '-f', '--tail', '2']);
      await until('it follows', () => following.stdoutSoFar().includes('500000'));
      writeTree(cwd, { go: '' });
      return { many, followed: (await following.done).stdout.toString() };
    });

    it('--tail gives the last lines of a long log while its job runs', async () => {
      const { many } = await tailsOfLongLog();
      expect(many[0]).toBe('450001');
      expect(many).toHaveLength(50_001);
    });

    it('--tail with -f follows a log from its last lines on', async () => {
      const { followed } = await tailsOfLongLog();
      expect(followed).toBe('499999\n500000\nend\n');
    });
  });

  describe('run --on all', () => {
    const LINE = `printf "on ${NODE}"; case ${NODE} in laptop) exit 7;; tower) exit 3;; esac`;

    it('run --on all groups the output by node, and exits with the worst code', async () => {
      expect(await said(desk, 'run', '--on', 'all', '--', LINE)).toEqual({
        code: 7,
        out: '== desk ==\non desk\n== laptop ==\non laptop\n== tower ==\non tower\n',
        err: 'meshwork: failed on 2 of 3: laptop (exit 7), tower (exit 3)\n',
      });
    });

    it('run --on all with --json has a run object for each node', async () => {
      expect(
        JSON.parse((await said(desk, 'run', '--json', '--on', 'all', '--', LINE)).out),
      ).toMatchObject({
        return_code: 7,
        runs: ['desk', 'laptop', 'tower'].map((node) => ({
          node,
          executed_on: node,
          stdout: `on ${node}`,
        })),
      });
    });

    it('run --on all is refused with --split, in any case of letters', async () => {
      expect((await said(desk, 'run', '--split', '--on', 'ALL', '--', 'npm test')).err).toMatch(
        /--split.*--on all/,
      );
    });

    it('run --on all names the nodes on which the time was over', async () => {
      const { err } = await said(
        desk,
        'run',
        '--on',
        'all',
        '--timeout',
        '0.1s',
        '--',
        sleepWords(),
      );
      expect(err).toContain('desk (timed out), laptop (timed out), tower (timed out)');
    });

    it('`drain all` says that only `run --on all` means each node', async () => {
      expect((await said(desk, 'drain', 'all')).err).toContain(
        'only `meshwork run --on all` means each node',
      );
    });

    it('run --on all ends on all nodes with Ctrl-C', async () => {
      const marks = mesh.folder('marks');
      const sleep = sleepWords();
      const running = desk.start(['run', '--on', 'all', '--', `touch ${NODE}; ${sleep}`], {
        cwd: marks,
      });
      await until('all run', () => readdirSync(marks).length === 3);
      running.child.kill('SIGINT');
      expect((await running.done).code).toBe(130);
      expect(processesNamed(sleep)).toEqual([]);
    });

    const withDrainedAndUnreachable = sharedRun(async () => {
      await laptop.must(['drain']);
      await tower.down();
      await desk.sees(
        'that',
        ({ nodes }) =>
          nodes.some((node) => 'draining' in node) && nodes.some((node) => !node.reachable),
      );
      const { code, err } = await said(desk, 'run', '--on', 'all', '--', 'true');
      await Promise.all([laptop.must(['undrain']), tower.up()]);
      await mesh.linked();
      await desk.sees('no drained node', ({ nodes }) =>
        nodes.every((node) => !('draining' in node)),
      );
      return { code, err };
    });

    it('run --on all leaves out a drained node', async () => {
      const { err } = await withDrainedAndUnreachable();
      expect(err).toMatch(/laptop is left out: it is drained[^]*failed on 1 of 2/);
    });

    it('run --on all counts a node that is unreachable as failed', async () => {
      const { code, err } = await withDrainedAndUnreachable();
      expect(err).toContain('failed on 1 of 2: tower (unreachable)');
      expect(code).toBe(125);
    });
  });

  it('`explain` names the path that keeps a command here only once', async () => {
    const { out } = await said(desk, 'explain', '--json', '--', 'gcc -o /opt/meshwork-none/a a.c');
    const { route } = JSON.parse(out) as { route: string };
    expect(route).toMatch(/^Runs locally: .*outside the project/);
    expect(route.match(/\/opt\/meshwork-none/g)).toHaveLength(1);
  });

  it.each([
    { line: 'flask db upgrade', CI: '', takesSlot: true },
    { line: 'CI=true npm test', CI: '', takesSlot: true },
    { line: 'celery -A app purge', CI: '', takesSlot: true },
    { line: 'karma start --single-run', CI: '', takesSlot: true },
    { line: 'npm test', CI: 'true', takesSlot: true },
    { line: 'flask --app x run', CI: '', takesSlot: false },
    { line: 'npm test', CI: '', takesSlot: false },
    { line: 'celery -A app worker', CI: '', takesSlot: false },
  ])(
    'only servers and watchers take no slot: $line with CI=$CI takes one: $takesSlot',
    async ({ line, CI, takesSlot }) => {
      const root = mesh.folder('react');
      writeTree(root, { 'package.json': '{"scripts":{"test":"react-scripts test"}}' });
      const { stdout } = await desk.run(['--json', 'explain', '--', line], {
        cwd: root,
        env: { CI },
      });
      const isSlotless = 'slotless' in JSON.parse(stdout.toString());
      expect(isSlotless).toBe(!takesSlot);
    },
  );

  it('link at a terminal says what it is for', async () => {
    expect(await atTerminal('link')).toMatch(
      /other nodes run `meshwork link` through ssh[^]*exit 125/,
    );
  });

  it('a program that does not exist leaves the terminal in its first column', async () => {
    const shown = await atTerminal('run --on laptop -- no-such-program x');
    expect(shown).toContain('exit 127');
    expect(shown).not.toMatch(/(?<!\r)\n/);
  });
});

describe('a mesh whose members change', () => {
  useMesh();

  const deskSeesNodeNamed = (wanted: string) =>
    desk.sees(wanted, ({ nodes }) =>
      nodes.some(({ name, reachable }) => name === wanted && reachable),
    );

  async function refusedChanges() {
    const takenName = await said(tower, 'rename', 'LAPTOP');
    const otherNode = await said(tower, 'rename', 'laptop', 'book');
    const badName = await said(tower, 'rename', 'no good');
    const promotionByMember = await said(laptop, 'promote', 'laptop');
    return { takenName, otherNode, badName, promotionByMember };
  }

  async function renameTowerToAll() {
    const renamed = await said(tower, 'rename', 'all');
    await deskSeesNodeNamed('all');
    return { renamed, ranOnAll: await said(desk, 'run', '--on', 'all', '--', `echo ${NODE}`) };
  }

  async function renameStoppedTowerToLaptop() {
    await tower.down();
    const renamed = await said(tower, 'rename', 'Laptop');
    await tower.must(['up', ...tower.upFlags.slice(2)]);
    await deskSeesNodeNamed('Laptop');
    const byExactName = await said(desk, 'run', '--on', 'Laptop', '--', `echo ${NODE}`);
    const byOtherCase = await said(desk, 'run', '--on', 'LAPTOP', '--', 'true');
    return { renamed, byExactName, byOtherCase };
  }

  async function revokeRenamedTower() {
    const declined = await atTerminal('revoke Laptop', 'n');
    const interrupted = await atTerminal('revoke Laptop', '\x03');
    const ofItself = await atTerminal('revoke --yes desk');
    const confirmed = await atTerminal('revoke Laptop', ' Y');
    return { declined, interrupted, ofItself, confirmed };
  }

  async function purgeStoppedOnlyAdmin() {
    await desk.down();
    const refused = await said(desk, 'leave', '--purge');
    const status = await said(desk, 'status');
    await desk.up();
    await deskSeesNodeNamed('laptop');
    return { refused, status };
  }

  async function promoteLaptopAndLeave() {
    const promoted = await said(desk, 'promote', 'LAPTOP');
    const promotedAgain = await said(desk, 'promote', 'laptop');
    await desk.must(['leave', '--purge']);
    const hasIdentity = existsSync(join(desk.home, 'identity'));
    return { promoted, promotedAgain, hasIdentity, tokenOfLaptop: await laptop.token() };
  }

  const changes = sharedRun(async () => {
    const refusals = await refusedChanges();
    const namedAll = await renameTowerToAll();
    const namedLaptop = await renameStoppedTowerToLaptop();
    const revoking = await revokeRenamedTower();
    const onlyAdmin = await purgeStoppedOnlyAdmin();
    const promoting = await promoteLaptopAndLeave();
    return { refusals, namedAll, namedLaptop, revoking, onlyAdmin, promoting };
  });

  it('`rename` refuses the name of another node', async () => {
    const { takenName } = (await changes()).refusals;
    expect(takenName.err).toContain('is called laptop; nothing was changed');
  });

  it('`rename` renames no other node', async () => {
    const { otherNode } = (await changes()).refusals;
    expect(otherNode.err).toContain('run it on the machine that is to get it');
  });

  it('`rename` refuses a name with a space', async () => {
    const { badName } = (await changes()).refusals;
    expect(badName.code).toBe(125);
  });

  it('a node that is renamed to all is the only one that `--on all` means', async () => {
    const { renamed, ranOnAll } = (await changes()).namedAll;
    expect(renamed.out).toBe('renamed tower to all\n');
    expect(ranOnAll.out).toBe('tower\n');
  });

  it('`rename` on a stopped node holds from its next start on', async () => {
    const { renamed, byExactName } = (await changes()).namedLaptop;
    expect(renamed.out).toContain('from its next start on');
    expect(byExactName.out).toBe('tower\n');
  });

  it('a name is ambiguous if two nodes bear it in other cases of letters', async () => {
    const { byOtherCase } = (await changes()).namedLaptop;
    expect(byOtherCase.err).toContain('[ambiguous_node]');
  });

  it('`revoke` asks at a terminal, and changes nothing after a no', async () => {
    const { declined } = (await changes()).revoking;
    expect(declined).toMatch(/Revoke Laptop \(\w+\) for good\?[^]*nothing was changed/);
  });

  it('after Ctrl-C at the question of `revoke`, the message begins on a line of its own', async () => {
    const { interrupted } = (await changes()).revoking;
    expect(interrupted).toMatch(/\[y\/N\].*\r\nmeshwork: nothing was changed/);
  });

  it('`revoke` refuses this node itself', async () => {
    const { ofItself } = (await changes()).revoking;
    expect(ofItself).toContain('that is this node');
  });

  it('`revoke` goes ahead after one yes', async () => {
    const { confirmed } = (await changes()).revoking;
    expect(confirmed).toMatch(/revoked Laptop[^]*exit 0/);
  });

  it('the only admin that is stopped stays so when `leave --purge` is refused', async () => {
    const { refused, status } = (await changes()).onlyAdmin;
    expect(refused.code).toBe(125);
    expect(refused.err).toMatch(
      /has ended again\nmeshwork: .*`meshwork promote laptop.*leave --purge --force.*\n$/,
    );
    expect(status.err).toContain('[daemon_not_running]');
  });

  it('only an admin can promote a node', async () => {
    const { promotionByMember } = (await changes()).refusals;
    expect(promotionByMember.err).toContain('only an admin can promote');
  });

  it('`promote` makes a node an admin, once', async () => {
    const { promoted, promotedAgain, tokenOfLaptop } = (await changes()).promoting;
    expect(promoted.out).toMatch(/^laptop \(\w+\) is an admin now/);
    expect(promotedAgain.out).toContain('is an admin already');
    expect(tokenOfLaptop).toMatch(/^mw/);
  });

  it('the only admin can leave with --purge after `promote`', async () => {
    const { hasIdentity } = (await changes()).promoting;
    expect(hasIdentity).toBe(false);
  });
});
