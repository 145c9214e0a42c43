import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  moveToPlainPath,
  removePlainPath,
  restorePlainPath,
} from '../../../../src/platform/files/plain-path.ts';
import { homeAt } from '../../../../src/settings/home-paths.ts';
import { removeHome } from '../../../../src/settings/remove-home.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();

/** Many tools fail in a path with a space or a hidden folder. */
const AWKWARD_PLACES = ['Application Support/meshwork', '.local/share/meshwork'];

function treesAt(place: string) {
  const home = realpathSync(temporaryFolder());
  const trees = join(home, place, 'workspaces/for');
  writeTree(trees, { 'origin/file': 'kept' });
  return { home, trees };
}

it('the folder behind a relative link of the user is made again beside that link', () => {
  const home = realpathSync(temporaryFolder());
  symlinkSync('big/trees', join(home, 'for'));
  restorePlainPath(join(home, 'for'));
  expect(existsSync(join(home, 'big/trees'))).toBe(true);
});

it.each(AWKWARD_PLACES)('a node moves its trees from ~/%s to ~/meshwork-projects', (place) => {
  const { home, trees } = treesAt(place);
  for (const _ of ['first start', 'second start']) {
    moveToPlainPath(trees, home);
    expect(realpathSync(trees)).toMatch(new RegExp(`^${home}/meshwork-projects/[0-9a-f]{8}$`));
    expect(readFileSync(join(trees, 'origin/file'), 'utf8')).toBe('kept');
  }
});

it.each(AWKWARD_PLACES)(
  'the removal of trees that were moved from ~/%s takes ~/meshwork-projects with it',
  (place) => {
    const { home, trees } = treesAt(place);
    for (const _ of ['first start', 'second start']) moveToPlainPath(trees, home);
    removePlainPath(trees);
    expect(existsSync(join(home, 'meshwork-projects'))).toBe(false);
  },
);

it('the removal of moved trees does not fail if somebody has deleted ~/meshwork-projects', () => {
  const home = realpathSync(temporaryFolder());
  const trees = join(home, '.hidden/workspaces/for');
  mkdirSync(trees, { recursive: true });
  moveToPlainPath(trees, home);
  rmSync(join(home, 'meshwork-projects'), { recursive: true });
  removePlainPath(trees);
  expect(existsSync(join(home, 'meshwork-projects'))).toBe(false);
});

it('a node whose trees have a plain path makes no ~/meshwork-projects', () => {
  const home = realpathSync(temporaryFolder());
  const trees = join(home, 'meshwork-home/workspaces/for');
  moveToPlainPath(trees, home);
  expect(existsSync(join(home, 'meshwork-projects'))).toBe(false);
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
  // Only the link goes, as when MESHWORK_HOME is deleted by hand.
  rmSync(trees);
  moveToPlainPath(trees, home);
  removePlainPath(trees);
  expect(readFileSync(result, 'utf8')).toBe('only copy');
});

const RESULT = 'p3f2a/1/app/result';

/** Makes the home of a node whose trees are moved, and a copy of it beside it. */
function originalAndCopy() {
  const usersHome = realpathSync(temporaryFolder());
  const original = homeAt(join(usersHome, '.original'));
  const copy = homeAt(join(usersHome, '.copy'));
  writeTree(original.path, { 'jobs/origin.journal': '' });
  writeTree(original.trees, { [RESULT]: 'only copy' });
  moveToPlainPath(original.trees, usersHome);
  cpSync(original.path, copy.path, { recursive: true });
  return { usersHome, original, copy };
}

it('the removal of a copied home keeps the trees of its original', () => {
  const { original, copy } = originalAndCopy();
  removeHome(copy);
  expect(readFileSync(join(original.trees, RESULT), 'utf8')).toBe('only copy');
});

it('a copied home starts with trees of its own', () => {
  const { usersHome, original, copy } = originalAndCopy();
  moveToPlainPath(copy.trees, usersHome);
  expect(realpathSync(copy.trees)).not.toBe(realpathSync(original.trees));
});

it('a copied home keeps the trees if its original is gone', () => {
  const { usersHome, original, copy } = originalAndCopy();
  rmSync(original.path, { recursive: true });
  moveToPlainPath(copy.trees, usersHome);
  expect(readFileSync(join(copy.trees, RESULT), 'utf8')).toBe('only copy');
});

it('a moved home keeps its trees when a copy of it is removed', () => {
  const { usersHome, original, copy } = originalAndCopy();
  const moved = homeAt(join(usersHome, '.moved'));
  renameSync(original.path, moved.path);
  moveToPlainPath(moved.trees, usersHome);
  removeHome(copy);
  expect(readFileSync(join(moved.trees, RESULT), 'utf8')).toBe('only copy');
});
