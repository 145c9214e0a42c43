// What a container or `sudo` leaves in a tree belongs to another user. Where that is in the way of a
// round or an install, a container engine hands it back. Root loses nothing by that, but any other
// user would lose its access. So such a user's paths are only lent for a change, and never for
// reading: they may be a database's. While a container mounts such a path, it is lent only for the
// change of a source.
// A path that can't be handed back does not fail the round: a scan leaves it out, and a write to it
// reports an error code.
import { realpathSync, type Stats, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { EngineAccount } from '../../platform/container-engines.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { askEngines, changeOwners, type OwnerChange } from '../../platform/hand-back.ts';
import type { Entry } from '../../protocol/sync/file-entry.ts';
import { folderOf, isWithin } from '../../protocol/sync/tree-path.ts';
import { bytesOfText, textOfBytes } from '../../util/index.ts';
import type { Found } from '../check/fresh-walk.ts';
import type { Lender, WantedChange } from '../endpoint/folder-endpoint.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { isOfOtherUser } from '../files/file-content.ts';
import { emptyTrash } from '../files/remover.ts';
import { entriesIn } from '../files/tree-folders.ts';
import { pathSearch } from '../rules/related-maps.ts';
import { foldersAboveAll, pathsWhere } from '../rules/round/path-states.ts';
import type { Scan } from '../scan/scan-types.ts';
import { walkBelow } from './dependency-record.ts';
import type { Tree } from './tree.ts';

const ROOT = 0;
const STICKY_AND_OTHERS_WRITE = 0o1003;
const OTHERS_WRITE = 0o003;

const foldersIn = pathSearch<Entry>(({ kind }) => kind === 'folder');

function holdsOnlyFolders(folder: string): boolean {
  const isEmpty = (): boolean =>
    entriesIn(folder).every(
      (one) => one.isDirectory() && holdsOnlyFolders(`${folder}/${one.name.toString('latin1')}`),
    );
  return ifThere(isEmpty, NO_ACCESS) === true;
}

export class OtherOwners implements Lender {
  readonly #tree: Tree;
  readonly #account: EngineAccount;
  /** The paths that could not be had, each with whether a container uses it. */
  readonly #refused = new Map<string, boolean>();
  /** The folders that were examined as mount points, each with the entry or exclusion that it had. */
  readonly #examined = new Map<string, unknown>();
  #commands = '';

  constructor(tree: Tree, account: EngineAccount) {
    this.#tree = tree;
    this.#account = account;
  }

  /**
   * Hands back what a scan could not read, and the folders that docker has made to mount volumes on.
   * @returns whether anything has been handed back
   */
  async handBackAfter(scan: Scan): Promise<boolean> {
    const leftOut = pathsWhere(scan.excluded, (why) => why === 'unreadable');
    const closed = await this.#rootsPathsIn(leftOut, 'unreadable');
    return this.#handBack([...closed, ...this.#newMountPoints(scan)]);
  }

  async handBackForInstall(folders: readonly string[]): Promise<void> {
    await this.#handBack(await this.#rootsPathsIn(folders, 'folder'));
  }

  /** Each folder is tried once, so that one which has to stay root's does not slow every command. */
  #newMountPoints({ entries, excluded }: Scan): string[] {
    const isNew = (path: string): boolean => {
      const state = entries.get(path) ?? this.#statOf(path)?.ctimeMs;
      if (this.#examined.get(path) === state) return false;
      this.#examined.set(path, state);
      return true;
    };
    const isMountPoint = (path: string): boolean =>
      this.#otherOwnerOf(path) === ROOT &&
      this.#otherOwnerOf(folderOf(path)) === null &&
      holdsOnlyFolders(`${bytesOfText(this.#tree.root)}/${path}`);
    return [...foldersIn(entries), ...excluded.keys()].filter(isNew).filter(isMountPoint);
  }

  async #handBack(pathsOfRoot: readonly string[]): Promise<boolean> {
    const paths = this.#notRefused(pathsOfRoot);
    if (paths.length === 0) return false;

    const { engine, mounted } = await this.#askEngines();
    // A database that runs as root has its folder mounted by itself.
    const ownFolders = new Set([...mounted].filter((path) => this.#otherOwnerOf(path) !== null));
    const aroundOwn = foldersAboveAll(ownFolders);
    const free = paths.filter((path) => !isWithin(path, ownFolders) && !aroundOwn.has(path));
    await this.#change(engine, 'of_root', free);
    return this.#noteRefused(paths) < paths.length;
  }

  /** The topmost paths of that kind which are root's. */
  async #rootsPathsIn(paths: readonly string[], wanted: Found['kind']): Promise<string[]> {
    const found: string[] = [];
    if (paths.length === 0) return found;

    await walkBelow(this.#tree.root, paths, ({ path, kind }) => {
      if (kind !== wanted || this.#otherOwnerOf(path) !== ROOT) return 'go on';
      found.push(path);
      return 'skip';
    });
    return found;
  }

  async whileLent<T>(
    changes: readonly WantedChange[],
    use: (isInUse: (path: string) => boolean) => Promise<T>,
  ): Promise<T> {
    const isInUse = (path: string): boolean =>
      this.#refused.get(path) === true || this.#refused.get(folderOf(path)) === true;
    const needed = this.#notRefused(this.#inTheWayOf(changes));
    if (needed.length === 0) return use(isInUse);

    const { engine, mounted } = await this.#askEngines();
    const ofServices = needed.filter((path) => this.#otherOwnerOf(path) !== ROOT);
    const forSources = new Set(this.#inTheWayOf(changes.filter(({ isSource }) => isSource)));
    const isMounted = (path: string): boolean => mounted.has('') || isWithin(path, mounted);
    const used = new Set(ofServices.filter((path) => isMounted(path) && !forSources.has(path)));
    const free = needed.filter((path) => !used.has(path));
    const formerOwners = await this.#change(engine, 'path', free);
    this.#noteRefused(needed, used);

    try {
      return await use(isInUse);
    } finally {
      const lent = ofServices.filter((path) => formerOwners.get(path) && this.#statOf(path));
      await this.#change(engine, 'path', lent, formerOwners);
    }
  }

  #inTheWayOf(changes: readonly WantedChange[]): string[] {
    const isOpenToAll = (folder: string): boolean =>
      ((this.#statOf(folder)?.mode ?? 0) & STICKY_AND_OTHERS_WRITE) === OTHERS_WRITE;
    const isOfOther = (path: string): boolean => this.#otherOwnerOf(path) !== null;
    const folders = new Set(changes.map(({ path }) => folderOf(path)));
    const toOwn = changes.filter(({ needsOwning }) => needsOwning).map(({ path }) => path);
    return [
      ...[...folders].filter((folder) => isOfOther(folder) && !isOpenToAll(folder)),
      ...toOwn.filter(isOfOther),
    ];
  }

  async emptyTrash(trash: string): Promise<void> {
    const mayAsk = this.#notRefused([trash]).length > 0;
    const isEmpty = await emptyTrash(trash, trash, mayAsk ? this.#account : null);
    if (!isEmpty) this.#refused.set(trash, false);
  }

  /** Rounds may run every second, so engines are asked again only once a command has come or gone. */
  #notRefused(paths: readonly string[]): string[] {
    const commands = JSON.stringify([[...this.#tree.leases.keys()], this.#tree.running]);
    if (commands !== this.#commands) this.#refused.clear();
    this.#commands = commands;
    return [...new Set(paths)].filter((path) => !this.#refused.has(path));
  }

  /** @returns how many of the paths are still another user's */
  #noteRefused(paths: readonly string[], used = new Set<string>()): number {
    const refused = paths.filter((path) => this.#otherOwnerOf(path) !== null);
    for (const path of refused) this.#refused.set(path, used.has(path));
    return refused.length;
  }

  /** `mounted` has the paths of the tree that running containers mount. */
  async #askEngines(): Promise<{ engine: string | null; mounted: Set<string> }> {
    const { engine, mounts } = await askEngines(this.#account);
    const root = realpathSync(this.#tree.root);
    const inTree = mounts.filter((mount) => `${mount}/`.startsWith(`${root}/`));
    const paths = inTree.map((mount) => bytesOfText(mount.slice(root.length + 1)));
    return { engine, mounted: new Set(paths) };
  }

  /**
   * Gives paths to the account, or to these `owners`. If the engine fails, the disk shows that.
   * @returns the former owners
   */
  async #change(
    engine: string | null,
    task: OwnerChange['task'],
    paths: readonly string[],
    owners = new Map<string, string>(),
  ): Promise<Map<string, string>> {
    if (engine === null || paths.length === 0) return new Map();

    const { parentFolder, root } = this.#tree;
    const pairs = paths.map(
      (path) => [owners.get(path) ?? '', join(basename(root), textOfBytes(path))] as const,
    );
    const change = { top: realpathSync(parentFolder), task, paths: pairs };
    const changed = await changeOwners(engine, change, this.#account);
    return new Map(changed.ok ? paths.map((path, at) => [path, changed.value[at] ?? '']) : []);
  }

  #statOf(path: string): Stats | null {
    return lstatOrNull(`${bytesOfText(this.#tree.root)}/${path}`);
  }

  /** Null if the path is missing or the account's. Some disks show one owner for all files. */
  #otherOwnerOf(path: string): number | null {
    const stat = this.#statOf(path);
    if (stat === null || !isOfOtherUser(stat)) return null;
    return stat.uid === statSync(this.#tree.parentFolder).uid ? null : stat.uid;
  }
}
