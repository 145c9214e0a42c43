/** How many round trips of the link a command in a project waits for. No time is asserted. */
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { lacks } from '../fixtures/needs.ts';
import { until } from '../fixtures/until.ts';
import { type Counted, RelayAbandoned, VirtualLink } from '../fixtures/virtual-link.ts';

const LINKS_MAX = 3;
const FOLDERS = 6;
const FILES_PER_FOLDER = 100;
const MAKEFILE = 'build/all.txt: src/0/0.txt\n\t@mkdir -p build && cp $< $@\n';

let link: VirtualLink;
let root: string;
let projects = 0;
let edits = 0;

const git = (folder: string, ...args: string[]): string =>
  gitRunner(gitEnvironment(link.mesh.root))(folder, ...args);
const runIn = (cwd: string, ...words: string[]): Promise<Counted> =>
  link.count(['run', '--on', 'there', '--', ...words], { cwd });
const textOf = (path: string): string => readFileSync(join(root, path), 'utf8');
const edit = (): void => appendFileSync(join(root, 'src/0/0.txt'), `edit ${++edits}\n`);

function newProject(): string {
  const folder = link.mesh.folder(`p${++projects}`);
  for (let at = 0; at < FOLDERS * FILES_PER_FOLDER; at += 1) {
    const below = join(folder, 'src', String(at % FOLDERS));
    mkdirSync(below, { recursive: true });
    writeFileSync(join(below, `${at}.txt`), `file ${at}\n`.repeat(100));
  }
  writeFileSync(join(folder, 'Makefile'), MAKEFILE);
  writeFileSync(join(folder, '.gitignore'), 'build/\n');
  for (const words of ['init -q -b main', 'add .', 'commit -qm start'])
    git(folder, ...words.split(' '));
  return folder;
}

async function make(): Promise<Counted> {
  const counted = await runIn(root, 'make');
  expect(textOf('build/all.txt')).toBe(textOf('src/0/0.txt'));
  return counted;
}

/**
 * `map` has no row: the sizes of its groups depend on measured times, so `dispatch.test.ts` holds
 * them on a virtual clock.
 */
const ROWS: readonly (readonly [work: string, trips: number, count: () => Promise<Counted>])[] = [
  [
    '`true` without files',
    2,
    () => link.count(['run', '--on', 'there', '--no-sync', '--', 'true'], { cwd: '/' }),
  ],
  ['`true` in an unchanged project', 3, () => runIn(root, 'true')],
  [
    'an edit and `make`, whose product comes home',
    4,
    () => {
      edit();
      return make();
    },
  ],
  [
    'a commit and `make`',
    5,
    () => {
      edit();
      git(root, 'commit', '-qam', 'next');
      return make();
    },
  ],
  [
    'a formatter that changes 100 files',
    4,
    async () => {
      const counted = await runIn(root, 'sh', '-c', `sed -i '1s/.*/formatted ${++edits}/' src/1/*`);
      expect(textOf('src/1/595.txt')).toMatch(`formatted ${edits}\n`);
      return counted;
    },
  ],

  ['the first command in a project', 6, () => runIn(newProject(), 'true')],
];

async function startLink(): Promise<void> {
  link = await VirtualLink.start({ upFlags: { there: ['--slots', '2'] } });
  root = newProject();
  await link.here.must(['run', '--on', 'there', '--', 'make'], { cwd: root });
}

async function fewestTrips(enough: number, count: () => Promise<Counted>): Promise<number> {
  for (let links = 1; ; links += 1) {
    try {
      return await link.fewest(enough, count);
    } catch (error) {
      if (!(error instanceof RelayAbandoned) || links === LINKS_MAX) throw error;
      await link.stop();
      await startLink();
    }
  }
}

describe.skipIf(lacks('make'))('round trips', () => {
  beforeAll(startLink);
  afterAll(() => link.stop());

  it.each(ROWS)('%s waits for at most %d round trips', async (_work, trips, count) => {
    expect(await fewestTrips(trips, count)).toBeLessThanOrEqual(trips);
  });

  it('a start that is sent before the tree is ready runs nothing if the tree fails, and says why', async () => {
    writeFileSync(join(root, '.meshworkignore'), 'blocked\n');
    await link.here.must(['run', '--on', 'there', '--', 'touch', 'blocked'], { cwd: root });
    const cwd = join(root, 'blocked');
    mkdirSync(cwd);
    const ran = await link.here.run(['run', '--on', 'there', '--sync', root, '--', 'echo', 'ran'], {
      cwd,
    });
    expect(ran.stdout.toString()).toBe('');
    expect(ran.stderr.toString()).toContain('blocked is not a folder');
  });

  it('`status` and `explain` show the measured time of a round trip', async () => {
    const json = async (...words: string[]) =>
      JSON.parse(await link.here.must(['--json', ...words]));
    const measured = expect.objectContaining({ name: 'there', rtt_ms: expect.any(Number) });
    await until('the link is measured', async () =>
      JSON.stringify(await json('status')).includes('rtt_ms'),
    );
    expect((await json('status')).nodes).toContainEqual(measured);
    expect(
      (await json('explain', '--on', 'there', '--cwd', root, '--', 'true')).candidates,
    ).toEqual([measured]);
  });
});
