import { expect, test } from 'vitest';
import { fitsOnePlatform } from '../../../../../src/commands/rules/environment/variable-tables.ts';

test.each([
  ['aarch64-apple-darwin', true],
  ['wasm32-unknown-unknown', false],
  ['thumbv7em-none-eabihf', false],
])('the target %s stays on its platform: %s', (target, stays) => {
  expect(fitsOnePlatform('CARGO_BUILD_TARGET', target)).toBe(stays);
});
