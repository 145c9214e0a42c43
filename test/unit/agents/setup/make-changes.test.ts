import { expect, it } from 'vitest';
import { makeChanges } from '../../../../src/agents/setup/setup.ts';

const fail = (why: string) => (): never => {
  throw new Error(why);
};

it('`setup` undoes all changes it can if one fails, and names those that stay', () => {
  const undone: string[] = [];
  const change = (path: string, undo: () => void = () => undone.push(path)) => ({
    path,
    diff: [],
    make() {},
    undo,
  });
  const last = { ...change('d'), make: fail('disk full') };
  const make =
    (...changes: Parameters<typeof makeChanges>[0]) =>
    () =>
      makeChanges(changes);
  expect(make(change('a'), change('b'), last)).toThrow(
    "d can't be written: disk full. Nothing was changed",
  );
  expect(undone).toEqual(['b', 'a']);
  undone.length = 0;
  expect(make(change('a'), change('b', fail('read-only')), change('c'), last)).toThrow(
    /^d can't be written: disk full\. b is changed, and can't be put back: read-only\. /,
  );
  expect(undone).toEqual(['c', 'a']);
});
