import { expect, it } from 'vitest';
import { installPartOf } from '../../../../src/sync/rules/package-json.ts';

const part = (scripts: Readonly<Record<string, string>>, more = {}): string =>
  installPartOf(
    JSON.stringify({ name: 'app', scripts, dependencies: { a: '1' }, ...more }, null, 2),
  );

it('the comparison of package.json leaves out only scripts that an install does not run', () => {
  const plain = part({ test: 'vitest', prepare: 'husky' });
  expect(part({ test: 'vitest run', lint: 'oxlint', prepare: 'husky' })).toBe(plain);
  expect(part({ test: 'vitest', prepare: 'husky install' })).not.toBe(plain);
  expect(part({ test: 'vitest', prepare: 'husky' }, { dependencies: { a: '2' } })).not.toBe(plain);
  const building = { build: 'tsc', postinstall: 'npm run build' };
  expect(part({ ...building, build: 'tsc -b' })).not.toBe(part(building));
});

it('the comparison of package.json keeps a text that is no package.json', () => {
  for (const text of ['{', 'null', '']) expect(installPartOf(text)).toBe(text);
});
