import { expect, it, vi } from 'vitest';
import { warnOfForegroundJobs } from '../../../../src/cli/mesh/foreground-jobs.ts';
import type { ApiClient } from '../../../../src/client/types.ts';

vi.mock('../../../../src/cli/output/print.ts');

const OLD_PROTOCOL = 13;
const NAMES = ['desk', 'tower'];

/** The old daemon of desk, which knows of one job in the background. */
function daemonWith(origin: string, state: string): ApiClient {
  const job = { job: 'J', command: 'make', background: true, origin, origin_id: origin, state };
  const nodes = NAMES.map((id) => ({ id, name: id, protocol: OLD_PROTOCOL }));
  const call = () => Promise.resolve({ local_node: 'desk', nodes, jobs: [job] });
  return { daemon: { protocol: OLD_PROTOCOL }, call } as unknown as ApiClient;
}

it.each([
  { origin: 'tower', state: 'queued', lines: [expect.stringMatching(/job J .*queue of tower/)] },
  { origin: 'tower', state: 'running', lines: [] },
  { origin: 'desk', state: 'queued', lines: [] },
])(
  'of a $state background job of $origin, an upgrade on desk says $lines.length lines',
  async ({ origin, state, lines }) => {
    expect(await warnOfForegroundJobs(daemonWith(origin, state), NAMES, true)).toEqual(lines);
  },
);
