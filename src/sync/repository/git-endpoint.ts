import { RecentMap } from '../../util/index.ts';
import type { GitFingerprints } from '../../protocol/sync/git-calls.ts';
import { wrongWithFilePath } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { describeFailure } from './failure.ts';
import { refreshIndex } from './move-refs.ts';
import { type GitEndpointOptions, Repositories } from './repositories.ts';
import type { Repository } from './repository.ts';
import { GitServer } from './git-server.ts';

const REMEMBERED_MAX = 1024;

/** The repositories of the user's folder, or of a tree on an executor. They are named by their folders, in bytes. */
export class GitEndpoint {
  readonly repositories: Repositories;
  /** When each notice was last shown or failure last met, so that rounds don't repeat it every second. */
  readonly lastMs = new RecentMap<string, number>(REMEMBERED_MAX);
  /** The repositories from which the shelf's ref of earlier releases has been removed. */
  readonly withoutOldShelfRef = new WeakSet<Repository>();
  readonly #server: GitServer;

  constructor(options: GitEndpointOptions) {
    this.repositories = new Repositories(options);
    this.#server = new GitServer(this.repositories);
  }

  /** Fingerprints the state of each repository, without starting git. Folders without a repository are left out. */
  fingerprints(folders: readonly string[]): GitFingerprints {
    return Object.fromEntries(
      folders.flatMap((folder) => {
        const scan = this.repositories.find(folder)?.scan();
        return scan === undefined ? [] : [[folder, { mark: scan.mark, busy: scan.busy }]];
      }),
    );
  }

  /** Call this only for a tree in which no job runs: a lock there was left by a git that was killed. */
  removeDeadLocks(folders: readonly string[]): void {
    for (const repository of this.#found(folders)) {
      for (const lock of repository.scan().locks()) if (lstatOrNull(lock) !== null) repository.files.remove(lock);
    }
  }

  /** Answers a GitCall. A failure of git is an answer, too. @throws if the call has no known form */
  serve(args: unknown, body: Uint8Array): Promise<{ value: unknown; body: Uint8Array }> {
    return this.#server.serve(args, body);
  }

  /** Lists the project's files and folders that git runs or takes settings from, even if they don't exist yet. */
  pathsThatRun(folders: readonly string[]): Promise<readonly string[]> {
    const root = `${this.repositories.root}/`;
    const inside = [...this.#found(folders), ...this.repositories.around()]
      .flatMap((repository) => repository.settingsFiles.pathsThatRun())
      .filter((path) => path.startsWith(root));
    const paths = new Set(inside.map((path) => path.slice(root.length)));
    return Promise.resolve([...paths].filter((path) => wrongWithFilePath(path) === null));
  }

  /** Lets commands that only read the index, like `git diff-index`, find files unchanged that a round has placed. */
  async refresh(folders: readonly string[]): Promise<void> {
    // A failure can be ignored: the next `git status` does the same, and the round reports why git fails.
    for (const repository of this.#found(folders)) await refreshIndex(repository).catch(describeFailure);
  }

  #found(folders: readonly string[]): Repository[] {
    return folders.flatMap((folder) => this.repositories.find(folder) ?? []);
  }
}
