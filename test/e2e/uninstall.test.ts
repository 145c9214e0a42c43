import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { copyPackage } from '../../src/client/program-folder.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { CLI, processesAt, startProgram } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

/**
 * Two ordinary users with a HOME each. npm has installed meshwork for `desk`, and `add` for
 * `tower`.
 */
const root = realpathSync(mkdtempSync(join(tmpdir(), 'mwu-')));
const isRoot = process.getuid?.() === 0;
/**
 * The accounts `news` and `uucp`, which no other test uses: so their code caches are those of this
 * one.
 */
const IDS = { desk: 9, tower: 10 };
type User = keyof typeof IDS;
const UP = 'up --listen 127.0.0.1:0 --no-mdns --name';
const NODE = '.local/share/meshwork';
const COMMIT = 'git -c user.name=n -c user.email=e@e commit -qam';

async function sh(user: User, line: string): Promise<{ code: number | null; text: string }> {
  const home = join(root, user);
  const env = {
    HOME: home,
    PATH: `${home}/.local/bin:${barePath}`,
    SHELL: '/bin/bash',
    TMPDIR: join(home, 'tmp'),
  };
  const as = isRoot
    ? ['setpriv', `--reuid=${IDS[user]}`, `--regid=${IDS[user]}`, '--clear-groups']
    : [];
  const [program = '', ...args] = [...as, 'sh', '-ec', line];
  const { code, stdout, stderr } = await startProgram(program, args, { cwd: home, env }).done;
  return { code, text: `${stderr.toString()}${stdout.toString()}` };
}

async function must(user: User, line: string): Promise<string> {
  const { code, text } = await sh(user, line);
  expect(code, text).toBe(0);
  return text.trim();
}

/** All paths of a user, but for git's objects. */
const disk = async (user: User): Promise<string[]> =>
  (await must(user, 'find . -path ./app/.git/objects -prune -o -print')).split('\n').toSorted();

/** Uninstalls `desk`. When git is called with these words, meshwork gets Ctrl-C. */
function uninstallUntilGit(words: string): ReturnType<typeof sh> {
  const interrupt = `case "$*" in *'${words}'*) kill -INT $PPID; exec sleep 60;; esac`;
  writeScript(join(root, 'ending/git'), interrupt, `PATH='${barePath}' exec git "$@"`);
  return sh('desk', `PATH=${root}/ending:$PATH meshwork uninstall --yes`);
}

