import { expect, test } from 'vitest';
import type { MeshId, NodeId } from '../../../src/util/ids.ts';
import {
  type DataLeftBehindOptions,
  settleDataLeftBehind,
} from '../../../src/daemon/data-left-behind.ts';
import { ended, jobRecord } from '../../fixtures/job-record.ts';
import { fakeNode } from '../../fixtures/this-node.ts';

const MESH = 'm'.repeat(52) as MeshId;
const [SELF, DESK, TOWER, GONE] = ['s', 'd', 't', 'g'].map((char) => char.repeat(52) as NodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const NAMES: Readonly<Record<string, string>> = { [DESK]: 'desk', [TOWER]: 'tower' };
const ranOn = (node: NodeId) =>
  jobRecord({ ...ended, mesh: MESH, origin_id: SELF, executed_on_id: node });

function dataLeftBehind(options: Partial<DataLeftBehindOptions> = {}) {
  const asked: NodeId[] = [];
  const mesh = { id: MESH, trust: { members: new Map([SELF, DESK, TOWER].map((id) => [id, {}])) } };
  const here: DataLeftBehindOptions = {
    ...fakeNode({
      self: () => SELF,
      mesh: () => ({ ...mesh, links: { peers: [{ id: DESK }] } }),
      nameIfKnown: (node: NodeId) => NAMES[node] ?? '',
      config: { jobs: { keep_days: 7 } },
    }),
    originJobs: { records: () => [ranOn(SELF), ranOn(DESK), ranOn(GONE)] },
    executorJobs: {
      records: () => [jobRecord({ ...ended, mesh: MESH, origin_id: DESK }), ranOn(SELF)],
    },
    projects: { registry: { nodes: [TOWER] } },
    files: { list: async () => ({ workspaces: [{ origin: TOWER, bytes: 2048 } as never] }) },
    jobs: {
      askToForget: async (node) => {
        asked.push(node);
        return node === DESK ? null : 'it is not reachable';
      },
    },
    ...options,
  };
  return { settle: ({ purge }: { purge: boolean }) => settleDataLeftBehind(here, purge), asked };
}

test('`leave` names what is here of others, and which members have something of this node', async () => {
  const { settle, asked } = dataLeftBehind();
  expect(await settle({ purge: false })).toEqual([
    'this node keeps files of a project of tower (2.0 KiB): `meshwork workspaces rm` removes those that are copies',
    'this node keeps the output of a command of others for 7 days at most (jobs.keep_days)',
    expect.stringMatching(/^desk, tower may keep files of this node's projects/),
  ]);
  expect(asked).toEqual([]);
});

test("`leave --purge` has the others remove this node's data, and names those that do not, with the reason", async () => {
  const { settle, asked } = dataLeftBehind();
  expect(await settle({ purge: true })).toEqual([
    expect.stringMatching(/^removed from desk: /),
    expect.stringMatching(/^tower may keep .*: it is not reachable$/),
  ]);
  expect(asked).toEqual([DESK, TOWER]);
});

test('`leave` says nothing where nothing is left', async () => {
  const none = {
    originJobs: { records: () => [] },
    projects: { registry: { nodes: [] } },
    executorJobs: { records: () => [] },
  };
  const empty = { list: async () => ({ workspaces: [] }) };
  expect(await dataLeftBehind({ ...none, files: empty }).settle({ purge: false })).toEqual([]);
});

test('a disk that fails keeps no node from leaving', async () => {
  const broken = { list: () => Promise.reject(new Error('EIO')) };
  expect(await dataLeftBehind({ files: broken }).settle({ purge: false })).toEqual([
    expect.stringMatching(/could not.*EIO/),
  ]);
});
