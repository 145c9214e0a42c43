// All that happens to the dependency folders of a tree while they do not travel: the installer
// makes them, commands write into them, and they go when the origin's own are to be sent.
import type { Stats } from 'node:fs';
import type { InstallState } from '../../protocol/sync/check.ts';
import type { Entries } from '../../protocol/sync/file-entry.ts';
import type { TreeAnswer } from '../../protocol/sync/tree-calls.ts';
import { filePathProblem, isWithin } from '../../protocol/sync/tree-path.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import { append, bytesOfText } from '../../util/index.ts';
import type { Endpoint } from '../endpoint/folder-endpoint.ts';
import { clearOn, removeIfEmpty } from '../endpoint/only-copy.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import type { TreeOwner } from '../files/tree-folders.ts';
import { summedUp } from '../rules/round/left-there.ts';
import { foldersAbove, foldersAboveAll } from '../rules/round/path-states.ts';
import { isCacheOfDependencies } from '../rules/tool-caches.ts';
import { memoizeLast } from '../scan/memoize-last.ts';
import type { CopiesBeside, FinishedInstall } from '../thread/executor-interface.ts';
import type { AgreedRecord } from './agreed-record.ts';
import { DependencyRecord, type FolderNote, walkBelow } from './dependency-record.ts';
import { digestsOf } from './digests.ts';
import { evidenceOfFiles } from './evidence.ts';
import { copyBesideTree, dropNeedlessCopies } from './replaced-dependencies.ts';
import type { Tree } from './tree.ts';

interface TreeDependenciesOptions {
  readonly tree: Tree;
  readonly owner: TreeOwner;
  readonly endpoint: Endpoint;
  readonly agreed: AgreedRecord;
  readonly scanned: () => Entries;
  /** Whether the origin lists this file for the tree, which includes files placed since the scan. */
  readonly isInOriginsList: (path: string) => boolean;
}

export class TreeDependencies {
  readonly #options: TreeDependenciesOptions;
  readonly #record: DependencyRecord;
  /** Some package managers link every file to their store, so each would search the whole scan. */
  readonly #filesBySize = memoizeLast(filesBySize);

  constructor(options: TreeDependenciesOptions) {
    this.#options = options;
    this.#record = new DependencyRecord(options.tree, {
      has: (path) => options.scanned().has(path) || options.isInOriginsList(path),
      hasNameOf: (stat) => stat.nlink > 1 && this.#isScannedFile(stat),
    });
  }

  #isScannedFile({ size, ino }: Stats): boolean {
    const { tree, scanned } = this.#options;
    const root = bytesOfText(tree.root);
    const ofSameSize = this.#filesBySize(scanned()).get(size) ?? [];
    return ofSameSize.some((path) => lstatOrNull(`${root}/${path}`)?.ino === ino);
  }

  get recorded(): string[] {
    return [...this.#record.folders.keys()];
  }

  async states(): Promise<TreeAnswer<'installStates'>> {
    const states: [string, InstallState][] = [];
    for (const [folder, note] of this.#record.folders)
      states.push([folder, await this.#stateOf(note)]);
    return states;
  }

  async #stateOf(note: FolderNote): Promise<InstallState> {
    if (note.maker === 'command') return 'made by a command';
    // Only the installer can read the stamp of such a folder.
    if (note.maker === 'earlier installer') return 'up to date';
    if (note.inputs === null) return 'outdated';

    const paths = note.inputs.map(([path]) => path);
    const digestsNow = await digestsOf(this.#options.tree.root, paths);
    return note.inputs.every(([, digest], at) => digest === digestsNow[at])
      ? 'up to date'
      : 'outdated';
  }

  /**
   * Lists what commands have written since then, installs aside, summed up by folders. The list
   * names no folder with installed files: `--out` of it would replace the user's own install.
   */
  async listWritten(
    folders: readonly string[],
    sinceMs: number,
  ): Promise<TreeAnswer<'writtenInDependencies'>> {
    const written = await this.#record.reviewAfterCommands(folders, sinceMs);
    if (written.length === 0) return [];

    const asked = new Set(folders);
    const withInstalled = foldersAboveAll(this.#record.installedFiles);
    const mayBeNamed = (folder: string): boolean =>
      isWithin(folder, asked) && !withInstalled.has(folder);

    const sized = written.map(({ path: file, stat }) => {
      const path = foldersAbove(file).findLast(mayBeNamed) ?? file;
      return { path, files: 1, bytes: stat.size };
    });
    return summedUp(sized).filter(({ path }) => filePathProblem(path) === null);
  }

  /** Copies what commands have written into these folders, since the install may remove it. */
  async beforeInstall(folders: readonly string[]): Promise<CopiesBeside | null> {
    const { tree, owner } = this.#options;
    const written = await this.#record.reviewBeforeInstall(folders);
    // A private tree is used again only if nobody wants what it holds.
    if (written.length === 0 || tree.name !== SHARED_TREE) return null;
    return copyBesideTree(tree, owner, written);
  }

  /** @returns the copies of files that the install has replaced or removed; null if there is none */
  async afterInstall({ folders, inputs, copies }: FinishedInstall): Promise<CopiesBeside | null> {
    const { tree, owner } = this.#options;
    await this.#record.noteInstall(folders, { maker: 'installer', inputs });

    const kept = copies === null ? null : await dropNeedlessCopies(tree, owner, copies);
    return kept?.paths.length === 0 ? null : kept;
  }

  /**
   * Removes from these folders what an install has made, what the origin has had, and caches. Any
   * other file stays, and is from then on a file like all others.
   * @returns for each folder whether it is gone
   */
  async remove(folders: readonly string[]): Promise<boolean[]> {
    const { tree, endpoint, agreed } = this.#options;
    const evidence = evidenceOfFiles(agreed, this.#record);
    const going: string[] = [];
    const entered: string[] = [];
    const withFilesLeft = new Set<string>();

    await walkBelow(tree.root, folders, async (found, folder) => {
      // A stored agreed record may call all dependencies remakeable, whoever wrote into them.
      const judge = this.#record.folders.has(folder) ? this.#record : evidence;
      const isRemakeable = isCacheOfDependencies(found.path, folder) || judge.isRemakeable(found);
      if (found.kind === 'folder' && !isRemakeable) {
        entered.push(found.path);
        return 'go on';
      }
      const hasContent = found.kind === 'file' || found.kind === 'link';
      if (isRemakeable || (hasContent && (await evidence.isCopy(found)))) going.push(found.path);
      else withFilesLeft.add(folder);
      return 'skip';
    });

    await clearOn(endpoint, going, () => 'remakeable');
    await removeIfEmpty(endpoint, entered);
    this.#record.forget(folders);
    return folders.map((folder) => !withFilesLeft.has(folder));
  }
}

function filesBySize(entries: Entries): Map<number, string[]> {
  const paths = new Map<number, string[]>();
  for (const [path, entry] of entries) if (entry.kind === 'file') append(paths, entry.size, path);
  return paths;
}
