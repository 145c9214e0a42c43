import { expect, it } from 'vitest';
import { fitsGlob, fitsName } from '../../../../src/commands/rules/task-globs.ts';

it.each([
  ['packages/*', 'packages/ui', true],
  ['packages/*', 'packages/ui/src', false],
  ['packages/**', 'packages', true],
  ['packages/**', 'packages/ui/src', true],
  ['packages/**', 'packages-old', false],
  ['**/fixture', 'fixture', true],
  ['apps/**/e2e', 'apps/web/test/e2e', true],
  ['v1.*', 'v1x2', false],
  ['apps/[id]', 'apps/[id]', true],
  ['{apps,libs}/*', 'apps/web', false],
])('that the glob %s of a workspace fits %s is %s', (glob, path, fits) => {
  expect(fitsGlob(glob, path)).toBe(fits);
});

it('a star in the name of a package also stands for its scope', () => {
  expect(fitsName('*ui', '@acme/ui')).toBe(true);
});
