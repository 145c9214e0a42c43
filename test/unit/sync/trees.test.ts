import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statfsSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { encodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { ExecutorOperations } from '../../../src/sync/thread/executor-operations.ts';
import { ScanRequestFile } from '../../../src/sync/trees/scan-request-file.ts';
import { noteSentSecrets, inheritedSecretDecisions } from '../../../src/sync/trees/sent-secrets.ts';
import { TreeRegistry } from '../../../src/sync/trees/tree-registry.ts';
import { GIB, KIB } from '../../../src/util/units.ts';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import type { OpenedTree } from '../../../src/sync/thread/executor-interface.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';
import { until } from '../../fixtures/until.ts';

const temporary = temporaryFolders();
const origin = 'a'.repeat(52) as NodeId;
const project = '0'.repeat(32);
const BUDGET = { bytesMax: 1000, filesMax: 1000 };
const REMOVED = { budget: BUDGET, isCertain: true };
const MISSING = { budget: BUDGET, isCertain: false };

let folder: string;
let executor: ExecutorOperations;
let jobs = 0;

function restart(quotaBytes = 1e10): void {
  executor = new ExecutorOperations({
    folder,
    home: '/nonexistent',
    env: {},
    user: null,
    quotaBytes,
  });
}

beforeEach(() => {
  folder = temporary();
  restart();
});

async function open(
  kind: 'shared' | 'private',
  key = project,
  repository?: string,
): Promise<OpenedTree> {
  const job = String(++jobs).padStart(26, '0') as JobId;
  const opened = await executor.open({
    origin,
    project: key,
    label: 'app',
    root: '/app',
    repository,
    job,
    attempt: 1,
    isPrivate: kind === 'private',
  });
  if (!opened.ok) throw new Error(opened.error.message);
  return opened.value;
}

function sweepAsIfAllHadExpired(): Promise<void> {
  const keepDays = -1;
  return executor.sweep(keepDays);
}

const origins = (): string[] => readdirSync(join(folder, 'for'));

it('an executor keeps a private tree for its round only if the command has started', async () => {
  const started = await open('private');
  const unused = await open('private');
  const changesGoHome = true;
  const hasNeverStarted = true;
  for (const { id } of [started, unused]) await executor.begin(id, '{}', changesGoHome);
  await executor.close(started.id);
  await executor.close(unused.id, hasNeverStarted);
  await sweepAsIfAllHadExpired();
  expect(existsSync(started.tree)).toBe(true);
  expect(existsSync(unused.tree)).toBe(false);
});

it('an executor knows that no round has seen a tree that was made anew', async () => {
  const first = await open('shared');
  await executor.close(first.id);
  restart();
  const kept = await open('shared');
  expect(await executor.isUnscanned(kept.id)).toBe(false);
  await executor.close(kept.id);
  await sweepAsIfAllHadExpired();
  expect(await executor.isUnscanned((await open('shared')).id)).toBe(true);
});

it('an executor leaves nothing of trees that two callers remove at once, even if a job has put a link in the place of one', async () => {
  const trees = [await open('shared'), await open('private'), await open('private')];
  for (const { id, tree } of trees) {
    mkdirSync(join(tree, 'a/b'), { recursive: true });
    await executor.close(id);
  }
  const holder = dirname(trees[0]?.tree ?? '');
  rmSync(holder, { recursive: true });
  symlinkSync('nowhere', holder);
  await executor.noteGone(origin, [project], REMOVED);
  await Promise.all([executor.removeGone(origin, [project]), executor.remove(null)]);
  expect(origins()).toEqual([]);
});

it('an executor keeps a tree whose record is damaged for as long as it holds files', async () => {
  const { id, tree } = await open('shared');
  await executor.close(id);
  writeFileSync(join(tree, 'old'), '');
  writeFileSync(`${dirname(tree)}.slot/slot.json`, '{');
  restart();
  const again = await open('shared');
  await executor.close(again.id);
  await sweepAsIfAllHadExpired();
  expect(readdirSync(again.tree)).toEqual(['old']);
  rmSync(join(tree, 'old'));
  await executor.close((await open('shared')).id);
  await sweepAsIfAllHadExpired();
  expect(origins()).toEqual([]);
});

describe('a tree whose changes no round has fetched', () => {
  async function withRunningJob(): Promise<OpenedTree> {
    const opened = await open('shared');
    const changesGoHome = true;
    await executor.begin(opened.id, '{}', changesGoHome);
    return opened;
  }

  it('the tree of a removed work tree goes with the end of its job, also after a restart', async () => {
    const { id, tree } = await withRunningJob();
    await executor.noteGone(origin, [project], REMOVED);
    await executor.removeGone(origin, [project]);
    expect(existsSync(tree)).toBe(true);
    restart();
    await executor.close(id);
    expect(existsSync(tree)).toBe(false);
  });

  it.each([
    { files: ['.gitignore', 'CACHEDIR.TAG', 'README.md', 'v/cache/nodeids'], stays: false },
    { files: ['CACHEDIR.TAG', 'd/results/README.md'], stays: true },
  ])(
    'whether the tree of a removed work tree stays for a .pytest_cache with $files: $stays',
    async ({ files, stays }) => {
      const { id, tree } = await withRunningJob();
      writeTree(tree, Object.fromEntries(files.map((file) => [`.pytest_cache/${file}`, '*'])));
      await executor.noteGone(origin, [project], REMOVED);
      await executor.close(id);
      expect(existsSync(tree)).toBe(stays);
    },
  );

  it('a work tree no longer counts as removed once a job uses its path, in whichever tree', async () => {
    const { id, tree } = await withRunningJob();
    await executor.noteGone(origin, [project], REMOVED);
    await open('private');
    restart();
    await executor.close(id);
    expect(existsSync(tree)).toBe(true);
  });

  it('a stored removal does not count if the tree was used after it', async () => {
    const { id, tree } = await withRunningJob();
    await executor.noteGone(origin, [project], REMOVED);
    const file = `${dirname(tree)}.slot/slot.json`;
    const record = JSON.parse(readFileSync(file, 'utf8')) as { usedMs: number };
    writeFileSync(file, JSON.stringify({ ...record, usedMs: record.usedMs + 1 }));
    restart();
    await executor.close(id);
    expect(existsSync(tree)).toBe(true);
  });

  it('a tree stays unless its work tree is noted as gone', async () => {
    const { id, tree } = await withRunningJob();
    await executor.close(id);
    await executor.removeGone(origin, [project]);
    expect(existsSync(tree)).toBe(true);
  });

  it('an executor says why it keeps a tree without only copies', async () => {
    const { id } = await withRunningJob();
    expect((await executor.remove(null)).busy).toMatchObject([{ why: 'in use' }]);
    await executor.close(id);
    expect((await executor.remove(null)).busy).toMatchObject([{ why: 'unsettled' }]);
  });
});

describe('trees with a large build', () => {
  const KEEP_DAYS = 7;
  const BUILD_BYTES = 100 * KIB;
  const REPOSITORY = 'a'.repeat(32);
  const RULES = {
    parts: [{ folder: '', kind: 'git' as const }],
    git: true,
    include: [],
    asIs: [],
    exclude: [],
    typedExclude: [],
    repositories: [{ folder: '', excludes: 'target\nbuild', foldsCase: false }],
    tracked: [],
    sent: [],
  };

  interface Built extends OpenedTree {
    readonly key: string;
  }

  /** Each tree is used later than the one before. Its only copies are in its `target`. */
  async function built(bytes = BUILD_BYTES): Promise<Built> {
    const key = String(jobs).padStart(32, 'f');
    const opened = await open('shared', key, REPOSITORY);
    new ScanRequestFile(`${dirname(opened.tree)}.slot`).save({
      rules: RULES,
      outputs: [],
      prepared: [],
    });
    writeTree(opened.tree, { 'target/CACHEDIR.TAG': '', 'target/baseline': '' });
    truncateSync(join(opened.tree, 'target/baseline'), bytes);
    await executor.close(opened.id);
    const closedMs = Date.now();
    await until('the clock has moved on', () => Date.now() > closedMs);
    return { ...opened, key };
  }

  async function builtByCargo(): Promise<Built> {
    const made = await built();
    // A link to a path of this machine is no only copy.
    symlinkSync('/dev/null', join(made.tree, 'Cargo.lock'));
    return made;
  }

  async function report(removal: typeof REMOVED, ...trees: readonly Built[]): Promise<void> {
    for (const { key } of trees)
      await executor.removeGone(origin, await executor.noteGone(origin, [key], removal));
  }

  const staying = (trees: Readonly<Record<string, Built>>): string[] =>
    Object.entries(trees).flatMap(([name, { tree }]) => (existsSync(tree) ? [name] : []));

  it('the build of a missing work tree outlives keep_days and workspaces rm', async () => {
    const missing = await built();
    await report(MISSING, missing);
    await sweepAsIfAllHadExpired();
    await executor.remove(null);
    expect(staying({ missing })).toEqual(['missing']);
  });

  it.each([
    { when: 'before a command', act: () => open('shared') },
    { when: 'in a cleanup', act: () => executor.sweep(KEEP_DAYS) },
  ])(
    'the build of a missing work tree goes $when if the disk has no room for its like',
    async ({ act }) => {
      restart(Number.MAX_SAFE_INTEGER);
      const small = await built();
      const { bavail, bsize } = statfsSync(small.tree);
      // These files are sparse.
      const huge = bavail * bsize + 16 * GIB;
      const trees = { small, missing: await built(huge), live: await built(huge) };
      await report(MISSING, small, trees.missing);
      await act();
      expect(staying(trees)).toEqual(['small', 'live']);
    },
  );

  it('the build of a missing work tree goes once git has dropped that', async () => {
    const pruned = await built();
    await report(MISSING, pruned);
    await report(REMOVED, pruned);
    expect(staying({ pruned })).toEqual([]);
  });

  it('a removal that 1.7.0 has noted costs the build only if room is needed', async () => {
    const noted = await built();
    const file = `${dirname(noted.tree)}.slot/slot.json`;
    const record = JSON.parse(readFileSync(file, 'utf8')) as { usedMs: number };
    const removal = { budget: BUDGET, usedMs: record.usedMs };
    writeFileSync(file, JSON.stringify({ ...record, removal }));
    restart();
    await executor.sweep(KEEP_DAYS);
    expect(staying({ noted })).toEqual(['noted']);
    restart(0);
    await executor.sweep(KEEP_DAYS);
    expect(staying({ noted })).toEqual([]);
  });

  it('a missing work tree is not noted where 1.7.0 would take it for a removed one', async () => {
    const missing = await built();
    await report(MISSING, missing);
    const record = readFileSync(`${dirname(missing.tree)}.slot/slot.json`, 'utf8');
    expect(JSON.parse(record)).not.toHaveProperty('removal');
  });

  it('a full quota does not take the tree of a missing work tree that has other only copies', async () => {
    const missing = await built();
    writeTree(missing.tree, { result: '42' });
    await report(MISSING, missing);
    restart(0);
    await executor.sweep(KEEP_DAYS);
    expect(staying({ missing })).toEqual(['missing']);
  });

  it.each([
    { roomFor: 2, left: ['missing', 'removed'] },
    { roomFor: 1, left: ['missing'] },
    { roomFor: 0, left: [] },
  ])('a quota with room for $roomFor builds leaves $left', async ({ roomFor, left }) => {
    const trees = { missing: await built(), removed: await built() };
    await report(MISSING, trees.missing);
    await executor.noteGone(origin, [trees.removed.key], REMOVED);
    await executor.list();
    restart((roomFor + 0.5) * BUILD_BYTES);
    const { id } = await open('shared');
    const call = { op: 'stage', name: 'a', offset: 0, parts: [1] };
    const value = { project, tree: id.split('/')[2], call };
    await executor.serve(
      origin,
      encodeCallFrame({ value, body: Buffer.from('a'), mayCompress: false }),
    );
    expect(staying(trees)).toEqual(left);
  });

  it("the tree of a removed work tree goes with Cargo's target", async () => {
    const removed = await builtByCargo();
    await report(REMOVED, removed);
    expect(staying({ removed })).toEqual([]);
  });

  it('the next work tree does not get a build that is kept for its missing owner', async () => {
    await report(MISSING, await built());
    const { id } = await open('shared', 'e'.repeat(32), REPOSITORY);
    expect(await executor.siblings(id)).toEqual([]);
  });

  it('the work tree that follows a missing one at once gets its build', async () => {
    const missing = await built();
    await executor.noteGone(origin, [missing.key], MISSING);
    const { id } = await open('shared', 'e'.repeat(32), REPOSITORY);
    expect(await executor.siblings(id)).toMatchObject([{ tree: missing.tree }]);
  });

  /** Leaves the record with which 1.8.0 kept the tree of a removed work tree for the next one. */
  function storeAsSeed({ tree }: Built): void {
    const file = `${dirname(tree)}.slot/slot.json`;
    const record = JSON.parse(readFileSync(file, 'utf8')) as { usedMs: number };
    writeFileSync(file, JSON.stringify({ ...record, gone: { ...REMOVED, usedMs: record.usedMs } }));
    restart();
  }

  it('a seed that 1.8.0 has kept goes with the first cleanup', async () => {
    const seed = await builtByCargo();
    storeAsSeed(seed);
    await executor.sweep(KEEP_DAYS);
    expect(staying({ seed })).toEqual([]);
  });

  it('a seed that 1.8.0 has kept stays for an only copy', async () => {
    const seed = await builtByCargo();
    writeTree(seed.tree, { result: '42' });
    storeAsSeed(seed);
    await executor.sweep(KEEP_DAYS);
    expect(readdirSync(seed.tree)).toContain('result');
  });
});

describe('the paths of trees', () => {
  const longPath = (): string => join(folder, 'for', origin, project);
  /** The short names of these two projects begin with the same four digits. */
  const ALIKE = ['36'.padStart(32, '0'), '185'.padStart(32, '0')] as const;

  async function treeOf(key = project): Promise<string> {
    const { id, tree } = await open('shared', key);
    await executor.close(id);
    return tree;
  }

  it('a new tree has a short path', async () => {
    expect(relative(folder, await treeOf())).toMatch(/^for\/p[0-9a-f]{4}\/1\/app$/);
  });

  it('a link at the long path leads to a new tree', async () => {
    const tree = await treeOf();
    expect(realpathSync(join(longPath(), '1/app'))).toBe(realpathSync(tree));
  });

  /** Notes a secret as sent, and asks what a command in a folder of the tree may send on. */
  async function secretsToSendOn(): Promise<unknown> {
    const root = realpathSync(await treeOf());
    for (const tree of new TreeRegistry(folder, null).all()) noteSentSecrets(tree, ['web/.env']);
    return inheritedSecretDecisions(folder, join(root, 'web'));
  }

  it('a command in a new tree may send on the secrets that were sent there', async () => {
    expect(await secretsToSendOn()).toEqual({ '.env': 'send' });
  });

  it('a tree that is made again has its old path', async () => {
    const tree = await treeOf();
    await sweepAsIfAllHadExpired();
    expect(await treeOf()).toBe(tree);
  });

  it('two projects whose short names are alike get a tree each', async () => {
    const first = await treeOf(ALIKE[0]);
    expect(await treeOf(ALIKE[1])).not.toBe(first);
  });

  it('a project does not get the folder of another one that was deleted by hand', async () => {
    const first = await treeOf(ALIKE[0]);
    rmSync(join(first, '../..'), { recursive: true });
    expect(await treeOf(ALIKE[1])).not.toBe(first);
  });

  it('a tree whose folder was deleted by hand is made again', async () => {
    rmSync(join(await treeOf(), '../..'), { recursive: true });
    expect(readdirSync(await treeOf())).toEqual([]);
  });

  describe('a tree with a long path', () => {
    beforeEach(async () => {
      const shortFolder = join(await treeOf(), '../..');
      rmSync(longPath());
      renameSync(shortFolder, longPath());
      restart();
    });

    it('a tree with a long path stays in use', async () => {
      expect(await treeOf()).toBe(join(longPath(), '1/app'));
    });

    it('a command in a tree with a long path may send on the secrets that were sent there', async () => {
      expect(await secretsToSendOn()).toEqual({ '.env': 'send' });
    });

    it('a tree with a long path is removed whole', async () => {
      await sweepAsIfAllHadExpired();
      expect(origins()).toEqual([]);
    });
  });
});
