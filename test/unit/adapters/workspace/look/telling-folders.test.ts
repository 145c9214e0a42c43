import { expect, test } from 'vitest';
import { tellingDevice } from '../../../../../src/adapters/workspace/look/telling-folders.ts';

test('times of folders are not relied on where they may stay as they are, such as in /proc, or nothing is', () => {
  expect(tellingDevice('/proc')).toBeNull();
  expect(tellingDevice('/proc/missing')).toBeNull();
});
