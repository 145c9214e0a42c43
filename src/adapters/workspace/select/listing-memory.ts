import { hash } from 'node:crypto';
import type { Stats } from 'node:fs';
import { dirname } from 'node:path';
import { ok } from '../../../base/result.ts';
import type { GitIndex } from '../../../core/workspace/git-index.ts';
import { below } from '../../../wire/tree-path.ts';
import { type FolderEntry, listFolder, listNames, lookAt, lookThroughLinks } from '../files/byte-files.ts';
import { isSettled } from '../files/disk-clock.ts';
import type { Git, GitOutput } from '../git/command.ts';
import { gitPlacesOf, type GitPlaces } from '../git/places.ts';
import { isInsideAny } from './empty-folders.ts';
import { tellingDevice } from '../look/telling-folders.ts';

const FOLDERS_MAX = 20_000;
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;
const GITIGNORE = '.gitignore';

interface KnownFolder {
  /** Null if the folder may have changed again without a change of its times. Its names are then compared. */
  stamp: string | null;
  readonly names: string;
  /** True for the top of a repository within this one. Git does not look into it as long as it is one. */
  readonly isRepository: boolean;
}

/** A repository about which git was asked. Paths are absolute, one character per byte. */
interface AskedRepository {
  readonly top: string;
  readonly places: GitPlaces;
  readonly index: GitIndex;
  readonly ignored: readonly string[];
  /** Files with settings and rules. They may be missing. */
  readonly files: readonly string[];
}

/**
 * Remembers git's answers about one repository's files, as long as nothing changes that git looks at: names in folders,
 * paths in the index, settings and ignore rules. To check this takes a tenth of the time of git's three processes.
 */
export class ListingMemory {
  readonly #answers = new Map<string, GitOutput>();
  readonly #folders = new Map<string, KnownFolder>();
  readonly #files = new Map<string, string>();
  readonly #objects = new Map<string, { readonly stamp: string; readonly names: readonly string[] }>();
  #index: KnownIndex | null = null;
  #askedMs = 0;

