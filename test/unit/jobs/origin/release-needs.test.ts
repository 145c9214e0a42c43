import { expect, test } from 'vitest';
import { jobTemplateOf } from '../../../../src/client/job-spec.ts';
import {
  needOf,
  newerReleaseNeed,
  newestNeed,
} from '../../../../src/jobs/origin/preparation/release-needs.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { NodeId } from '../../../../src/util/index.ts';

const COMMAND = { kind: 'line', line: 'make' } as const;
const PLAIN: JobSpec = {
  command: COMMAND,
  ...jobTemplateOf({ cwd: '/', env: {}, submitter: 'test', requires: {}, sync: {} }),
};
const GROUP = { commands: [COMMAND], halts: false };
const TERMINAL = { columns: 80, rows: 24 };

/** Each node has the version of its protocol as its id. */
const LINKS = { link: (node: NodeId) => ({ protocol: Number(node) }) as never };
const VERSIONS = [1, 2, 3, 4, 5];

test.each<{ job: string; options: Partial<JobSpec>; oldest: number }>([
  { job: 'without options', options: {}, oldest: 1 },
  { job: 'with a terminal', options: { terminal: TERMINAL }, oldest: 1 },
  {
    job: 'with a terminal in the background',
    options: { terminal: TERMINAL, durable: true },
    oldest: 3,
  },
  { job: 'with a group', options: { group: GROUP }, oldest: 3 },
  { job: 'that is not recorded', options: { unrecorded: true }, oldest: 4 },
  { job: 'with a group and a lock', options: { group: GROUP, locks: ['db'] }, oldest: 4 },
])('a job $job goes to nodes from version $oldest on', ({ options, oldest }) => {
  const need = newerReleaseNeed({ ...PLAIN, ...options }, LINKS);
  expect(VERSIONS.find((version) => need?.isOlder(String(version) as NodeId) !== true)).toBe(
    oldest,
  );
});

test('of several needs, that of the newest feature counts', () => {
  const newer = needOf('environments', 'is newer', LINKS);
  expect(newestNeed([needOf('locks', 'is older', LINKS), undefined, newer, false])).toBe(newer);
});
