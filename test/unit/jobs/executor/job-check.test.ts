import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/util/ids.ts';
import { configSchema } from '../../../../src/settings/config-schema.ts';
import { checkJob, type JobCheckContext } from '../../../../src/jobs/executor/job-check.ts';
import type { Role } from '../../../../src/protocol/mesh/trust.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

const SELF = 'a'.repeat(52) as NodeId;
const OTHER = 'b'.repeat(52) as NodeId;

interface Setting {
  readonly ownRoles?: Role[];
  readonly peerRoles?: Role[];
  readonly accept?: string | string[];
  readonly envAllow?: readonly string[];
  readonly submitOnly?: boolean;
  readonly drained?: boolean;
}

function rig({
  ownRoles = ['run'],
  peerRoles = ['submit', 'run'],
  accept = 'members',
  envAllow = ['*'],
  submitOnly = false,
  drained = false,
}: Setting = {}) {
  let looks = 0;
  const member = (node: NodeId, of: Role[]) => [
    node,
    { node, spki: '', name: null, roles: of, expiresWallMs: null },
  ];
  const context = {
    ...fakeNode({ self: () => SELF }),
    mesh: () => ({
      trust: { members: new Map([member(SELF, ownRoles), member(OTHER, peerRoles)] as never) },
      submitOnly,
    }),
    daemon: { isGoingDown: false },
    drain: { isDrained: drained },
    config: configSchema.parse({ exec: { accept, env_allow: envAllow } }),
    directories: {
      resolve: async () => {
        looks += 1;
        return { ok: true, cwd: '/secret' };
      },
    },
    probe: {
      findTool: async () => {
        looks += 1;
        return null;
      },
      facts: () => ({ tools: {} }),
      bareClientsAmong: async () => [],
    },
    login: { env: {} },
  } as unknown as JobCheckContext;
  const check = (from: NodeId, variables?: string[]) =>
    checkJob(context, from, {
      t: 'job.reserve',
      job: '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as never,
      attempt: 1,
      dry_run: true,
      command: { kind: 'line', line: 'true' },
      requires: { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null },
      tools: [],
      ...(variables === undefined ? {} : { variables }),
      cwd: {
        path: '/secret',
        home_relative: null,
        boot_id: null,
        device: '0',
        inode: '0',
        clean_commit: null,
        git_prefix: null,
      },
      explicit: true,
      workspace: false,
      parent: null,
    });
  return { check, looks: () => looks };
}

test.each<Setting & { readonly peer: string }>([
  { peer: 'has no role submit', peerRoles: ['run'] },
  { peer: 'asks a node that only submits', ownRoles: ['submit'] },
  { peer: 'is not in exec.accept', accept: ['admin'] },
  {
    peer: 'asks a node that joined to submit only',
    ownRoles: ['submit', 'run'],
    peerRoles: ['submit'],
    submitOnly: true,
  },
  {
    peer: 'asks a node that accepts nobody',
    peerRoles: ['submit', 'run', 'admin'],
    accept: 'none',
  },
])('a peer that $peer is refused before anything is looked up', async (setting) => {
  const { check, looks } = rig(setting);
  const verdict = await check(OTHER);
  expect(verdict.ok ? [] : verdict.reasons.map(({ code }) => code)).toEqual(['not_accepted']);
  expect(looks()).toBe(0);
});

test('the command of a peer that may submit is looked up', async () => {
  const { check, looks } = rig();
  expect(await check(OTHER)).toMatchObject({ ok: true, cwd: '/secret' });
  expect(looks()).toBe(1);
});

test('a peer may name the variables that exec.env_allow lists', async () => {
  const { check } = rig({ envAllow: ['CI', 'APP_*'] });
  expect(await check(OTHER, ['CI', 'APP_MODE'])).toMatchObject({ ok: true });
});

test('a peer that names other variables than exec.env_allow lists is refused with their names', async () => {
  const { check } = rig({ envAllow: ['CI', 'APP_*'] });
  const text = 'lets nobody else set FOO, PATH (exec.env_allow)';
  expect(await check(OTHER, ['FOO', 'CI', 'PATH'])).toEqual({
    ok: false,
    reasons: [{ code: 'not_accepted', text }],
  });
});

test("exec.env_allow does not bind the node's own commands", async () => {
  const { check } = rig({ envAllow: ['CI', 'APP_*'] });
  expect(await check(SELF, ['FOO'])).toMatchObject({ ok: true });
});

test('a drained node takes no jobs of others', async () => {
  const { check } = rig({ drained: true });
  const text = 'is drained: it takes no new jobs of others until its owner or an admin undrains it';
  expect(await check(OTHER)).toEqual({ ok: false, reasons: [{ code: 'draining', text }] });
});

test('a drained node goes on to take its own jobs', async () => {
  const { check } = rig({ drained: true });
  expect(await check(SELF)).toMatchObject({ ok: true });
});