  /** Forgets all answers if anything that they depend on has changed. Call this before git is asked. */
  begin(index: GitIndex | null): void {
    this.#askedMs = Date.now();
    const isSame = index !== null && this.#index !== null && hasSamePaths(index, this.#index);
    if (isSame && this.#areFilesSame() && this.#areFoldersSame()) return;
    this.#answers.clear();
    this.#folders.clear();
    this.#files.clear();
    this.#index = null;
  }

  /** Git that answers from memory where it can. What it is first asked after `keep` is not remembered. */
  remembering(git: Git): Git {
    return {
      env: git.env,
      run: async (args, more) => {
        const question = args.join('\0');
        const known = more === undefined ? this.#answers.get(question) : undefined;
        if (known !== undefined) return ok(known);
        const answer = await git.run(args, more);
        // An answer to a new question may depend on what changed since the others were kept.
        const isKept = more === undefined && this.#index === null;
        if (isKept && answer.ok && answer.value.stdout.length <= ANSWER_BYTES_MAX)
          this.#answers.set(question, answer.value);
        return answer;
      },
    };
  }

  /** Notes what the answers since `begin` depend on. If any of it has just changed, nothing is remembered this time. */
  keep({ top, places, index, ignored, files }: AskedRepository): void {
    if (this.#index !== null) return;
    const unread = new Set([...unreadFolders(ignored), ...index.submodules]);
    // Times of a `.git` folder change all the time. A `.git` file may name another repository one day.
    const pointers = places.own === `${top}/.git` ? [] : [`${top}/.git`, `${places.own}/commondir`];
    const isKept =
      this.#isSettled(`${places.own}/index`) &&
      [...pointers, ...files].every((file) => this.#keepFile(file)) &&
      this.#keepFolders(top, index.files, unread);
    this.#index = isKept ? { files: index.files, submodules: index.submodules, sparse: sparseChecksum(index) } : null;
  }

  /** The names in a folder of git's objects, which is read only if its times have changed. */
  namesIn(folder: string): readonly string[] {
    const startedMs = Date.now();
    const stat = lookAt(folder);
    if (stat === null) return [];
    const stamp = stampOf(stat);
    const known = this.#objects.get(folder);
    if (known?.stamp === stamp) return known.names;
    const names = listNames(folder);
    if (isSettled(stat, startedMs)) this.#objects.set(folder, { stamp, names });
    else this.#objects.delete(folder);
    return names;
  }

  #areFilesSame(): boolean {
    for (const [file, stamp] of this.#files) if (stampOf(lookThroughLinks(file)) !== stamp) return false;
    return true;
  }

  /** Programs that replace a file whole change its folder's times, but not the names in it. */
  #areFoldersSame(): boolean {
    for (const [folder, known] of this.#folders) {
      const stat = lookAt(folder);
      const stamp = stampOf(stat);
      if (stat === null || (known.isRepository && gitPlacesOf(folder) === null)) return false;
      if (stamp === known.stamp) continue;
      const entries = listFolder(folder);
      if (entries === null || hashOfNames(entries) !== known.names) return false;
      known.stamp = isSettled(stat, this.#askedMs) ? stamp : null;
    }
    return true;
  }

  /** @returns false if the file changed just before git was asked, or since */
  #keepFile(file: string): boolean {
    this.#files.set(file, stampOf(lookThroughLinks(file)));
    return this.#isSettled(file);
  }

  /** False if the file changed just before git was asked, or since. If it is missing, its folder is judged instead. */
  #isSettled(file: string): boolean {
    const link = lookAt(file);
    const stat = lookThroughLinks(file);
    if (stat === null && file !== dirname(file) && !this.#isSettled(dirname(file))) return false;
    return [link, stat].every((one) => one === null || isSettled(one, this.#askedMs));
  }

  /** Notes the folders that git looked into: all but `unread`. @returns false if later changes there might go unseen */
  #keepFolders(top: string, tracked: readonly string[], unread: ReadonlySet<string>): boolean {
    const device = tellingDevice(top);
    const waiting = [''];
    for (let folder = waiting.pop(); folder !== undefined; folder = waiting.pop()) {
      const absolute = folder === '' ? top : `${top}/${folder}`;
      const stat = lookAt(absolute);
      const entries = listFolder(absolute);
      if (stat === null || entries === null || stat.dev !== device) return false;
      if (!isSettled(stat, this.#askedMs)) return false;
      if (this.#folders.size >= FOLDERS_MAX) return false;
      const hasGit = folder !== '' && entries.some(({ name }) => name === '.git');
      // Git looks into a folder whose `.git` is damaged, and might be mended any time.
      if (hasGit && gitPlacesOf(absolute) === null) return false;
      const isRepository = hasGit && !tracked.some((path) => path.startsWith(`${folder}/`));
      this.#folders.set(absolute, { stamp: stampOf(stat), names: hashOfNames(entries), isRepository });
      if (isRepository) continue;
      for (const { name, kind } of entries) {
        const path = below(folder, name);
        // Some disks don't tell small letters from capitals.
        if (name.toLowerCase() === GITIGNORE && !this.#keepFile(`${absolute}/${name}`)) return false;
        if (kind === 'folder' && name !== '.git' && !unread.has(path)) waiting.push(path);
      }
    }
    return true;
  }
}

const stampOf = (stat: Stats | null): string =>
  stat === null ? '' : `${stat.dev} ${stat.ino} ${stat.size} ${stat.mtimeMs} ${stat.ctimeMs}`;

const hashOfNames = (entries: readonly FolderEntry[]): string =>
  hash(
    'sha256',
    entries
      .map(({ name, kind }) => `${kind}/${name}`)
      .toSorted()
      .join('\0'),
    'base64',
  );

/** The ignored folders that git did not look into: it lists nothing in them. A new file there changes no answer. */
function unreadFolders(ignored: readonly string[]): ReadonlySet<string> {
  const folders = new Set(ignored.filter((path) => path.endsWith('/')).map((path) => path.slice(0, -1)));
  const read = new Set<string>();
  for (const path of ignored) {
    const one = path.endsWith('/') ? path.slice(0, -1) : path;
    if (!isInsideAny(one, folders)) continue;
    for (let at = one.lastIndexOf('/'); at > 0; at = one.lastIndexOf('/', at - 1)) read.add(one.slice(0, at));
  }
  return new Set([...folders].filter((folder) => !read.has(folder)));
}

const isSameList = (one: readonly string[], other: readonly string[]): boolean =>
  one.length === other.length && one.every((path, at) => path === other[at]);

interface KnownIndex extends Pick<GitIndex, 'files' | 'submodules'> {
  readonly sparse: string;
}

const SPARSE_VERSION = 3;
const CHECKSUM_BYTES = 20;

/** The checksum of an index of version 3, as sparse checkouts have: git reads ignore files from it. Else ''. */
const sparseChecksum = ({ bytes }: GitIndex): string =>
  bytes[7] === SPARSE_VERSION ? Buffer.from(bytes.subarray(-CHECKSUM_BYTES)).toString('latin1') : '';

const hasSamePaths = (one: GitIndex, other: KnownIndex): boolean =>
  isSameList(one.files, other.files) &&
  isSameList(one.submodules, other.submodules) &&
  sparseChecksum(one) === other.sparse;
