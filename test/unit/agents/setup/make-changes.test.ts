import { expect, it } from 'vitest';
import { makeChanges } from '../../../../src/agents/setup/setup.ts';
import type { Change } from '../../../../src/agents/setup/agent-interface.ts';

const fail = (why: string) => (): never => {
  throw new Error(why);
};

/** Changes that note in `undone` when they are undone. */
function noting() {
  const undone: string[] = [];
  const change = (path: string): Change => ({
    path,
    diff: [],
    make() {},
    undo: () => undone.push(path),
  });
  const failing = { ...change('d'), make: fail('disk full') };
  return { undone, change, failing };
}

it('`setup` undoes the earlier changes, the last one first, if one fails', () => {
  const { undone, change, failing } = noting();
  expect(() => makeChanges([change('a'), change('b'), failing])).toThrow(
    "d can't be written: disk full. Nothing was changed",
  );
  expect(undone).toEqual(['b', 'a']);
});

it('`setup` undoes all but a change that cannot be put back, which it names', () => {
  const { undone, change, failing } = noting();
  const stuck = { ...change('b'), undo: fail('read-only') };
  expect(() => makeChanges([change('a'), stuck, change('c'), failing])).toThrow(
    /^d can't be written: disk full\. b is changed, and can't be put back: read-only\. /,
  );
  expect(undone).toEqual(['c', 'a']);
});
