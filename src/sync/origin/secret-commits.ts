// Decisions about secrets are stored by path, and another repository may come to that path. So each
// `send` notes the first commit of its repository, and does not hold while that commit is missing.
import { join } from 'node:path';
import { z } from 'zod';
import { RecentMap } from '../../util/index.ts';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { runProgram } from '../../platform/run-program.ts';

const GIT_MS_MAX = 30_000;
const FOUND_MAX = 256;
const COMMIT = /^[0-9a-f]{40,64}$/m;

export const commitNotesSchema = z.array(
  z.object({
    /** The two keys of the `send` in `secrets.json`. */
    project: z.string(),
    file: z.string(),
    /** The git folder that all work trees share. */
    repository: z.string(),
    commit: z.string().regex(COMMIT),
    /** It is stored, since rounds need it at once, also after a restart. */
    isMissing: z.boolean(),
  }),
);
export type CommitNote = z.infer<typeof commitNotesSchema>[number];

export class FirstCommits {
  readonly #searchPath: string | undefined;
  /** Spares most jobs a run of git. */
  readonly #found = new RecentMap<string, true>(FOUND_MAX);

  constructor(searchPath: string | undefined) {
    this.#searchPath = searchPath;
  }

  /** Null if git finds no commit. */
  async of(repository: string): Promise<string | null> {
    // The HEAD of a bare repository may name a branch that it never had.
    for (const start of ['HEAD', '--branches']) {
      const args = ['rev-list', '--first-parent', '--max-parents=0', '--reverse', start, '--'];
      const commit = COMMIT.exec((await this.#git(repository, args)) ?? '')?.[0];
      if (commit !== undefined) return commit;
    }
    return null;
  }

  /** A commit also counts as missing if git fails. */
  async isMissing({ repository, commit }: CommitNote): Promise<boolean> {
    const objects = await whenThere(userFiles.stat(join(repository, 'objects')), UNREADABLE);
    const key = JSON.stringify([repository, commit, objects?.ino, objects?.ctimeMs]);
    if (this.#found.has(key)) return false;

    if ((await this.#git(repository, ['cat-file', '-e', commit])) === null) return true;
    this.#found.set(key, true);
    return false;
  }

  async #git(repository: string, args: readonly string[]): Promise<string | null> {
    const end = await runProgram({
      file: 'git',
      args: ['--git-dir', repository, ...args],
      // A partial clone would ask its remote for a commit that it lacks.
      env: { PATH: this.#searchPath, GIT_NO_LAZY_FETCH: '1', GIT_ALLOW_PROTOCOL: '' },
      timeoutMs: GIT_MS_MAX,
      isUrgent: true,
    });
    return end.kind === 'exited' && end.code === 0 ? end.stdout.toString() : null;
  }
}
