import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { WorkTree } from '../../../../src/sync/origin/project-registry.ts';
import { wasRemoved } from '../../../../src/sync/origin/gone-projects.ts';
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
    let place: WorkTree['place'];
    await wasRemoved(
      tree,
      (seen) => (place = { ...seen, device: seen.device + (wasElsewhere ? 1 : 0) }),
    );
    for (const path of gone) rmSync(join(top, path), { recursive: true });
    if (isCovered) {
      renameSync(join(top, 'disk'), join(top, 'away'));
      mkdirSync(join(top, 'disk'));
    }
    expect(await wasRemoved({ ...tree, place }, () => undefined)).toBe(expected);
  },
);
