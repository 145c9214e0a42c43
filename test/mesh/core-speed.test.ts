import { existsSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { homeAt } from '../../src/settings/home-paths.ts';
import { type StatusJson, TestMesh } from '../fixtures/nodes.ts';

let mesh: TestMesh;
let status: StatusJson;

const speedOf = ({ nodes }: StatusJson, name: string): unknown =>
  nodes.find((node) => node.name === name)?.['core_speed'] ?? null;

beforeAll(async () => {
  mesh = await TestMesh.start(['fixed', 'measured', 'cluster'], {
    facts: { fixed: { core_speed: 330 }, measured: { core_speed: undefined } },
    env: { cluster: { MESHWORK_EXEC_LAUNCHER: 'env,JOB_ID=7' } },
  });
  status = await mesh
    .node('fixed')
    .sees(
      'the loads of both peers',
      (seen) => speedOf(seen, 'measured') !== null && seen.nodes.some((node) => node['is_cluster']),
    );
});
afterAll(() => mesh.stop());

it('a node measures the speed of a core, and its peers learn it', () => {
  expect(speedOf(status, 'measured')).toBeGreaterThan(0);
});

it('a node reports the speed that its facts file gives', () => {
  expect(speedOf(status, 'fixed')).toBe(330);
});

it('a node whose facts file gives the speed does not measure it', () => {
  const hasMeasured = (name: string): boolean => existsSync(homeAt(mesh.node(name).home).coreSpeed);
  expect(['fixed', 'measured'].filter(hasMeasured)).toEqual(['measured']);
});

it('a node that hands its commands to a cluster reports no speed', () => {
  expect(speedOf(status, 'cluster')).toBeNull();
});