describe('meshwork uninstall', () => {
  const before = new Map<User, string[]>();
  const SETTINGS = '{ "model": "mine" }\n';
  const gate = join(root, 'gate');
  let held = '';
  let running = '';

  beforeAll(async () => {
    execFileSync('chmod', ['755', root]);
    for (const folder of ['desk/tmp', 'desk/.local/bin', 'tower/tmp', 'tower/.config/empty'])
      mkdirSync(join(root, folder), { recursive: true });
    copyPackage(dirname(dirname(CLI)), join(root, 'desk/.local/lib/node_modules/meshwork'));
    symlinkSync('../lib/node_modules/meshwork/dist/cli.js', join(root, 'desk/.local/bin/meshwork'));
    writeTree(join(root, 'desk'), {
      '.profile': `PATH=$HOME/.local/bin:'${barePath}'\n`,
      '.bashrc': '# mine\neval "$(meshwork shims bash)"\n',
      '.claude/settings.json': SETTINGS,
      'app/file': 'one\n',
    });
    writeTree(join(root, 'tower'), { '.ssh/authorized_keys': 'ssh-ed25519 MINE\n' });
    before.set('tower', await disk('tower'));
    const madeByAdd = ['.local', '.local/bin', '.local/lib']
      .map((folder) => `$HOME/${folder}`)
      .join(' ');
    copyPackage(dirname(dirname(CLI)), join(root, 'tower/.local/lib/meshwork'));
    writeTree(join(root, 'tower'), {
      '.local/bin/meshwork':
        '#!/bin/sh\n# Made by `meshwork add`.\nexec node ~/.local/lib/meshwork/dist/cli.js "$@"\n',
      '.ssh/authorized_keys':
        'ssh-ed25519 MINE\nrestrict,command="~/.local/bin/meshwork link" ssh-ed25519 OURS\n',
    });
    if (isRoot)
      for (const [user, id] of Object.entries(IDS))
        execFileSync('chown', ['-hR', `${id}:${id}`, join(root, user)]);
    await must('desk', `cd app; git init -q; git add .; ${COMMIT} first`);
    before.set('desk', await disk('desk'));

    const token = await must('desk', `meshwork ${UP} desk >/dev/null; meshwork invite 2>/dev/null`);
    await must(
      'tower',
      `chmod +x .local/bin/meshwork; meshwork ${UP} tower; meshwork join ${token}`,
    );
    await must('tower', `printf '%s\\n' ${madeByAdd} >> ${NODE}/made-folders`);
    await must(
      'desk',
      'meshwork setup claude --yes --status-line; meshwork setup codex --yes; meshwork shims bash',
    );
    const job = `echo two >> file; ${COMMIT} second; echo x > .envrc`;
    const ran = await must(
      'desk',
      `cd app; meshwork run --json --on tower -- '${job}' 2>/dev/null`,
    );
    held = (JSON.parse(ran) as { job_id: string }).job_id;
    const waiting = `echo begun; until [ -e ${gate} ]; do sleep 0.1; done; echo three >> file`;
    running = await must(
      'desk',
      `cd app; meshwork run --background --on tower -- '${waiting}' 2>/dev/null`,
    );
    await until('it has begun', async () =>
      (await sh('desk', `meshwork logs ${running}`)).text.includes('begun'),
    );
  });

  afterAll(async () => {
    writeTree(root, { gate: '' });
    for (const user of ['desk', 'tower'] as const)
      if (existsSync(join(root, user, NODE))) await sh(user, 'meshwork down');
    await until('every process is gone', () => processesAt(root).length === 0);
    rmSync(root, { recursive: true, force: true });
  });

  const step = stepsInOrder();

  const whileJobRuns = step(async () => ({
    dryRun: await must('desk', 'meshwork uninstall --dry-run'),
    desk: await sh('desk', 'meshwork uninstall --yes'),
    tower: await sh('tower', 'meshwork uninstall --yes'),
  }));

  it('meshwork uninstall --dry-run names all that goes and all that would be lost', async () => {
    const { dryRun } = await whileJobRuns();
    for (const words of [
      'on tower: the copies',
      `the undo data of ${root}/desk/app`,
      `refs/meshwork and notes in ${root}/desk/app/.git`,
      '.codex/hooks.json',
      `job ${running} (`,
      `changes of job ${held} to ${root}/desk/app are held`,
      'line 2 of ~/.bashrc',
      'this is the only admin',
    ])
      expect(dryRun).toContain(words);
  });

  it.each(['desk', 'tower'] as const)(
    'meshwork uninstall on %s gives up no work for --yes alone',
    async (user) => {
      expect((await whileJobRuns())[user]).toEqual({
        code: 125,
        text: expect.stringMatching(/nothing was changed.*--force.*has not finished/s),
      });
    },
  );

  const withOriginKilled = step(async () => {
    const pid = Number(
      await must(
        'desk',
        "meshwork status --json | node -p 'JSON.parse(fs.readFileSync(0)).daemon_pid'",
      ),
    );
    process.kill(pid, 'SIGKILL');
    await until('it is gone', () => !processesAt(root).some((one) => one.pid === pid));
    const atOrigin = await sh('desk', 'meshwork uninstall --yes');

    writeTree(root, { gate: '' });
    await must('tower', `meshwork wait ${running}`);
    const atExecutor = await sh('tower', 'meshwork uninstall --yes');

    await must('desk', `meshwork ${UP} desk; meshwork wait ${running} || true`);
    await until(
      'the changes are home',
      async () => (await sh('desk', `meshwork apply ${running}`)).code === 0,
    );
    return { atOrigin, atExecutor, fetchedFile: readFileSync(join(root, 'desk/app/file'), 'utf8') };
  });

  it('meshwork uninstall ends no job that has outlived its daemon', async () => {
    const { atOrigin } = await withOriginKilled();
    expect(atOrigin.text).toContain('has not finished');
  });

  it('meshwork uninstall keeps a result that its origin has yet to fetch', async () => {
    const { atExecutor, fetchedFile } = await withOriginKilled();
    expect(atExecutor).toEqual({
      code: 125,
      text: expect.stringContaining(`job ${running} has not fetched its result`),
    });
    expect(fetchedFile).toBe('one\ntwo\nthree\n');
  });

  it('meshwork uninstall says how to clean up on a node that cannot be reached', async () => {
    const { atExecutor } = await withOriginKilled();
    expect(atExecutor.text).toMatch(/desk cannot be reached.*`meshwork workspaces rm` there/);
  });

  const withoutTerminal = step(async () => {
    await must('desk', `meshwork apply ${held}; rm app/.envrc; meshwork down`);
    const uninstall = await sh('desk', 'meshwork uninstall');
    return { uninstall, downAfterwards: await must('desk', 'meshwork down') };
  });

  it('meshwork uninstall refuses without a terminal to ask at', async () => {
    expect((await withoutTerminal()).uninstall).toEqual({
      code: 125,
      text: expect.stringContaining('no terminal to ask at'),
    });
  });

  it('meshwork uninstall leaves a stopped node stopped when it refuses', async () => {
    expect((await withoutTerminal()).downAfterwards).toBe('no daemon is running');
  });

  const interruptedLate = step(async () => {
    await must('desk', 'git -C app update-ref refs/meshwork/shelf HEAD');
    await uninstallUntilGit('update-ref --no-deref -d');
    return must('desk', 'meshwork uninstall --dry-run');
  });

  it('meshwork uninstall knows after a late Ctrl-C that the node has left its mesh', async () => {
    const nextDryRun = await interruptedLate();
    expect(nextDryRun).toContain('this node is no member of its mesh any more');
    expect(nextDryRun).not.toMatch(/cannot be reached|membership|only admin/);
  });

  async function uninstallDesk() {
    const text = await must('desk', 'meshwork uninstall --yes');
    return {
      lastLines: text.split('\n').slice(-3),
      paths: await disk('desk'),
      hasCodeCache: existsSync(`/tmp/meshwork-code-${IDS.desk}`),
    };
  }

  const deskUninstalled = step(async () => ({
    first: await uninstallDesk(),
    second: await uninstallDesk(),
    claudeSettings: readFileSync(join(root, 'desk/.claude/settings.json'), 'utf8'),
    commits: await must('desk', 'cd app; git fsck --no-dangling; git log --format=%s'),
    copiesOnTower: await must('tower', `find ${NODE} -name file`),
    statusOfTower: await must('tower', 'meshwork status --json'),
  }));

  it.each([
    { time: 'first', summary: 'Removed.' },
    { time: 'second', summary: 'There was nothing to remove.' },
  ] as const)(
    'meshwork uninstall ends the $time time with $summary and the line for npm',
    async ({ time, summary }) => {
      const { lastLines } = (await deskUninstalled())[time];
      const forNpm = `npm uninstall -g --prefix ${root}/desk/.local meshwork`;
      expect(lastLines).toEqual([summary, expect.any(String), forNpm]);
    },
  );

  it('meshwork uninstall leaves the disk as it was before', async () => {
    const { first, second, claudeSettings } = await deskUninstalled();
    for (const { paths, hasCodeCache } of [first, second]) {
      expect(paths).toEqual(before.get('desk'));
      if (isRoot) expect(hasCodeCache).toBe(false);
    }
    expect(claudeSettings).toBe(SETTINGS);
  });

  it('meshwork uninstall leaves the repository whole, with the commit of a job', async () => {
    expect((await deskUninstalled()).commits).toBe('second\nfirst');
  });

  it('meshwork uninstall leaves nothing of this node on the other one', async () => {
    const { copiesOnTower, statusOfTower } = await deskUninstalled();
    expect(copiesOnTower).toBe('');
    expect(statusOfTower).not.toMatch(/"name": "desk",\s*"state": "alive"/);
  });

  const towerUninstalledByForce = step(async () => {
    const manager = join(root, 'manager');
    writeTree(manager, { 'mock.mjs': readFileSync('test/fixtures/mock-systemctl.mjs', 'utf8') });
    writeScript(join(manager, 'loginctl'), 'echo Linger=yes');
    writeScript(
      join(manager, 'systemctl'),
      `case "$*" in *" stop "*) grep -c OURS ~/.ssh/authorized_keys >> ${manager}/keys-at-stop;; esac`,
      `case "$*" in *" enable "*) cd ~/.config/systemd/user; mkdir -p default.target.wants; ln -sf $PWD/*.service *.wants;; esac`,
      `MOCK_SYSTEMD=${manager} exec node ${manager}/mock.mjs "$@"`,
    );
    execFileSync('chmod', ['777', manager]);
    const meshwork = `PATH=${manager}:$PATH meshwork`;
    await must('tower', `${meshwork} service install; rm -f ${manager}/keys-at-stop`);
    await must(
      'tower',
      'meshwork setup claude --yes --status-line; meshwork run --background -- sleep 98761',
    );

    return {
      text: await must('tower', `${meshwork} uninstall --yes --force`),
      ourKeysAtEachStop: readFileSync(join(manager, 'keys-at-stop'), 'utf8'),
      paths: await disk('tower'),
      keys: readFileSync(join(root, 'tower/.ssh/authorized_keys'), 'utf8'),
    };
  });

  it('meshwork uninstall ends jobs with --force', async () => {
    expect((await towerUninstalledByForce()).text).toMatch(/Removed\.$/);
    await until('every process is gone', () => processesAt(root).length === 0);
  });

  it('meshwork uninstall stops the service before it removes the key for ssh', async () => {
    expect((await towerUninstalledByForce()).ourKeysAtEachStop).toMatch(/^1\n/);
  });

  it('meshwork uninstall removes what `add` has put there', async () => {
    const { paths, keys } = await towerUninstalledByForce();
    expect(paths).toEqual(before.get('tower'));
    expect(keys).toBe('ssh-ed25519 MINE\n');
  });
});
