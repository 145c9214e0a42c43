import { expect, it } from 'vitest';
import { causesOf } from '../../../../src/client/compare/causes.ts';
import type { SingleRun } from '../../../../src/client/compare/single-run.ts';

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
