import { expect, test } from 'vitest';
import type { ExecutorServiceOptions } from '../../../../src/jobs/executor/executor-options.ts';
import { environmentOf, type RunEffect } from '../../../../src/jobs/executor/run-request.ts';

const LOGIN = { env: {} };
const NODE = {
  self: () => 'laptop',
  user: 'jobs',
  config: { exec: { mode: 'all', env_allow: ['*'] } },
  probe: { managers: { loginFor: () => LOGIN } },
} as unknown as ExecutorServiceOptions;

test.each([
  { isPlacedByUser: false, env: {}, value: 'false' },
  { isPlacedByUser: false, env: { NX_DAEMON: 'true' }, value: 'true' },
  { isPlacedByUser: true, env: {}, value: undefined },
  { isPlacedByUser: true, env: { NX_DAEMON: 'false' }, value: 'false' },
])(
  'NX_DAEMON in a tree is $value, if $env is sent and the user chose the node: $isPlacedByUser',
  ({ isPlacedByUser, env, value }) => {
    const start = { job: 'job', spec: { env } };
    const effect = { from: 'desk', start, runsInTree: true, isPlacedByUser } as RunEffect;
    expect(environmentOf(NODE, effect, '/tree')['NX_DAEMON']).toBe(value);
  },
);
