import { fileOf, type MaybeEntry } from '../../rules/round/path-states.ts';
import type { ContentStore } from '../../shelf/content-store.ts';

/**
 * Reads a version of a file from the content store. The content may be binary.
 * @returns null if the entry is no file or has no hash, or if its content is large or not stored
 */
export function readStoredContent(contents: ContentStore, entry: MaybeEntry): Uint8Array | null {
  const hash = fileOf(entry)?.hash ?? null;
  return hash === null ? null : contents.read(hash);
}
