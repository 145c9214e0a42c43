import { expect, it } from 'vitest';
import { withOnlyInstallScripts } from '../../../../src/sync/rules/package-json.ts';

const part = (scripts: Readonly<Record<string, string>>, more = {}): string =>
  withOnlyInstallScripts(
    JSON.stringify({ name: 'app', scripts, dependencies: { a: '1' }, ...more }, null, 2),
  );

const PLAIN = part({ test: 'vitest', prepare: 'husky' });

it('the comparison of package.json leaves out scripts that an install does not run', () => {
  expect(part({ test: 'vitest run', lint: 'oxlint', prepare: 'husky' })).toBe(PLAIN);
});

it('the comparison of package.json sees a change of a script that an install runs', () => {
  expect(part({ test: 'vitest', prepare: 'husky install' })).not.toBe(PLAIN);
});

it('the comparison of package.json sees a change of a script that an install script calls', () => {
  const building = { build: 'tsc', postinstall: 'npm run build' };
  expect(part({ ...building, build: 'tsc -b' })).not.toBe(part(building));
});

it('the comparison of package.json sees a change of dependencies', () => {
  expect(part({ test: 'vitest', prepare: 'husky' }, { dependencies: { a: '2' } })).not.toBe(PLAIN);
});

it.each(['{', 'null', ''])(
  'the comparison of package.json keeps %j, which is no JSON object, as it is',
  (text) => {
    expect(withOnlyInstallScripts(text)).toBe(text);
  },
);
