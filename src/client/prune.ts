import { existsSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { MeshError, nullOn, silentLogger, sumOf } from '../util/index.ts';
import { diskBytesAt, keptOutputs, removeOutput } from '../platform/storage/kept-output.ts';
import type { PrunedTree } from '../protocol/control-reports.ts';
import type { HeldChanges } from '../protocol/sync/only-copies.ts';
import { acquireLock, holderOf } from '../platform/storage/process-lock.ts';
import { writtenPaths } from '../settings/home-contents.ts';
import { type Home, isOfNode } from '../settings/home-paths.ts';
import { isDiskFull } from '../sync/files/file-content.ts';
import { SyncThread } from '../sync/thread/sync-thread.ts';
import { connectNextDaemon } from './api-client.ts';

export interface KindOfRoom {
  readonly kind: 'output' | 'mcp_output' | 'trees' | 'shelves' | 'other';
  readonly count: number;
  readonly bytes: number;
  readonly spare_bytes: number;
}

export interface Pruned {
  /** As they were before anything was removed. */
  readonly kinds: readonly KindOfRoom[];
  readonly trees: readonly PrunedTree[];
  readonly shelves: readonly HeldChanges[];
}

type Workspaces = Omit<Pruned, 'kinds'>;

interface Item {
  readonly bytes: number;
  readonly isSpare?: boolean;
}

const SHELF = /^(workspaces\/projects|conflicts)\//;
const TREE = /^workspaces\/for\//;

export async function prune(home: Home, cliPath: string, removes: boolean): Promise<Pruned> {
  const outputs = keptOutputs(home.path).map(({ kind, path, isSpare }) => ({
    kind,
    path,
    bytes: diskBytesAt(path),
    isSpare: isSpare(),
  }));
  // The output goes first, since proving that a tree is spare may need a little room.
  if (removes) outputs.filter(({ isSpare }) => isSpare).forEach(removeOutput);
  const { trees, shelves } = await pruneWorkspaces(home, cliPath, removes);

  const ofOutput = new Set(outputs.flatMap(({ path }) => [path, dirname(path)]));
  const rest = writtenPaths(home.path, isOfNode(home)).filter(
    (path) => !TREE.test(path) && !ofOutput.has(join(home.path, path)),
  );
  const measured = (path: string): Item => ({ bytes: diskBytesAt(join(home.path, path)) });
  const items: Record<KindOfRoom['kind'], readonly Item[]> = {
    output: outputs.filter(({ kind }) => kind === 'log'),
    mcp_output: outputs.filter(({ kind }) => kind === 'copy'),
    trees: trees.map(({ bytes, state }) => ({ bytes, isSpare: state === 'spare' })),
    shelves: rest.filter((path) => SHELF.test(path)).map(measured),
    other: rest.filter((path) => !SHELF.test(path)).map(measured),
  };
  const kinds = (Object.keys(items) as KindOfRoom['kind'][]).map((kind) => ({
    kind,
    count: items[kind].length,
    bytes: sumOf(items[kind], ({ bytes }) => bytes),
    spare_bytes: sumOf(items[kind], ({ bytes, isSpare }) => (isSpare === true ? bytes : 0)),
  }));
  return { kinds, trees, shelves };
}

async function pruneWorkspaces(home: Home, cliPath: string, removes: boolean): Promise<Workspaces> {
  if (!existsSync(home.workspaces)) return { trees: [], shelves: [] };
  const api = await connectNextDaemon(home).catch(nullOn('daemon_not_running'));
  if (api === null) return pruneWithoutDaemon(home, cliPath, removes);
  try {
    const { trees } = await api.call('prune_trees', { removes });
    return { trees, shelves: (await api.call('workspaces', {})).projects };
  } finally {
    api.close();
  }
}

/** The lock keeps a daemon from starting meanwhile. So does a disk that has no room for the lock. */
async function pruneWithoutDaemon(home: Home, cliPath: string, removes: boolean) {
  const lock = await acquireLock(home.lock).catch((error: unknown) => {
    const lacksRoom = error instanceof MeshError && isDiskFull(error.cause);
    if (lacksRoom && holderOf(home.lock) === null) return null;
    throw error;
  });
  const thread = new SyncThread({
    folder: home.workspaces,
    home: home.path,
    env: { PATH: process.env['PATH'] ?? '', HOME: process.env['HOME'] ?? '' },
    user: null,
    quotaBytes: Infinity,
    workerUrl: pathToFileURL(join(dirname(realpathSync(cliPath)), 'workspace-worker.js')),
    log: silentLogger,
  });
  try {
    const trees = await thread.files.pruneTrees(removes);
    return { trees, shelves: await thread.files.listStores() };
  } finally {
    await thread.stop();
    lock?.release();
  }
}
