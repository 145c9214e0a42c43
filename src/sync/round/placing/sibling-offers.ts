// Decides whether a round first offers its new files by their hashes, so that the node can copy
// them from the trees of the repository's other work trees (`trees/sibling-files.ts`). A file that
// the node lacks is then read twice here, so a sample has to show that it has many.
import { GIB, sumOf } from '../../../util/index.ts';
import { OFFERED_BYTES_MIN } from '../../rules/sent-dependencies.ts';
import type { TreeClient } from '../tree-client.ts';
import type { FileToSend } from './stage-there.ts';

/** A node copies a file within one call, which must not take many minutes. */
const FILE_BYTES_MAX = 4 * GIB;
const SAMPLE_FILES_MAX = 64;
const MATCHING_SHARE_MIN = 1 / 4;

/** @returns those of the files that are worth offering, which may be none */
export async function filesToOffer(
  tree: TreeClient,
  files: readonly FileToSend[],
): Promise<readonly FileToSend[]> {
  const newFiles = files.filter(({ seen, size }) => seen === undefined && size <= FILE_BYTES_MAX);
  const bytes = sumOf(newFiles, ({ size }) => size);
  if (bytes < OFFERED_BYTES_MIN) return [];

  const step = Math.ceil(newFiles.length / SAMPLE_FILES_MAX);
  const sample = newFiles.filter((_, at) => at % step === 0);
  // This call also lets the node take offers, until the round ends.
  const matches = await tree.openSiblingsAndCount(sample.map(({ path, size }) => [path, size]));
  return matches >= sample.length * MATCHING_SHARE_MIN ? newFiles : [];
}
