// Says whether a file of the project is a secret, and why. All that judges files asks here, through
// a scan. What follows from the user's decisions is left to `secret-filter.ts`.
import type { Stats } from 'node:fs';
import { ANY_PASSWORD, type SecretKind } from '../../commands/rules/secrets/secret-contents.ts';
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
import { folderOf } from '../../protocol/sync/tree-path.ts';
import { KIB, MIB, RecentMap } from '../../util/index.ts';
import { listNames, lstatOrNull, readBytes, statOrNull } from '../files/byte-files.ts';
import { hashOf } from '../files/file-content.ts';
import { isSameStamp, type Stamp } from './disk-facts.ts';
import { type Scope, tracksBelow } from './scope.ts';
import {
  folderNamed,
  ignoresAllIn,
  isAmongOwnFiles,
  isClosedOnPurpose,
  isDump,
  isDumpOrSettings,
  KEYS,
  SECRETS,
} from './secret-places.ts';
import type { Treatment } from './treatment.ts';

/** A file whose name is suspect and that is larger than this counts as a secret without being read. */
const SUSPECT_BYTES_MAX = MIB;
const VERSIONS_REMEMBERED_MAX = 100_000;
/** An RSA key of 16,384 bits has 13 KiB. */
const KEY_BYTES_MAX = 16 * KIB;
/** A folder with more names holds data, which would take long to read. */
const SEARCHED_NAMES_MAX = 256;
/** The files of a folder share one count of its names for this long. */
const COUNT_SHARED_MS = 2000;
const COUNTS_MAX = 1024;
/** The header alone is also in programs that read keys, so the key or a field of it must follow. */
const WHOLE_KEY =
  /PRIVATE KEY(?: BLOCK)?-----(?:\s|\\[rn]){1,40}(?:[A-Za-z\d+/]{32}|[\w-]{4,20}: )|^PuTTY-User-Key-File-|^AGE-SECRET-KEY-1/m;

export interface Candidate {
  readonly path: string;
  readonly isIgnored: boolean;
  /** It is read even if its name is plain. */
  readonly isSearched: boolean;
  /** It is searched at least for a private key. */
  readonly mayHoldKey?: boolean;
  readonly folderOfSecrets?: string | undefined;
  readonly isAmongKeys?: boolean;
  /** If its mode counts: the tracked files, with whose modes that is compared. */
  readonly modeComparedWith?: readonly string[] | undefined;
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
  const mayHoldKey = ignoredFolder !== null && isAmongOwnFiles(scope, path, ignoredFolder);
  const modeCounts = (ignoredFolder === null || mayHoldKey) && isDumpOrSettings(path);
  const isAmongKeys = folderNamed(KEYS, scope, path, gitIgnoredRoot) !== null;
  return {
    path,
    isIgnored: true,
    isSearched: isSearched(path, isAmongKeys ? null : ignoredFolder),
    mayHoldKey,
    folderOfSecrets: folderNamed(SECRETS, scope, path, gitIgnoredRoot) ?? undefined,
    isAmongKeys,
    modeComparedWith: modeCounts ? scope.repository?.tracked.paths : undefined,
  };
}

/** The file's folder, if a pattern such as `dist/*` ignores all in it, and git tracks nothing there. */
function folderIgnoredByStar(scope: Scope, path: string): string | null {
  const folder = folderOf(path);
  if (folder === '' || tracksBelow(scope, folder)) return null;
  return ignoresAllIn(scope, folder) ? folder : null;
}

/** Whether some content would make this file a secret, or an editor's copy of one. */
export const mayBeSecret = (file: Candidate): boolean =>
  file.isSearched ||
  file.mayHoldKey === true ||
  file.folderOfSecrets !== undefined ||
  file.modeComparedWith !== undefined ||
  [file.path, ...originalsOf(file.path)].some((path) => classifySecret(path, true) !== 'plain');

interface Reading {
  readonly readsBinary: boolean;
  readonly onlyKeys?: boolean;
  /** Others can't read the file, so a password in it counts even if it does not look random. */
  readonly isClosed?: boolean;
}

