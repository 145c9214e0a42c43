import { RecentMap } from '../../util/recent-map.ts';
import { KeyedQueue } from '../../util/keyed-queue.ts';
import type { InstallRequest, PackageMemory, ReadInstall, WorkspaceFiles } from '../thread/executor-interface.ts';

const REMEMBERED_MAX = 32;

/** Has the workspace thread list what is installed. That thread ends when it is idle, so its hashes are kept here. */
export class InstallReader {
  readonly #files: Pick<WorkspaceFiles, 'readInstall'>;
  readonly #memories = new RecentMap<string, PackageMemory>(REMEMBERED_MAX);
  readonly #turns = new KeyedQueue();

  constructor(files: Pick<WorkspaceFiles, 'readInstall'>) {
    this.#files = files;
  }

  read(request: InstallRequest): Promise<ReadInstall> {
    const key = JSON.stringify([request.root, request.step.folder, request.step.tool]);
    return this.#turns.take(key, async () => {
      const read = await this.#files.readInstall(request, this.#memories.get(key) ?? []);
      this.#memories.set(key, read.memory);
      return read;
    });
  }
}
