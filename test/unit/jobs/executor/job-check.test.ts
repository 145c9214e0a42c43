import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/util/ids.ts';
import { configSchema } from '../../../../src/settings/config-schema.ts';
import { checkJob, type JobCheckContext } from '../../../../src/jobs/executor/job-check.ts';
import type { Role } from '../../../../src/protocol/trust.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

const SELF = 'a'.repeat(52) as NodeId;
const OTHER = 'b'.repeat(52) as NodeId;

function rig(
  roles: { readonly self: Role[]; readonly other: Role[] },
  accept: string | string[] = 'members',
  envAllow: readonly string[] = ['*'],
  submitOnly = false,
  drained = false,
) {
  let looks = 0;
  const member = (node: NodeId, of: Role[]) => [
    node,
    { node, spki: '', name: null, roles: of, expiresWallMs: null },
  ];
  const context = {
    ...fakeNode({ self: () => SELF }),
    mesh: () => ({
      trust: { members: new Map([member(SELF, roles.self), member(OTHER, roles.other)] as never) },
      submitOnly,
    }),
    daemon: { isGoingDown: false },
    drain: { isDrained: drained },
    config: configSchema.parse({ exec: { accept, env_allow: envAllow } }),
    directories: { resolve: () => ((looks += 1), Promise.resolve({ ok: true, cwd: '/secret' })) },
    probe: { findTool: () => ((looks += 1), Promise.resolve(null)), facts: () => ({ tools: {} }) },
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

test.each<[string, Parameters<typeof rig>]>([
  ['has no role submit', [{ self: ['run'], other: ['run'] }]],
  ['asks a node that only submits', [{ self: ['submit'], other: ['submit', 'run'] }]],
  ['is not in exec.accept', [{ self: ['run'], other: ['submit', 'run'] }, ['admin']]],
  [
    'asks a node that joined to submit only, whatever it was granted since',
    [{ self: ['submit', 'run'], other: ['submit'] }, 'members', ['*'], true],
  ],
  [
    'asks a node that accepts nobody',
    [{ self: ['run'], other: ['submit', 'run', 'admin'] }, 'none'],
  ],
])('a peer that %s learns that alone, and nothing is looked up for it', async (_, given) => {
  const { check, looks } = rig(...given);
  const verdict = await check(OTHER);
  expect(verdict.ok ? [] : verdict.reasons.map(({ code }) => code)).toEqual(['not_accepted']);
  expect(looks()).toBe(0);
});

test('the command of a peer that may submit is looked up', async () => {
  const { check, looks } = rig({ self: ['run'], other: ['submit', 'run'] });
  expect(await check(OTHER)).toMatchObject({ ok: true, cwd: '/secret' });
  expect(looks()).toBe(1);
});

test('a variable that the submitter names and that is not taken here is refused by name, but for its own commands', async () => {
  const { check } = rig({ self: ['run'], other: ['submit', 'run'] }, 'members', ['CI', 'APP_*']);
  expect(await check(OTHER, ['CI', 'APP_MODE'])).toMatchObject({ ok: true });
  const text = 'lets nobody else set FOO, PATH (exec.env_allow)';
  expect(await check(OTHER, ['FOO', 'CI', 'PATH'])).toEqual({
    ok: false,
    reasons: [{ code: 'not_accepted', text }],
  });
  expect(await check(SELF, ['FOO'])).toMatchObject({ ok: true });
});

test('a drained node takes no jobs of others, and goes on to take its own', async () => {
  const { check } = rig({ self: ['run'], other: ['submit', 'run'] }, 'members', ['*'], false, true);
  const text = 'is drained: it takes no new jobs of others until its owner or an admin undrains it';
  expect(await check(OTHER)).toEqual({ ok: false, reasons: [{ code: 'draining', text }] });
  expect(await check(SELF)).toMatchObject({ ok: true });
});
