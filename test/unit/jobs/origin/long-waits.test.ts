import { expect, it } from 'vitest';
import { longWaitMsAt } from '../../../../src/jobs/origin/long-waits.ts';
import { originAwayTextWithAdvice } from '../../../../src/jobs/rules/node-away-text.ts';
import type { JobSpec } from '../../../../src/protocol/job-spec.ts';
import type { Config } from '../../../../src/settings/config-schema.ts';

const CONFIG = { jobs: { terminal_reconnect_s: 7 } } as Config;

it.each([
  ['a shell', { shell: true }, 4, 7000],
  ['a typed command', { typed: true }, 4, 7000],
  ['a command of a script', {}, 4, undefined],
  ['a typed command with --retry', { typed: true, retries: 1 }, 4, undefined],
  ['a shell on a node of an earlier release', { shell: true }, 3, undefined],
])('the time for which a job waits for its origin suits %s', (_, spec, protocol, waitMs) => {
  expect(longWaitMsAt({ protocol }, spec as JobSpec, CONFIG)).toBe(waitMs);
});

it('the end of the long wait names who was away, its setting and --background', () => {
  expect(originAwayTextWithAdvice('tower', 'desk', 43_200_000, true)).toMatch(
    /^desk was .* 12 h, so tower ended .* jobs\.terminal_reconnect_s .*--background/,
  );
});
