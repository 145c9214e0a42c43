// Keeps `git gc` from deleting the objects that changes on the shelf need.
import { MIB } from '../../util/index.ts';
import { type GitDelta, objectsOf, textOf } from '../rules/git-state.ts';
import type { Repository } from './repository.ts';

const SHELF_REF = 'refs/meshwork/shelf';

const PACKED_REFS_BYTES_MAX = 64 * MIB;

/**
 * Protects the objects of these values from `git gc` by listing them in a reflog, which
 * `git log --all` does not show. Git expires such entries after 30 days. Only with reftables does a
 * reflog need a ref; it points to a git tree object.
 */
export async function pin(repository: Repository, values: GitDelta): Promise<void> {
  const named = values.flatMap(([key, value]) => objectsOf(key, value));
  const present = [...(await repository.typesOf(named))];
  if (present.length === 0) return;

  // One git tree object holds all blobs, so that they take a single entry of the log.
  const blobs = present.filter(([, type]) => type === 'blob').map(([id]) => id);
  const others = present.filter(([, type]) => type !== 'blob').map(([id]) => id);
  const treeEntries = blobs.map((id) => `100644 blob ${id}\t${id}`);
  const treeOfBlobs = (await repository.run(['mktree'], { input: treeEntries })).trim();

  const ids = [...others, treeOfBlobs];
  if (repository.hasReftables) await logInReftables(repository, ids);
  else await logInFile(repository, ids, '0'.repeat(treeOfBlobs.length));
}

async function logInReftables(repository: Repository, ids: readonly string[]): Promise<void> {
  const input = ids.map((id) => `start\nupdate ${SHELF_REF} ${id}\ncommit`);
  await repository.run(['update-ref', '--create-reflog', '-m', 'shelf', '--stdin'], { input });
}

async function logInFile(
  repository: Repository,
  ids: readonly string[],
  nullId: string,
): Promise<void> {
  const seconds = Math.floor(Date.now() / 1000);
  const lines = ids.map(
    (id) => `${nullId} ${id} meshwork <meshwork@localhost> ${seconds} +0000\tshelf`,
  );
  await repository.inTurn(() => Promise.resolve(appendToShelfLog(repository, textOf(lines))));
}

/**
 * Removes the shelf's ref, which a repository may still have. It points to a git tree object, so
 * `git gc` before 2.47 complains.
 */
export async function removeShelfRef(repository: Repository): Promise<void> {
  const { files, gitDirs } = repository;
  if (repository.hasReftables) return;
  files.remove(`${gitDirs.shared}/${SHELF_REF}`);
  const packedRefs = files.read(`${gitDirs.shared}/packed-refs`, PACKED_REFS_BYTES_MAX);
  if (packedRefs?.includes(` ${SHELF_REF}\n`) !== true) return;

  await repository.inTurn(async () => {
    // Git deletes the log along with the ref.
    const log = readShelfLog(repository);
    await repository.run(['update-ref', '--no-deref', '-d', SHELF_REF]);
    if (log !== '') appendToShelfLog(repository, log);
  });
}

function appendToShelfLog(repository: Repository, lines: string): void {
  const log = readShelfLog(repository);
  repository.files.replace(shelfLogOf(repository), log, log + lines);
}

const shelfLogOf = ({ gitDirs }: Repository): string => `${gitDirs.shared}/logs/${SHELF_REF}`;

const readShelfLog = (repository: Repository): string =>
  repository.files.read(shelfLogOf(repository), Infinity)?.toString('latin1') ?? '';
