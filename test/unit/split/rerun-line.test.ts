import { expect, it } from 'vitest';
import { lineMakerOf } from '../../../src/split/suites/rerun-line.ts';
import type { SessionOrders } from '../../../src/split/session.ts';

it('the line that runs a test again has only those variables that the script has set, not those of c8 and nyc', () => {
  const env = {
    TZ: 'UTC',
    NYC_CONFIG: '{"reporter":["lcov"]}',
    NODE_V8_COVERAGE: '/shop/coverage/tmp',
  };
  const orders = { variableDigests: [], spec: { cwd: '/shop' } } as unknown as SessionOrders;
  const lineOf = lineMakerOf({ program: ['mocha'], args: [], cwd: '/shop', env }, orders);
  expect(lineOf(['npx', 'mocha'])).toBe('TZ=UTC npx mocha');
});

it('the line that runs a test again has no variable with a password in its value', () => {
  const env = { DATABASE_URL: 'postgres://ada:hush@db/app' };
  const orders = { variableDigests: [], spec: { cwd: '/shop' } } as unknown as SessionOrders;
  const lineOf = lineMakerOf({ program: ['mocha'], args: [], cwd: '/shop', env }, orders);
  expect(lineOf(['npx', 'mocha'])).toBe('npx mocha');
});
