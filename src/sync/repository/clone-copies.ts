// Tells a clone that only mirrors one of a node from a clone of the user's. Build tools delete
// their clones and make them anew, and a copy has to follow them, while a repository with anything
// of the user's own never goes.
import { listNames } from '../files/byte-files.ts';
import type { ExchangeContext } from './exchange-context.ts';
import { digestOf } from './git-files.ts';
import type { Repository } from './repository.ts';

/** In the git folder of a copy, this file has a digest of what the last round left there. */
const COPY_FILE = 'meshwork-copy';
/** What the user adds to these folders is in no state, so no fingerprint shows it. */
const FOLDERS_BESIDE_STATE = ['hooks', 'worktrees', 'modules', 'lfs'];

function digestOfClone({ gitDirs }: Repository, fingerprint: string): string {
  const names = FOLDERS_BESIDE_STATE.map((folder) =>
    listNames(`${gitDirs.own}/${folder}`).toSorted(),
  );
  return digestOf(JSON.stringify([fingerprint, names]));
}

/**
 * Notes that all of the clone came from a node.
 * @param fingerprint its fingerprint, as the round left it
 */
export function noteCopy(repository: Repository, fingerprint: string): void {
  repository.files.write(
    `${repository.gitDirs.own}/${COPY_FILE}`,
    digestOfClone(repository, fingerprint),
  );
}

/**
 * Whether the repository here is a clone that a round made, and that nothing but rounds has changed
 * since. It reads the repository afresh, and fails if a clone is gone.
 */
export function isUntouchedCopy({ folder, isClone, repositories }: ExchangeContext): boolean {
  if (!isClone) return false;
  const repository = repositories.get(folder);
  const { files, gitDirs, workTree } = repository;
  const hasOwnGitFolder = gitDirs.shared === `${workTree}/.git`;
  if (!hasOwnGitFolder) return false;

  const noted = files.read(`${gitDirs.own}/${COPY_FILE}`);
  if (noted === null) return false;
  const { fingerprint, busy } = repository.scan();
  return busy === null && noted.toString('latin1') === digestOfClone(repository, fingerprint);
}
