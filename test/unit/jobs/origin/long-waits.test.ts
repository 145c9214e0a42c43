import { expect, it } from 'vitest';
import { longWaitMsAt } from '../../../../src/jobs/origin/long-waits.ts';
import { originAwayTextWithAdvice } from '../../../../src/jobs/rules/node-away-text.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { Config } from '../../../../src/settings/config-schema.ts';

const CONFIG = { jobs: { terminal_reconnect_s: 7 } } as Config;

it.each<{ job: string; spec: Partial<JobSpec>; protocol: number; waitMs: number | undefined }>([
  { job: 'a shell', spec: { shell: true }, protocol: 4, waitMs: 7000 },
  { job: 'a typed command', spec: { typed: true }, protocol: 4, waitMs: 7000 },
  { job: 'a command of a script', spec: {}, protocol: 4, waitMs: undefined },
  {
    job: 'a typed command with --retry',
    spec: { typed: true, retries: 1 },
    protocol: 4,
    waitMs: undefined,
  },
  { job: 'a shell on an earlier release', spec: { shell: true }, protocol: 3, waitMs: undefined },
])('the long wait of $job for its origin is $waitMs', ({ spec, protocol, waitMs }) => {
  expect(longWaitMsAt({ protocol }, spec as JobSpec, CONFIG)).toBe(waitMs);
});

it('the end of the long wait names who was away, its setting and --background', () => {
  const isLong = true;
  expect(originAwayTextWithAdvice('tower', 'desk', 12 * 3_600_000, isLong)).toMatch(
    /^desk was .* 12 h, so tower ended .* jobs\.terminal_reconnect_s .*--background/,
  );
});
