import { expect, it } from 'vitest';
import { longWaitMsOf } from '../../../../src/jobs/origin/long-waits.ts';
import { originAwayTextWithAdvice } from '../../../../src/jobs/rules/node-away-text.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { Config } from '../../../../src/settings/config-schema.ts';

const CONFIG = { jobs: { terminal_reconnect_s: 7 } } as Config;

it.each<{ job: string; spec: Partial<JobSpec>; waitMs: number | undefined }>([
  { job: 'a shell', spec: { shell: true }, waitMs: 7000 },
  { job: 'a typed command', spec: { typed: true }, waitMs: 7000 },
  { job: 'a command of a script', spec: {}, waitMs: undefined },
  { job: 'a typed command with --retry', spec: { typed: true, retries: 1 }, waitMs: undefined },
])('the long wait of $job for its origin is $waitMs', ({ spec, waitMs }) => {
  expect(longWaitMsOf(spec as JobSpec, CONFIG)).toBe(waitMs);
});

it('the end of the long wait names who was away, its setting and --background', () => {
  const isLong = true;
  expect(originAwayTextWithAdvice('tower', 'desk', 12 * 3_600_000, isLong)).toMatch(
    /^desk was .* 12 h, so tower ended .* jobs\.terminal_reconnect_s .*--background/,
  );
});
