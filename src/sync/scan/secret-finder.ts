// Says whether a file of the project is a secret, and why. All that judges files asks here, through
// a scan. What follows from the user's decisions is left to `secret-filter.ts`.
import type { Stats } from 'node:fs';
import type { SecretKind } from '../../commands/rules/secrets/secret-contents.ts';
import {
  classifySecret,
  isOfAgentOrEditor,
  isSearched,
  originalsOf,
  SEARCHED_BYTES_MAX,
  secretInFile,
} from '../../commands/rules/secrets/secret-files.ts';
import { mayHaveChangedSince } from '../../platform/files/disk-clock.ts';
import { savedText } from '../../platform/files/saved-text.ts';
import { childPath, folderOf } from '../../protocol/sync/tree-path.ts';
import { MIB, RecentMap } from '../../util/index.ts';
import { lstatOrNull, readBytes, statOrNull } from '../files/byte-files.ts';
import { hashOf } from '../files/file-content.ts';
import { isSameStamp, type Stamp } from './disk-facts.ts';
import { AS_FILE, type Scope, tracksBelow } from './scope.ts';
import type { Treatment } from './treatment.ts';

/** A file whose name is suspect and that is larger than this counts as a secret without being read. */
const SUSPECT_BYTES_MAX = MIB;
const VERSIONS_REMEMBERED_MAX = 100_000;
/** No file has this name, so only a pattern for all names matches it. */
export const ANY_NAME = '\0';

/** What a file's place in the project says of it. */
export interface Candidate {
  readonly path: string;
  readonly isIgnored: boolean;
  /** It is read even if its name is plain. */
  readonly isSearched: boolean;
}

/** Whether a job has written the content with this hash into a file that was no secret. */
export type IsOutputOfJob = (path: string, hash: string) => boolean;

interface Finding {
  readonly kind: SecretKind;
  readonly hash: string;
}

export function candidateAt(scope: Scope, path: string, { gitIgnoredRoot }: Treatment): Candidate {
  if (gitIgnoredRoot === null)
    return { path, isIgnored: false, isSearched: isOfAgentOrEditor(path) };

  const ignoredFolder = gitIgnoredRoot === path ? folderIgnoredByStar(scope, path) : gitIgnoredRoot;
  return { path, isIgnored: true, isSearched: isSearched(path, ignoredFolder) };
}

/** The file's folder, if a pattern such as `dist/*` ignores all in it, and git tracks nothing there. */
function folderIgnoredByStar(scope: Scope, path: string): string | null {
  const folder = folderOf(path);
  if (folder === '' || tracksBelow(scope, folder)) return null;
  return scope.gitignore?.match(childPath(folder, ANY_NAME), AS_FILE) === true ? folder : null;
}

/** Whether some content would make this file a secret, or an editor's copy of one. */
export const mayBeSecret = (file: Candidate): boolean =>
  file.isSearched ||
  [file.path, ...originalsOf(file.path)].some((path) => classifySecret(path, true) !== 'plain');

/** It outlasts changes of the rules, so each version of a file is read once. */
export class SecretFinder {
  readonly #root: string;
  readonly #isOutputOfJob: IsOutputOfJob;
  readonly #versions = new RecentMap<string, Stamp & { readonly finding: Finding | null }>(
    VERSIONS_REMEMBERED_MAX,
  );

  constructor(root: string, isOutputOfJob: IsOutputOfJob) {
    this.#root = root;
    this.#isOutputOfJob = isOutputOfJob;
  }

  /**
   * Null if the file is no secret.
   * @param readFrom the path of the content, if that is a copy of the file or has yet to move there
   */
  whySecret(file: Candidate, readFrom = file.path): SecretKind | null {
    const secrecy = classifySecret(file.path, file.isIgnored);
    if (secrecy === 'secret') return 'name';
    if (secrecy === 'content') return this.#checkSuspect(file.path, readFrom);
    return file.isSearched ? this.#search(file.path, readFrom) : null;
  }

  #checkSuspect(path: string, readFrom: string): SecretKind | null {
    const stat = statOrNull(`${this.#root}/${readFrom}`);
    if (stat?.isFile() !== true) return null;
    if (stat.size > SUSPECT_BYTES_MAX) return 'name';
    return this.#findingIn(path, readFrom, stat, { readsBinary: true })?.kind ?? null;
  }

  #search(path: string, readFrom: string): SecretKind | null {
    const stat = lstatOrNull(`${this.#root}/${readFrom}`);
    if (stat?.isFile() !== true || stat.size > SEARCHED_BYTES_MAX) return null;

    // A swap file of vim has the lines of a text between NULs.
    const readsBinary = originalsOf(readFrom).length > 0;
    const finding = this.#findingIn(path, readFrom, stat, { readsBinary });
    return finding === null || this.#isOutputOfJob(readFrom, finding.hash) ? null : finding.kind;
  }

  #findingIn(
    path: string,
    readFrom: string,
    stat: Stats,
    { readsBinary }: { readonly readsBinary: boolean },
  ): Finding | null {
    const key = `${path}\0${readFrom}`;
    const known = this.#versions.get(key);
    if (known !== undefined && isSameStamp(known, stat)) return known.finding;

    const readMs = Date.now();
    const bytes = readBytes(`${this.#root}/${readFrom}`, SUSPECT_BYTES_MAX);
    if (bytes === null) return null;
    const text = savedText(bytes);
    const isRead = readsBinary || !text.includes('\0');
    const kind = isRead ? secretInFile(path, text.replaceAll('\0', '\n')) : null;
    const finding = kind === null ? null : { kind, hash: hashOf(bytes) };

    // A second change in the same tick of the clock would leave the stamp as it is.
    const { ino, size, mtimeMs, ctimeMs } = stat;
    if (!mayHaveChangedSince(ctimeMs, readMs))
      this.#versions.set(key, { ino, size, mtimeMs, ctimeMs, finding });
    return finding;
  }
}
