import { expect, test } from 'vitest';
import { assert, AssertionError, unreachable } from '../../../src/util/assert.ts';
import { MeshError, messageOf, systemCodeOf } from '../../../src/util/errors.ts';

test('errors tell their text and code, whatever was thrown', () => {
  const cause = new Error('below');
  expect(new MeshError('io', 'above', cause)).toMatchObject({
    code: 'io',
    message: 'above',
    cause,
    name: 'MeshError',
  });
  expect('cause' in new MeshError('io', 'above')).toBe(false);
  expect([messageOf(cause), messageOf('text'), messageOf(null)]).toEqual(['below', 'text', 'null']);
  expect([systemCodeOf({ code: 'ENOENT' }), systemCodeOf({ code: 2 }), systemCodeOf(null)]).toEqual(
    ['ENOENT', '', ''],
  );
  expect(() => assert(0, 'zero')).toThrow(AssertionError);
  expect(() => unreachable('x' as never)).toThrow('unreachable: "x"');
});
