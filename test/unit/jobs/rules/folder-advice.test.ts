import { expect, it } from 'vitest';
import { howToSendFolder } from '../../../../src/jobs/rules/folder-advice.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';

const adviceFor = (caller: Partial<JobSpec>): string =>
  howToSendFolder({ cwd: '/home/me/notes', sync: {}, ...caller } as JobSpec, '/home/me');

it.each([
  { who: 'a shim or hook', caller: { keeps_leftovers: true } },
  { who: 'an MCP client', caller: { from_mcp: true } },
] as const)('outside of a project, $who is told of a file and of no flag', ({ caller }) => {
  expect(adviceFor(caller)).toContain('.meshwork.toml');
  expect(adviceFor(caller)).not.toContain('--');
});

it('outside of a project, `meshwork run` is told of its flag', () => {
  expect(adviceFor({})).toContain('`--sync .`');
});
