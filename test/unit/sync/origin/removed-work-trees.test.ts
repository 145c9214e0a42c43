import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { configSchema } from '../../../../src/settings/config-schema.ts';
import { ProjectRegistry } from '../../../../src/sync/origin/project-registry.ts';
import {
  reportRemoved,
  reportRemovedAgain,
  reportRemovedAhead,
} from '../../../../src/sync/origin/removed-work-trees.ts';
import type { NodeId } from '../../../../src/util/ids.ts';
import { writeTree } from '../../../fixtures/temporary-folder.ts';

const RECORD = 'app/.git/worktrees/work';
const config = configSchema.parse({});
const jobs = { all: [] };
const sightingOf = () => ({ seenMs: 0, told: new Map() });

interface Case {
  readonly isLocked?: true;
  readonly gone: readonly string[];
  /** An empty folder takes the place of `disk`, as after an unmount. */
  readonly isCovered?: true;
  readonly isRemoved: boolean;
}

it.each<[string, Case]>([
  ['is there', { gone: [], isRemoved: false }],
  ['git has removed', { gone: ['disk/work', RECORD], isRemoved: true }],
  ['was deleted by hand', { gone: ['disk/work'], isRemoved: true }],
  [
    'git has removed with all beside it',
    { gone: ['disk/work', 'disk/other', RECORD], isRemoved: true },
  ],
  [
    'git has removed, and whose folder above is deleted',
    { gone: ['disk', RECORD], isRemoved: true },
  ],
  [
    'is missing with its folder above, and that git still lists',
    { gone: ['disk'], isRemoved: false },
  ],
  ['lies on a bind mount that is not mounted', { gone: [], isCovered: true, isRemoved: false }],
  ['is missing, and locked', { gone: ['disk/work'], isLocked: true, isRemoved: false }],
  ['is missing with its repository', { gone: ['disk/work', 'app'], isRemoved: false }],
])(
  'a work tree counts as removed only if it is gone for good: one that %s',
  async (_, { gone, isCovered, isLocked, isRemoved }) => {
    const top = realpathSync(mkdtempSync(join(tmpdir(), 'meshwork-test-')));
    onTestFinished(() => rmSync(top, { recursive: true }));
    const tree = { root: join(top, 'disk/work'), repository: join(top, 'app/.git') };
    writeTree(top, {
      'disk/work/.git': '',
      'disk/other': '',
      [`${RECORD}/gitdir`]: `${tree.root}/.git\n`,
    });
    if (isLocked) writeTree(top, { [`${RECORD}/locked`]: '' });
    for (const path of gone) rmSync(join(top, path), { recursive: true });
    if (isCovered) {
      renameSync(join(top, 'disk'), join(top, 'away'));
      mkdirSync(join(top, 'disk'));
    }
    const registry = {
      workTrees: [{ ...tree, warm: [{ node: 'tower' }] }],
      noteTreeRemoved: vi.fn(),
      sightingOf,
    };
    const link = { send: vi.fn(() => true) };

    await reportRemoved(registry as never, { link: () => link, config, jobs } as never);

    expect(link.send).toHaveBeenCalledTimes(isRemoved ? 1 : 0);
  },
);

it('a work tree whose check fails keeps no other from being reported as removed', async () => {
  const top = realpathSync(mkdtempSync(join(tmpdir(), 'meshwork-test-')));
  onTestFinished(() => rmSync(top, { recursive: true }));
  const repository = join(top, 'app/.git');
  mkdirSync(repository, { recursive: true });
  const shared = { repository, warm: [{ node: 'tower' }] };
  const unusablePath = join(top, 'a\0b');
  const registry = {
    workTrees: [
      { ...shared, key: 'failing', root: unusablePath },
      { ...shared, key: 'removed', root: join(top, 'work') },
    ],
    noteTreeRemoved: vi.fn(),
    sightingOf,
  };
  const link = { send: vi.fn(() => true) };
  const log = { warn: vi.fn() };

  await reportRemoved(registry as never, { link: () => link, log, config, jobs } as never);

  expect(link.send.mock.calls).toMatchObject([[{ t: 'ws.gone', projects: ['removed'] }]]);
  expect(log.warn.mock.calls).toMatchObject([[expect.any(String), { root: unusablePath }]]);
});

const MOVE = 'git worktree move ../1/app ../1/moved';
const REMOVE = 'git worktree remove ../1/app';

