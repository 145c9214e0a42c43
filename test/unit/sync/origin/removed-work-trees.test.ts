import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { lookFor, reportRemoved } from '../../../../src/sync/origin/gone-projects.ts';
import { writeTree } from '../../../fixtures/temporary-folder.ts';

const RECORD = 'app/.git/worktrees/work';

interface Case {
  readonly gone: readonly string[];
  /** An empty folder takes the place of `disk`, as after an unmount. */
  readonly isCovered?: true;
  /** The work tree was on another device than what is left of its path. */
  readonly wasElsewhere?: true;
}

it.each<[string, boolean, Case]>([
  ['is there', false, { gone: [] }],
  ['git has removed', true, { gone: ['disk/work', RECORD] }],
  ['was deleted by hand', true, { gone: ['disk/work'] }],
  ['git has removed, and whose folder above is deleted', true, { gone: ['disk', RECORD] }],
  ['is missing with its folder above, and that git still lists', false, { gone: ['disk'] }],
  ['lies on a bind mount that is not mounted', false, { gone: [], isCovered: true }],
  [
    'git pruned while its disk was not mounted',
    false,
    { gone: ['disk/work', RECORD], wasElsewhere: true },
  ],
  ['is missing with its repository', false, { gone: ['disk/work', 'app'] }],
])(
  'a work tree that %s counts as removed: %s',
  async (_, expected, { gone, isCovered, wasElsewhere }) => {
    const top = realpathSync(mkdtempSync(join(tmpdir(), 'meshwork-test-')));
    onTestFinished(() => rmSync(top, { recursive: true }));
    const tree = { root: join(top, 'disk/work'), repository: join(top, 'app/.git') };
    writeTree(top, { 'disk/work/.git': '', [`${RECORD}/gitdir`]: `${tree.root}/.git\n` });
    const found = await lookFor(tree);
    if (found.kind !== 'present') throw new Error('the work tree was not found');
    const { device, parent } = found.diskIdentity;
    const place = { device: wasElsewhere ? device + 1 : device, parent };
    for (const path of gone) rmSync(join(top, path), { recursive: true });
    if (isCovered) {
      renameSync(join(top, 'disk'), join(top, 'away'));
      mkdirSync(join(top, 'disk'));
    }
    const { kind } = await lookFor({ ...tree, place });
    expect(kind === 'removed').toBe(expected);
  },
);

it('a work tree whose check fails keeps no other from being reported as removed', async () => {
  const top = realpathSync(mkdtempSync(join(tmpdir(), 'meshwork-test-')));
  onTestFinished(() => rmSync(top, { recursive: true }));
  const repository = join(top, 'app/.git');
  mkdirSync(repository, { recursive: true });
  const { dev: device, ino: parent } = statSync(top);
  const shared = { repository, place: { device, parent }, warm: [{ node: 'tower' }] };
  const unusablePath = join(top, 'a\0b');
  const registry = {
    workTrees: [
      { ...shared, key: 'failing', root: unusablePath },
      { ...shared, key: 'removed', root: join(top, 'work') },
    ],
    noteTreeRemoved: vi.fn(),
  };
  const link = { protocol: 4, send: vi.fn(() => true) };
  const log = { warn: vi.fn() };

  await reportRemoved(registry as never, { link: () => link, log } as never);

  expect(link.send.mock.calls).toEqual([[{ t: 'ws.gone', projects: ['removed'] }]]);
  expect(log.warn.mock.calls).toMatchObject([[expect.any(String), { root: unusablePath }]]);
});