/** It outlasts changes of the rules, so each version of a file is read once. */
export class SecretFinder {
  readonly #root: string;
  readonly #isOutputOfJob: IsOutputOfJob;
  readonly #versions = new RecentMap<string, Stamp & { readonly finding: Finding | null }>(
    VERSIONS_REMEMBERED_MAX,
  );
  readonly #counts = new RecentMap<string, { readonly names: number; readonly untilMs: number }>(
    COUNTS_MAX,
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
    return (
      this.whyOwnSecret(file, readFrom) ?? (this.countsByFolder(file, readFrom) ? 'name' : null)
    );
  }

  /** Tests make such folders for themselves, and need them on any node. */
  countsByFolder(file: Candidate, readFrom = file.path): boolean {
    return file.folderOfSecrets !== undefined && !this.#isWrittenByJob(readFrom);
  }

  /** The same, without regard to the name of its folder. */
  whyOwnSecret(file: Candidate, readFrom = file.path): SecretKind | null {
    const secrecy = classifySecret(file.path, file.isIgnored);
    if (secrecy === 'secret') return 'name';
    if (secrecy === 'content') return this.#checkSuspect(file.path, readFrom);

    // Settings can be told by what they hold, but the rows of a dump can't.
    const isClosed = this.#isClosed(file, readFrom);
    const found = this.#search(file, readFrom, isClosed);
    if (found !== null || !isClosed || !isDump(file.path)) return found;
    return this.#isWrittenByJob(readFrom) ? null : 'private mode';
  }

  /** Whether the file is kept as a secret would be, although it may show none. */
  looksPrivate(file: Candidate): boolean {
    const isKeptApart = file.isAmongKeys === true || this.#isClosed(file, file.path);
    return isKeptApart && !this.#isWrittenByJob(file.path);
  }

  #isClosed({ modeComparedWith }: Candidate, readFrom: string): boolean {
    if (modeComparedWith === undefined) return false;
    const stat = lstatOrNull(`${this.#root}/${readFrom}`);
    return stat?.isFile() === true && isClosedOnPurpose(stat.mode, this.#root, modeComparedWith);
  }

  #isWrittenByJob(path: string): boolean {
    const file = `${this.#root}/${path}`;
    const stat = lstatOrNull(file);
    if (stat?.isFile() !== true || stat.size > SUSPECT_BYTES_MAX) return false;

    const bytes = readBytes(file, SUSPECT_BYTES_MAX);
    return bytes !== null && this.#isOutputOfJob(path, hashOf(bytes));
  }

  #holdsData(folder: string): boolean {
    let count = this.#counts.get(folder);
    if (count === undefined || count.untilMs < performance.now()) {
      const names = listNames(`${this.#root}/${folder}`).length;
      count = { names, untilMs: performance.now() + COUNT_SHARED_MS };
      this.#counts.set(folder, count);
    }
    return count.names > SEARCHED_NAMES_MAX;
  }

  #checkSuspect(path: string, readFrom: string): SecretKind | null {
    const stat = statOrNull(`${this.#root}/${readFrom}`);
    if (stat?.isFile() !== true) return null;
    if (stat.size > SUSPECT_BYTES_MAX) return 'name';
    return this.#findingIn(path, readFrom, stat, { readsBinary: true })?.kind ?? null;
  }

  #search(file: Candidate, readFrom: string, isClosed: boolean): SecretKind | null {
    const onlyKeys = !file.isSearched && !isClosed;
    if (onlyKeys && (file.mayHoldKey !== true || this.#holdsData(folderOf(readFrom)))) return null;

    const bytesMax = onlyKeys ? KEY_BYTES_MAX : SEARCHED_BYTES_MAX;
    const stat = lstatOrNull(`${this.#root}/${readFrom}`);
    if (stat?.isFile() !== true || stat.size > bytesMax) return null;

    // A swap file of vim has the lines of a text between NULs.
    const readsBinary = originalsOf(readFrom).length > 0;
    const finding = this.#findingIn(file.path, readFrom, stat, { readsBinary, onlyKeys, isClosed });
    return finding === null || this.#isOutputOfJob(readFrom, finding.hash) ? null : finding.kind;
  }

  #findingIn(
    path: string,
    readFrom: string,
    stat: Stats,
    { readsBinary, onlyKeys = false, isClosed = false }: Reading,
  ): Finding | null {
    const key = `${path}\0${readFrom}\0${onlyKeys}\0${isClosed}`;
    const known = this.#versions.get(key);
    if (known !== undefined && isSameStamp(known, stat)) return known.finding;

    const readMs = Date.now();
    const bytes = readBytes(`${this.#root}/${readFrom}`, SUSPECT_BYTES_MAX);
    if (bytes === null) return null;
    const text = savedText(bytes);
    const isRead = readsBinary || !text.includes('\0');
    const mayHoldSecret = isRead && (!onlyKeys || WHOLE_KEY.test(text));
    const shown = mayHoldSecret ? secretInFile(path, text.replaceAll('\0', '\n')) : null;
    const kind = shown ?? (isClosed && ANY_PASSWORD.test(text) ? 'private mode' : null);
    const finding = kind === null ? null : { kind, hash: hashOf(bytes) };

    // A second change in the same tick of the clock would leave the stamp as it is.
    const { ino, size, mtimeMs, ctimeMs } = stat;
    if (!mayHaveChangedSince(ctimeMs, readMs))
      this.#versions.set(key, { ino, size, mtimeMs, ctimeMs, finding });
    return finding;
  }
}
