// Reads what lies in a project or a tree for `workspaces check`, by fresh walks. Both nodes use
// this for their own side.
import { MeshError } from '../../util/index.ts';
import type { DiskState } from '../../protocol/sync/check.ts';
import { FOLDER_MODE_BITS } from '../../protocol/sync/file-entry.ts';
import { MANIFEST_ENTRIES_MAX } from '../../protocol/sync/file-limits.ts';
import type { TreeCallOf } from '../../protocol/sync/tree-calls.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import { foldersAboveAll } from '../rules/round/path-states.ts';
import type { Scan } from '../scan/scan-types.ts';
import type { Scanner } from '../scan/scanners.ts';
import { type Found, type NextStep, walkAfresh } from './fresh-walk.ts';

const FILE_MODE_BITS = 0o777;

export type DiskQuestion = Omit<TreeCallOf<'audit'>, 'op'>;

interface CheckedFolder {
  readonly root: string;
  readonly side: 'project' | 'tree';
  /** It is never asked what a file holds. It is only corrected. */
  readonly scanner: Pick<
    Scanner<unknown, Scan>,
    'entryIfUnchanged' | 'noteHash' | 'stopWatching' | 'flush'
  >;
}

/** @throws MeshError `too_large`, or the system's error if the root can't be read */
export async function readDiskStates(
  folder: CheckedFolder,
  question: DiskQuestion,
): Promise<[string, DiskState][]> {
  if (question.paths === null) return listAll(folder);
  const states = await hashSome(folder, question.paths, question.corrects);
  if (question.corrects) {
    // The file watcher may have missed a change, so the next scan has to check every file.
    folder.scanner.stopWatching();
    folder.scanner.flush();
  }
  return states;
}

async function listAll({ root, side }: CheckedFolder): Promise<[string, DiskState][]> {
  const states = new Map<string, DiskState>();
  await walkAfresh(root, side, (found) => {
    if (states.size >= MANIFEST_ENTRIES_MAX) {
      const limit = MANIFEST_ENTRIES_MAX.toLocaleString('en');
      throw new MeshError('too_large', `the ${side} has more than ${limit} files and folders`);
    }
    const state = stateOf(found);
    states.set(found.path, state);
    return state.kind === 'folder' ? 'go on' : 'skip';
  });
  return [...states];
}

/** @param correctsScanner it is told the true hash of each file that it takes for unchanged */
async function hashSome(
  { root, side, scanner }: CheckedFolder,
  paths: readonly string[],
  correctsScanner: boolean,
): Promise<[string, DiskState][]> {
  const wanted = new Set(paths);
  const onTheWay = foldersAboveAll(paths);
  const states = new Map<string, DiskState>();
  await walkAfresh(root, side, async (found): Promise<NextStep> => {
    const { path } = found;
    const nextStep = onTheWay.has(path) ? 'go on' : 'skip';
    if (!wanted.has(path)) return nextStep;

    const state = stateOf(found);
    if (found.kind !== 'file' || state.kind !== 'file') {
      states.set(path, state);
      return nextStep;
    }

    const readMs = Date.now();
    const hash = await found.hash();
    states.set(path, { ...state, hash });

    const believed = correctsScanner ? scanner.entryIfUnchanged(path, found.stat) : null;
    if (hash !== null && believed?.kind === 'file')
      scanner.noteHash(path, { ...believed, hash, readMs }, found.stat);
    return 'skip';
  });
  return [...states];
}

function stateOf(found: Found): DiskState {
  if (nameOf(found.path) === '.git')
    return { kind: 'repository', isFolder: found.kind === 'folder' };
  switch (found.kind) {
    case 'file':
      return { kind: 'file', size: found.stat.size, mode: found.stat.mode & FILE_MODE_BITS };
    case 'link':
      return { kind: 'link', target: found.target };
    case 'folder':
      return { kind: 'folder', mode: found.stat.mode & FOLDER_MODE_BITS };
    default:
      return { kind: found.kind };
  }
}
