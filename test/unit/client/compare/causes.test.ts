import { expect, it } from 'vitest';
import { causesOf } from '../../../../src/client/compare/causes.ts';
import type { SingleRun } from '../../../../src/client/compare/single-run.ts';
import type { SecretsReport } from '../../../../src/client/types.ts';

const NO_SECRETS = { root: '/shop', notices: [], files: [], variables: [], answers: [] };

const runOn = (name: string, tools: readonly string[], output = ''): SingleRun =>
  ({
    node: { name, capabilities: tools.map((tool) => `tool:${tool}`) },
    job: { notices: [], tools: {} },
    output,
  }) as unknown as SingleRun;

it.each([
  { output: 'skipped: needs ffmpeg', cause: 'laptop lacks ffmpeg' },
  { output: 'skipped', cause: 'laptop lacks docker, ffmpeg' },
])('after the output "$output", a comparison says "$cause"', ({ output, cause }) => {
  const here = runOn('desk', ['docker', 'ffmpeg', 'git']);
  expect(causesOf(here, runOn('laptop', ['git'], output), NO_SECRETS)).toEqual([cause]);
});

const WITHHELD = {
  ...NO_SECRETS,
  variables: [{ name: 'SHOP_TOKEN', decision: 'skip' }],
} as unknown as SecretsReport;

it.each([
  { output: "No module named 'yaml'", causes: ['missing on laptop'] },
  { output: 'skipped: needs ffmpeg', causes: ['lacks ffmpeg'] },
  { output: 'SHOP_TOKEN is not set', causes: ['did not get SHOP_TOKEN'] },
  { output: 'failed', causes: ['lacks ffmpeg', 'did not get SHOP_TOKEN'] },
])('with a withheld variable, the output "$output" gives $causes', ({ output, causes }) => {
  expect(causesOf(runOn('desk', ['ffmpeg']), runOn('laptop', [], output), WITHHELD)).toEqual(
    causes.map((cause) => expect.stringContaining(cause)),
  );
});
