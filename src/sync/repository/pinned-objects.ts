// Keeps `git gc` from deleting the objects that changes on the shelf need.
import { type GitDelta, objectsOf, textOf } from '../rules/git-state.ts';
import type { Repository } from './repository.ts';

const SHELF_REF = 'refs/meshwork/shelf';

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

function appendToShelfLog({ files, gitDirs }: Repository, lines: string): void {
  const file = `${gitDirs.shared}/logs/${SHELF_REF}`;
  const log = files.read(file, Infinity)?.toString('latin1') ?? '';
  files.replace(file, log, log + lines);
}
