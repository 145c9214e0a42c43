import { expect, it } from 'vitest';
import { freeName } from '../../../../src/mesh/rules/free-name.ts';

const alive = (name: string) => ({ name, state: 'alive' as const });

it('a name counts as taken in any case, since `--on` ignores case', () => {
  expect(freeName('ubuntu', [alive('Ubuntu'), alive('UBUNTU-2')])).toBe('ubuntu-3');
});

it('the longest name is cut to make room for its number', () => {
  const longest = 'a'.repeat(63);
  expect(freeName(longest, [alive(longest)])).toBe(`${'a'.repeat(61)}-2`);
});

it('the number of a node that has left is given again', () => {
  const left = { name: 'ubuntu-2', state: 'left' as const };
  expect(freeName('ubuntu', [alive('ubuntu'), left])).toBe('ubuntu-2');
});
