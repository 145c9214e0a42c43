// Tells a clone that only mirrors one of a node from a clone of the user's. Build tools delete
// their clones and make them anew, and a copy has to follow them, while a repository with anything
// of the user's own never goes.
import { listNames } from '../files/byte-files.ts';
import { digestOf } from './git-files.ts';
import type { Repository } from './repository.ts';

/** In the git folder of a copy, this file has a digest of what the last round left there. */
const COPY_FILE = 'meshwork-copy';
/** What the user adds to these folders is in no state, so no fingerprint shows it. */
const FOLDERS_BESIDE_STATE = ['hooks', 'worktrees', 'modules', 'lfs'];

function digestOfClone({ places }: Repository, mark: string): string {
  const names = FOLDERS_BESIDE_STATE.map((folder) =>
    listNames(`${places.own}/${folder}`).toSorted(),
  );
  return digestOf(JSON.stringify([mark, names]));
}

/**
 * Notes that all of the clone came from a node.
 * @param mark its fingerprint, as the round left it
 */
export function noteCopy(repository: Repository, mark: string): void {
  repository.files.write(`${repository.places.own}/${COPY_FILE}`, digestOfClone(repository, mark));
}

/**
 * Whether a round made this clone, and nothing but rounds has changed it since. It reads the
 * repository afresh.
 */
export function isUntouchedCopy(repository: Repository): boolean {
  const { files, places, top } = repository;
  const noted = places.shared === `${top}/.git` ? files.read(`${places.own}/${COPY_FILE}`) : null;
  if (noted === null) return false;
  const { mark, busy } = repository.scan();
  return busy === null && noted.toString('latin1') === digestOfClone(repository, mark);
}
