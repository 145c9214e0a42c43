import { expect, test } from 'vitest';
import { assert, AssertionError, unreachable } from '../../../src/util/assert.ts';
import { MeshError, messageOf, systemCodeOf } from '../../../src/util/errors.ts';

test('a MeshError has its code, its message and its cause', () => {
  const cause = new Error('below');
  expect(new MeshError('io', 'above', cause)).toMatchObject({
    code: 'io',
    message: 'above',
    cause,
    name: 'MeshError',
  });
});

test('a MeshError that was given no cause has no such field', () => {
  expect('cause' in new MeshError('io', 'above')).toBe(false);
});

test.each([
  { thrown: new Error('below'), message: 'below' },
  { thrown: 'text', message: 'text' },
  { thrown: null, message: 'null' },
])('the message of $thrown is $message', ({ thrown, message }) => {
  expect(messageOf(thrown)).toBe(message);
});

test.each([
  { thrown: { code: 'ENOENT' }, code: 'ENOENT' },
  { thrown: { code: 2 }, code: '' },
  { thrown: null, code: '' },
])("the system's code of $thrown is $code", ({ thrown, code }) => {
  expect(systemCodeOf(thrown)).toBe(code);
});

test('an assertion that fails throws an AssertionError', () => {
  expect(() => assert(0, 'zero')).toThrow(AssertionError);
});

test('code that should be unreachable names the value that has led there', () => {
  expect(() => unreachable('x' as never)).toThrow('unreachable: "x"');
});