it.each([
  { line: MOVE, stage: 'running', isRemoved: false },
  { line: MOVE, stage: 'done', isRemoved: false },
  { line: 'mv ../1/app ../1/moved', stage: 'done', isRemoved: false },
  { line: MOVE, stage: 'returned', isRemoved: true },
  { line: REMOVE, stage: 'running', isRemoved: true },
  { line: `${REMOVE}; git worktree add -qd ../2/app`, stage: 'done', isRemoved: true },
])(
  'whether a work tree whose job is $stage counts as removed after $line: $isRemoved',
  async ({ line, stage, isRemoved }) => {
    const top = realpathSync(mkdtempSync(join(tmpdir(), 'meshwork-test-')));
    onTestFinished(() => rmSync(top, { recursive: true }));
    const job = {
      stage,
      returns: true,
      sinceMs: Date.now(),
      terms: { scan: { project: { key: 'app' } } },
    };
    const script = `git init -q main; cd main
      git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a
      git worktree add -qd ../1/app; touch -t 202001010000 .git/worktrees/app/*; ${line}`;
    execFileSync('sh', ['-ec', script], { cwd: top });
    const tree = { key: 'app', root: join(top, '1/app'), repository: join(top, 'main/.git') };
    const registry = {
      workTrees: [{ ...tree, warm: [{ node: 'tower' }] }],
      noteTreeRemoved: vi.fn(),
      sightingOf,
    };
    const link = { send: vi.fn(() => true) };

    await reportRemoved(
      registry as never,
      { link: () => link, config, jobs: { all: [job] } } as never,
    );

    expect(link.send).toHaveBeenCalledTimes(isRemoved ? 1 : 0);
  },
);

describe('what a node is told', () => {
  const TOWER = 'a'.repeat(52) as NodeId;
  const AWAY = 'mv ../1/app ../1/away';
  const BACK = 'mv ../1/away ../1/app';
  const projects = ['0'.repeat(32)];
  const budget = expect.anything() as unknown;
  const missing = { t: 'ws.gone', projects, budget, is_certain: false };
  const removed = { ...missing, is_certain: true };
  const back = { t: 'ws.back', projects };

  function withWorkTree() {
    const top = realpathSync(mkdtempSync(join(tmpdir(), 'meshwork-test-')));
    onTestFinished(() => rmSync(top, { recursive: true }));
    const shell = (line: string) => execFileSync('sh', ['-ec', line], { cwd: join(top, 'main') });
    mkdirSync(join(top, 'main'));
    shell(`git init -q; git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a
      git worktree add -qd ../1/app; git worktree add -qd ../1/other
      touch -t 202001010000 .git/worktrees/*/*`);
    const registry = new ProjectRegistry(join(top, 'projects.json'), { warn: vi.fn() } as never);
    const project = { key: projects.join(), root: join(top, '1/app') };
    registry.noteSent(project, TOWER, join(top, 'main/.git'));
    const sent: unknown[] = [];
    const link = { send: (message: unknown) => sent.push(message) > 0 };
    return { shell, registry, sent, thisNode: { link: () => link, config, jobs } as never };
  }

  it.each([
    { lines: [REMOVE], told: [removed] },
    { lines: [AWAY, 'true'], told: [missing] },
    { lines: [MOVE], told: [missing] },
    { lines: [`${MOVE}; git worktree lock ../1/moved`], told: [] },
    { lines: [`git worktree lock ../1/app; ${AWAY}`], told: [] },
    { lines: [AWAY, 'git worktree lock ../1/app'], told: [missing, back] },
    { lines: [AWAY, BACK, 'true'], told: [missing, back] },
    { lines: [AWAY, BACK, AWAY], told: [missing, back, missing] },
    { lines: [AWAY, 'git worktree prune', 'true'], told: [missing, removed] },
    {
      lines: ['touch -t 202101010000 .git/worktrees/other/gitdir', REMOVE],
      told: [removed],
    },
    { lines: [AWAY, BACK, REMOVE], told: [missing, back, removed] },
  ])('a node is told only what is known of a work tree: case %#', async ({ lines, told }) => {
    const { shell, registry, sent, thisNode } = withWorkTree();
    for (const line of lines) {
      shell(line);
      await reportRemoved(registry, thisNode);
    }
    expect(sent).toEqual(told);
  });

  it('a node is told ahead of a work tree that is away', async () => {
    const { shell, registry, sent, thisNode } = withWorkTree();
    shell(AWAY);
    await reportRemovedAhead(TOWER, registry, thisNode);
    expect(sent).toEqual([{ ...missing, only_notes: true }]);
  });

  it('a newly linked node is told that a work tree is there, which it may have noted as missing', async () => {
    const { registry, sent, thisNode } = withWorkTree();
    await reportRemovedAgain(TOWER, registry, thisNode);
    expect(sent).toEqual([back]);
  });
});
