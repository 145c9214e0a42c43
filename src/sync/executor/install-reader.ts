import { KeyedQueue, RecentMap } from '../../util/index.ts';
import type { InstallRequest, ScannedInstall } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';

const REMEMBERED_MAX = 32;

/**
 * Asks the sync thread for the installed packages. That thread ends when idle, so its hashes are
 * cached here.
 */
export class InstallReader {
  readonly #files: Pick<ExecutorFiles, 'readInstall'>;
  readonly #caches = new RecentMap<string, Pick<ScannedInstall, 'memory' | 'outside'>>(
    REMEMBERED_MAX,
  );
  readonly #queue = new KeyedQueue();

  constructor(files: Pick<ExecutorFiles, 'readInstall'>) {
    this.#files = files;
  }

  read(request: InstallRequest): Promise<ScannedInstall> {
    const key = JSON.stringify([request.root, request.step.folder, request.step.tool]);
    return this.#queue.run(key, async () => {
      const { memory = [], outside } = this.#caches.get(key) ?? {};
      const read = await this.#files.readInstall({ ...request, outside }, memory);
      this.#caches.set(key, { memory: read.memory, outside: read.outside });
      return read;
    });
  }
}
