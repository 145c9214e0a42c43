import { commitOf, type GitStates, INDEX, stagesOf, SUBMODULE_MODE } from '../rules/git-state.ts';
import { entriesOf } from './reconcile-refs.ts';
import type { Repository } from './repository.ts';

export interface CommittedFile {
  /** The mode is git's: 0o100644, 0o100755, or 0o120000 for a link. */
  readonly mode: number;
  readonly content: Uint8Array;
}

/**
 * For each given path that the node's commits changed, returns its file in the node's HEAD, or null
 * if it is deleted. The repository must have the node's objects.
 */
export async function committedFiles(
  repository: Repository,
  { agreed, there }: GitStates,
  paths: readonly string[],
): Promise<Map<string, CommittedFile | null>> {
  const agreedCommit = commitOf(agreed);
  const hasAgreedCommit =
    agreedCommit !== null && (await repository.typesOf([agreedCommit])).has(agreedCommit);
  const before = await entriesOf(repository, hasAgreedCommit ? agreedCommit : null);
  const after = await entriesOf(repository, commitOf(there));

  const changed = paths
    .filter((path) => before.get(INDEX + path) !== after.get(INDEX + path))
    .map((path) => ({
      path,
      blob: stagesOf(after.get(INDEX + path)).find(({ mode }) => mode !== SUBMODULE_MODE),
    }));
  const contents = await repository.contentsOf(changed.flatMap(({ blob }) => blob?.id ?? []));

  return new Map(
    changed.map(({ path, blob }) => {
      if (blob === undefined) return [path, null];
      const content = Buffer.from(contents.get(blob.id) ?? '', 'latin1');
      return [path, { mode: parseInt(blob.mode, 8), content }];
    }),
  );
}
