import { mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { PROFILE_FOR_OWN_NODE } from '../fixtures/bare-machine.ts';
import { lacks } from '../fixtures/needs.ts';
import { processesAt, startProgram, TREE_GONE_MS_MAX } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { npmSettings } from '../fixtures/npm-settings.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { SshMachine } from '../fixtures/ssh-machine.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * Runs the commands of docs/getting-started.md in an empty home, once for each way to a second
 * node.
 */
const BLOCKS = [
  ...readFileSync('docs/getting-started.md', 'utf8').matchAll(/^```sh\n(.*?)^```/gms),
].map(([, block = '']) => block);
// These words mark the blocks of each way.
const BY_SSH = 'meshwork add';
const ON_THIS_MACHINE = '--home ~/tower';
/**
 * The nodes keep to loopback. Other tests may overload the machine, and `status` then says so of
 * both.
 */
const SETTINGS = {
  MESHWORK_LISTEN: '127.0.0.1:0',
  MESHWORK_MDNS: 'off',
  MESHWORK_SHARE_YIELD_TO_OWNER: 'false',
};
const PAGE_MS_MAX = 400_000;
const packed = folderOfRun('packed-');

beforeAll(async () => {
  // The checkout is built already, and a new build would take dist away from the other tests.
  const words = ['pack', '--ignore-scripts', '--silent', process.cwd()];
  const { code, stderr } = await startProgram('npm', words, { cwd: packed, env: npmSettings }).done;
  expect(code, stderr.toString()).toBe(0);
});

/** Makes the homes, and returns what runs a script in that of `desk`. */
async function shellAtDesk(way: string) {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'mw-start-')));
  const home = join(folder, 'desk');
  writeTree(home, PROFILE_FOR_OWN_NODE);
  const tower =
    way === BY_SSH ? await SshMachine.start(join(folder, 'tower'), { env: SETTINGS }) : null;
  tower?.configureClient([], 'tower');
  if (tower !== null) writeTree(tower.home, PROFILE_FOR_OWN_NODE);
  const env = {
    ...npmSettings,
    ...SETTINGS,
    HOME: home,
    ...(tower === null ? {} : { PATH: tower.path }),
  };
  const bash = (script: string) =>
    startProgram('bash', ['-c', `exec 2>&1\n${script}`], { cwd: home, env, timeoutMs: PAGE_MS_MAX })
      .done;
  onTestFinished(async () => {
    const other =
      tower === null ? '~/.local/bin/meshwork --home ~/tower' : "ssh tower '~/.local/bin/meshwork'";
    await bash(`~/.local/bin/meshwork down; ${other} down`);
    tower?.stop();
    await until('nothing runs there', () => processesAt(folder).length === 0, TREE_GONE_MS_MAX);
    rmSync(folder, { recursive: true, force: true });
  });
  return { home, bash };
}

function scriptOfGuide(way: string): string {
  const otherWay = way === BY_SSH ? ON_THIS_MACHINE : BY_SSH;
  const page = BLOCKS.filter((block) => !block.includes(otherWay)).join('');
  expect(page).toMatch(/^npm ci && npm pack\n/);
  return page.replace('npm ci && npm pack', `cp ${packed}/*.tgz .`);
}

async function followGuide(way: string): Promise<void> {
  const { home, bash } = await shellAtDesk(way);

  const ran = await bash(`set -ev -o pipefail\n${scriptOfGuide(way)}`);

  const said = ran.stdout.toString();
  expect(ran.code, said).toBe(0);
  expect(said, '`status` lists tower').toMatch(/^ +tower +(alive|overloaded) /m);
  expect(said, 'the program from tower runs').toMatch(/^\.\/hello\nhello$/m);
  expect(said, '`diff` shows the edit').toMatch(/^\+\/\/ from tower$/m);
  expect(
    readFileSync(join(home, 'hello/hello.c'), 'utf8'),
    '`undo` has taken it back',
  ).not.toContain('from tower');
  expect(said, 'the suite is split').toMatch(
    /8 files on (desk and tower|tower and desk): 8 passed/,
  );
}

it.skipIf(lacks('make', 'cc', 'sshd'))(
  'the guide to getting started works with a machine that ssh reaches',
  () => followGuide(BY_SSH),
  PAGE_MS_MAX,
);
it.skipIf(lacks('make', 'cc'))(
  'the guide to getting started works with a second node on this machine',
  () => followGuide(ON_THIS_MACHINE),
  PAGE_MS_MAX,
);
