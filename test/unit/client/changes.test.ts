import { describe, expect, test } from 'vitest';
import { namesOf } from '../../../src/util/text.ts';
import { changeCounts } from '../../../src/client/run-reports.ts';
import { NO_CHANGES } from '../../../src/protocol/sync/changes.ts';

describe('what is said of changes', () => {
  test('what is said of changes counts what is beyond the lists', () => {
    const more = { returned: 7, deleted: 0, conflicts: 0, held_back: 1, left_there: 0 };
    expect(changeCounts({ ...NO_CHANGES, returned: ['a'], deleted: ['b', 'c'], more })).toEqual({
      returned: 8,
      deleted: 2,
      conflicts: 0,
      heldBack: 1,
      leftThere: 0,
    });
  });

  test('a list of names shows their control characters', () => {
    expect(namesOf(['a\u001B[2J\nb', 'c'])).toBe('a\\u001b[2J\\u000ab, c');
  });

  test('a list of names says how many more there are', () => {
    const total = 40;
    const shownMax = 2;
    expect(namesOf(['a', 'b', 'c'], total, shownMax)).toBe('a, b and 38 more');
  });

  test('a list of names leaves out the middle of a long name', () => {
    expect(namesOf([`x${'y'.repeat(5000)}z`])).toMatch(/^xy+…y+z$/);
    expect(namesOf([`x${'y'.repeat(5000)}z`]).length).toBeLessThan(200);
  });
});
