import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { assert, AssertionError, unreachable } from '../../../src/util/assert.ts';
import { MeshError, messageOf, systemCodeOf } from '../../../src/util/errors.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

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

/** What `rmSync` of Node.js 26 throws for an error to which it gives no code. */
const failedRemoval = (cause: string, path = '/a'): Error =>
  Object.assign(new Error(`, Unknown error: ${cause} '${path}'`), { code: '', syscall: 'rm' });

test.each([
  { cause: 'Device or resource busy', code: 'EBUSY' },
  { cause: 'Resource busy', code: 'EBUSY' },
  { cause: 'Read-only file system', code: 'EROFS' },
  { cause: 'Disc quota exceeded', code: 'EDQUOT' },
  { cause: 'Structure needs cleaning', code: 'UNKNOWN' },
])('a removal that fails with "$cause" has the code $code', ({ cause, code }) => {
  expect(systemCodeOf(failedRemoval(cause, "/ada's 'Resource busy'"))).toBe(code);
});

test('the message of a failed removal has its code in place of "Unknown error"', () => {
  expect(messageOf(failedRemoval('Read-only file system'))).toBe(
    "EROFS: Read-only file system '/a'",
  );
});

test('the real `rmSync` fails with the code ELOOP below a link that leads to itself', () => {
  const link = join(folder(), 'link');
  symlinkSync(link, link);
  expect(() => rmSync(join(link, 'file'), { recursive: true, force: true })).toThrow(
    expect.toSatisfy((error) => systemCodeOf(error) === 'ELOOP'),
  );
});

test('an assertion that fails throws an AssertionError', () => {
  expect(() => assert(0, 'zero')).toThrow(AssertionError);
});

test('code that should be unreachable names the value that has led there', () => {
  expect(() => unreachable('x' as never)).toThrow('unreachable: "x"');
});
