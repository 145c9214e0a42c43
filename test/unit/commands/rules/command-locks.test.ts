import { expect, it } from 'vitest';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { locksFor } from '../../../../src/commands/rules/command-locks.ts';

const LOCKS = { db: ['npm test', 'make integration'], sim: ['./scripts/ui.sh', 'playwright test'] };
const scripts = (name: string): string | null => (name === 'e2e' ? 'playwright test' : null);

it.each<[string, string[]]>([
  ['npm test', ['db']],
  ['npm run test -- --bail', ['db']],
  ['cd sub && CI=1 timeout 60 make -j4 all integration | tail', ['db']],
  ['scripts/ui.sh; npm test', ['db', 'sim']],
  ['npm run e2e', ['sim']],
  ['npx playwright test', ['sim']],
  ['make all', []],
  ['echo npm test', []],
])('`%s` takes the locks %j', (line, expected) => {
  const { invocations } = classify({ kind: 'line', line }, { lists: defaultClassLists, scripts });
  expect(locksFor(LOCKS, invocations)).toEqual(expected);
});
