import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { moveToPlainPath, removePlainPath } from '../../../src/platform/plain-path.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();

it.each(['Application Support/meshwork', '.local/share/meshwork'])(
  'a node moves trees out of %s, and back to nothing',
  (where) => {
    const home = realpathSync(temporaryFolder());
    const trees = join(home, where, 'workspaces/for');
    mkdirSync(join(trees, 'origin'), { recursive: true });
    writeFileSync(join(trees, 'origin/file'), 'kept');
    for (const _ of ['first start', 'second start']) {
      moveToPlainPath(trees, home);
      expect(realpathSync(trees)).toMatch(new RegExp(`^${home}/meshwork-projects/[0-9a-f]{8}$`));
      expect(readFileSync(join(trees, 'origin/file'), 'utf8')).toBe('kept');
    }
    removePlainPath(trees);
    expect(existsSync(join(home, 'meshwork-projects'))).toBe(false);
  },
);

it('a node removes nothing where somebody has removed the trees', () => {
  const home = realpathSync(temporaryFolder());
  const trees = join(home, '.hidden/workspaces/for');
  mkdirSync(trees, { recursive: true });
  moveToPlainPath(trees, home);
  rmSync(join(home, 'meshwork-projects'), { recursive: true });
  removePlainPath(trees);
  expect(existsSync(join(home, 'meshwork-projects'))).toBe(false);
});

it('a node leaves trees where their path is plain', () => {
  const home = realpathSync(temporaryFolder());
  const trees = join(home, 'meshwork-home/workspaces/for');
  moveToPlainPath(trees, home);
  removePlainPath(trees);
  expect(existsSync(join(home, 'meshwork-projects'))).toBe(false);
});

it('a node keeps the trees that an earlier home at the same path has left', () => {
  const home = realpathSync(temporaryFolder());
  const trees = join(home, '.hidden/workspaces/for');
  mkdirSync(trees, { recursive: true });
  moveToPlainPath(trees, home);
  const result = join(realpathSync(trees), 'result');
  writeFileSync(result, 'only copy');
  rmSync(trees);
  moveToPlainPath(trees, home);
  removePlainPath(trees);
  expect(readFileSync(result, 'utf8')).toBe('only copy');
});
