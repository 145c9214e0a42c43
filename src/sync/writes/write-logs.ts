// The write logs of the split suites that run now. The caller sees to it that no round runs
// during a method.
import { isUnchanged } from '../../protocol/sync/changes.ts';
import type { PartWrites, WritingPart } from '../../protocol/sync/part-writes.ts';
import { DAY_MS, MeshError, RecentMap, textOfBytes } from '../../util/index.ts';
import { undoOrApply } from '../round/shelving/undo-and-apply.ts';
import type { ProjectStore } from '../round/state/project-store.ts';
import { fileOf, hasSameContent } from '../rules/round/path-states.ts';
import { isChangedOnNode, judgeWrites } from '../rules/write-clashes.ts';
import type { ScanDepth, ScanHere } from '../scan/scan-types.ts';
import type { ShelfFile } from '../shelf/shelf.ts';
import type { ScanRequest } from '../thread/executor-interface.ts';
import { type EndedRound, WriteLog } from './write-log.ts';

/** A monorepo has a call of a test runner for each package. */
const LOGS_MAX = 256;
const WRITES_PER_LOG_MAX = 500_000;
/** A client that was killed has not closed its log. */
const OPEN_MS_MAX = DAY_MS;

interface OpenLog {
  readonly log: WriteLog;
  readonly request: ScanRequest;
  readonly openedMs: number;
}

export class WriteLogs {
  readonly #logs = new RecentMap<string, OpenLog>(LOGS_MAX);

  /**
   * @param folderOfCall relative to the root, as bytes
   * @throws MeshError if the project can't be scanned
   */
  async open(
    store: ProjectStore,
    id: string,
    request: ScanRequest,
    folderOfCall: string,
  ): Promise<void> {
    const log = new WriteLog(await scanOf(store, request, 'watched'), folderOfCall);
    this.#logs.set(id, { log, request, openedMs: Date.now() });
  }

  /** A round must not fail for a log. One that can't be kept is dropped, which its owner learns. */
  async afterRound(store: ProjectStore, round: EndedRound): Promise<void> {
    const depth = isUnchanged(round.changes) ? 'hinted' : 'watched';
    for (const [id, { log, request, openedMs }] of this.#logs) {
      if (request.project.key !== store.project.key) continue;

      const recording = scanOf(store, request, depth).then((scan) =>
        log.record(store, scan, round),
      );
      const [{ status }] = await Promise.allSettled([recording]);

      const isTooLong = log.writeCount > WRITES_PER_LOG_MAX;
      const isAbandoned = Date.now() - openedMs > OPEN_MS_MAX;
      if (status === 'rejected' || isTooLong || isAbandoned) this.#logs.delete(id);
    }
  }

  /** @throws MeshError if the log is not open */
  projectOf(id: string): ScanRequest['project'] {
    return this.#opened(id).request.project;
  }

  async endPartHere(store: ProjectStore, id: string, job: string): Promise<void> {
    const { log, request } = this.#opened(id);
    await log.record(store, await scanOf(store, request, 'watched'), null);
    log.endPartHere(job);
  }

  judge(id: string, parts: readonly WritingPart[]): PartWrites {
    const { histories, entries } = this.#opened(id).log;
    const { clash, changedPath, changedOnlyHere } = judgeWrites(histories, parts, entries);
    return {
      clash: clash && { ...clash, path: textOfBytes(clash.path) },
      changedPath: changedPath && textOfBytes(changedPath),
      changedOnlyHere: changedOnlyHere && textOfBytes(changedOnlyHere),
    };
  }

  /**
   * Makes the files that these jobs have changed on other nodes what they were at first, if the
   * store has that version. Their last versions stay on the shelf, under the log's id.
   * @returns whether there were any
   */
  async takeBack(store: ProjectStore, id: string, jobs: readonly string[]): Promise<boolean> {
    const { log, request } = this.#opened(id);
    const files = restorableFiles(store, log, new Set(jobs));
    if (files.length === 0) return false;

    const set = { jobs: [id], nodeName: 'other nodes', atMs: Date.now(), files, git: [] };
    store.shelf.put({ ...set, why: 'came home' });
    const undoing = { scan: request, job: id, direction: 'undo', paths: null } as const;
    return (await undoOrApply(store, undoing)).ok;
  }

  close(id: string): void {
    this.#logs.delete(id);
  }

  #opened(id: string): OpenLog {
    const opened = this.#logs.get(id);
    if (opened !== undefined) return opened;
    throw new MeshError('internal', 'the daemon has lost track of the files that its parts wrote');
  }
}

async function scanOf(
  { scanner }: ProjectStore,
  request: ScanRequest,
  depth: ScanDepth,
): Promise<ScanHere> {
  const scanned = await scanner.scan(request, depth);
  if (!scanned.ok) throw new MeshError('no_project', scanned.error.message);
  return scanned.value;
}

function restorableFiles(
  { contents }: ProjectStore,
  log: WriteLog,
  jobs: ReadonlySet<string>,
): ShelfFile[] {
  return [...log.histories].flatMap(([path, history]) => {
    const before = history.original;
    const after = history.writes.at(-1)?.entry;
    const hash = fileOf(before)?.hash;
    const needsNoContent = hash === undefined;
    const isRestorable = needsNoContent || (hash !== null && contents.has(hash));
    const isToTakeBack = isChangedOnNode(history, jobs) && !hasSameContent(before, after);
    return isToTakeBack && isRestorable ? { path, before, after, isApplied: true } : [];
  });
}
