// Says who made each file in those dependency folders of a tree that do not travel. No round lists
// these files, so only this record tells what an install can make again from what a command wrote.
import { lstatSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { TICK_MS } from '../../platform/files/disk-clock.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { isWithin } from '../../protocol/sync/tree-path.ts';
import { bytesOfText, parseJson } from '../../util/index.ts';
import { type Found, type FoundPath, walkAfresh } from '../check/fresh-walk.ts';
import { NOTE as INSTALL_STEPS_NOTE, parseNote } from '../executor/prepare-stamps.ts';
import { nativePath } from '../files/byte-files.ts';
import { StoredMap } from '../files/stored-map.ts';
import { rootAmong } from '../rules/round/left-there.ts';
import { foldersAboveAll, pathsWhere } from '../rules/round/path-states.ts';
import { isCacheOfDependencies } from '../rules/tool-caches.ts';
import { installedByManagers } from './package-records.ts';
import type { Tree } from './tree.ts';

const FOLDERS_NOTE = 'dependencies';
/**
 * Folders with more paths are walked after a command only if a name in them has come or gone, or a
 * file of an earlier command has changed. Whatever is about to remove them still checks every file.
 */
export const ALWAYS_WALKED_PATHS_MAX = 5000;

const folderNoteSchema = z.discriminatedUnion('maker', [
  z.object({
    maker: z.literal('installer'),
    /** The digests of lockfiles and the like, by path. Null if the install has failed. */
    inputs: z
      .array(z.tuple([z.string(), z.string().nullable()]).readonly())
      .readonly()
      .nullable(),
  }),
  /**
   * An install whose files are not listed. It has made those up to this time, which is null
   * once a review has listed them.
   */
  z.object({ maker: z.literal('earlier installer'), untilMs: z.number().nullable() }),
  z.object({ maker: z.literal('command') }),
]);
export type FolderNote = z.infer<typeof folderNoteSchema>;
const foldersSchema = z.array(z.tuple([z.string(), folderNoteSchema]));

interface PathNote {
  /** Null makes the next review judge the file again. */
  readonly stamp: string | null;
  /** An install is a package manager's run, by the installer or by a command. */
  readonly kind: 'installed' | 'written by a command' | 'folder';
}

/** The change time is no part of it: pnpm and uv move that whenever they link a file elsewhere. */
const stampOf = ({ size, mtimeMs }: Stats): string => `${size} ${mtimeMs}`;

/** The files that are synced as part of the project, such as those that git tracks. */
export interface ListedFiles {
  has(path: string): boolean;
  /** Whether such a file is another name of this one, as pnpm makes of a `file:` package. */
  hasNameOf(stat: Stats): boolean;
}

const NONE_LISTED: ListedFiles = { has: () => false, hasNameOf: () => false };

export class DependencyRecord {
  readonly #tree: Tree;
  readonly #listed: ListedFiles;
  #loadedPaths: StoredMap<PathNote> | null = null;
  #loadedFolders: Map<string, FolderNote> | null = null;

  constructor(tree: Tree, listed = NONE_LISTED) {
    this.#tree = tree;
    this.#listed = listed;
  }

  get folders(): ReadonlyMap<string, FolderNote> {
    return this.#folders;
  }

  get installedFiles(): string[] {
    return pathsWhere(this.#paths.all, ({ kind }) => kind === 'installed');
  }

  /** Whether this is a cache in a recorded folder, or a file that is as an install has left it. */
  isRemakeable(found: Found): boolean {
    const folder = rootAmong(found.path, this.#folders);
    if (folder === undefined || found.kind === 'unreadable') return false;
    if (isCacheOfDependencies(found.path, folder)) return true;
    if (found.kind === 'folder') return false;

    const note = this.#paths.get(found.path);
    if (note !== undefined) return note.kind === 'installed' && note.stamp === stampOf(found.stat);
    const folderNote = this.#folders.get(folder);
    const untilMs = folderNote?.maker === 'earlier installer' ? folderNote.untilMs : null;
    return untilMs !== null && found.stat.mtimeMs <= untilMs;
  }

  /**
   * Notes what commands have done in these folders, as far as that is cheap to see.
   * @returns the files in them that were written since then, and not by an install
   */
  async reviewAfterCommands(folders: readonly string[], sinceMs: number): Promise<FoundPath[]> {
    const isRecent = ({ ctimeMs }: Stats): boolean => ctimeMs >= sinceMs - TICK_MS;
    if (this.#seemUnchanged(folders, isRecent)) return [];

    // A command that still runs may be amid an install, which has yet to claim its files.
    const written = await this.#review(folders, { isFinal: this.#tree.running.length === 0 });
    return written.filter(({ stat }) => isRecent(stat));
  }

  /** @returns the files in these folders that no install has made */
  reviewBeforeInstall(folders: readonly string[]): Promise<FoundPath[]> {
    return this.#review(folders, { isFinal: true });
  }

  /** Notes that the installer has made all in these folders that is new since the last review. */
  async noteInstall(folders: readonly string[], note: FolderNote): Promise<void> {
    const found = await this.#walk(folders);
    for (const one of found) if (!this.#isAsNoted(one)) this.#note(one, 'installed');
    this.#save(folders, found, () => note);
  }

  /** Call this once these folders are no install any more. The installer will then run again. */
  forget(folders: readonly string[]): void {
    this.#save(folders, [], () => null);

    const steps = parseNote(this.#tree.readNote(INSTALL_STEPS_NOTE));
    if (steps === null || steps.entries.length === 0) return;
    const entries = steps.entries.filter(({ made }) => !made.some((one) => folders.includes(one)));
    this.#tree.writeNote(INSTALL_STEPS_NOTE, JSON.stringify({ ...steps, entries }));
  }

  async #review(folders: readonly string[], { isFinal }: { isFinal: boolean }) {
    const found = await this.#walk(folders);
    const changed = found.filter((one) => !this.#isAsNoted(one));
    const installedByCommands = await installedByManagers(this.#tree.root, found, changed);
    const isWorkOfInstall = (one: FoundPath): boolean =>
      this.isRemakeable(one) ||
      installedByCommands.has(one.path) ||
      (one.kind === 'file' && this.#listed.hasNameOf(one.stat));

    for (const one of changed) {
      if (isWorkOfInstall(one)) this.#note(one, 'installed');
      else if (isFinal || one.kind === 'folder') this.#note(one, 'written by a command');
      else this.#paths.set(one.path, { kind: 'written by a command', stamp: null });
    }
    this.#save(folders, found, (folder) => afterReview(this.#folders.get(folder)));

    return found.filter(
      ({ kind, path }) => kind !== 'folder' && this.#paths.get(path)?.kind !== 'installed',
    );
  }

  /** A recent file is a change even if it is noted, since that review may have been another job's. */
  #seemUnchanged(folders: readonly string[], isRecent: (stat: Stats) => boolean): boolean {
    if (!folders.every((folder) => this.#folders.has(folder))) return false;
    const asked = new Set(folders);
    const noted = [...this.#paths.all].filter(([path]) => isWithin(path, asked));
    if (noted.length <= ALWAYS_WALKED_PATHS_MAX) return false;

    const root = bytesOfText(this.#tree.root);
    return noted.every(([path, { kind, stamp }]) => {
      if (kind === 'installed') return true;
      const stat = ifThere(() => lstatSync(nativePath(`${root}/${path}`)), NO_ACCESS);
      return stat !== null && stampOf(stat) === stamp && (kind === 'folder' || !isRecent(stat));
    });
  }

  async #walk(folders: readonly string[]): Promise<FoundPath[]> {
    const found: FoundPath[] = [];
    await walkBelow(this.#tree.root, folders, (one, folder) => {
      if (one.kind === 'unreadable' || one.kind === 'special') return 'skip';
      if (isCacheOfDependencies(one.path, folder)) return 'skip';
      if (one.kind === 'folder' || !this.#listed.has(one.path)) found.push(one);
      return 'go on';
    });
    return found;
  }

  #isAsNoted({ path, stat }: FoundPath): boolean {
    return this.#paths.get(path)?.stamp === stampOf(stat);
  }

  #note(found: FoundPath, kindOfFile: PathNote['kind']): void {
    const kind = found.kind === 'folder' ? 'folder' : kindOfFile;
    this.#paths.set(found.path, { kind, stamp: stampOf(found.stat) });
  }

  /** Drops what the walk of these folders has not found, and writes the record. */
  #save(
    folders: readonly string[],
    found: readonly FoundPath[],
    noteOf: (folder: string) => FolderNote | null,
  ): void {
    const walked = new Set(folders);
    const present = new Set(found.map(({ path }) => path));
    const isAnyFolderLeft = found.length > 0;
    // A file that `--out` names is listed for one round only.
    const isListedForNow = (path: string): boolean => isAnyFolderLeft && this.#listed.has(path);
    const isGone = (path: string): boolean => !present.has(path) && !isListedForNow(path);
    for (const path of pathsWhere(this.#paths.all, (_, one) => isWithin(one, walked)))
      if (isGone(path)) this.#paths.delete(path);
    this.#paths.flush();

    for (const folder of folders) {
      const note = present.has(folder) ? noteOf(folder) : null;
      if (note === null) this.#folders.delete(folder);
      else this.#folders.set(folder, note);
    }
    this.#tree.writeNote(FOLDERS_NOTE, JSON.stringify([...this.#folders]));
  }

  get #paths(): StoredMap<PathNote> {
    return (this.#loadedPaths ??= new StoredMap(join(this.#tree.meta, 'dependencies')));
  }

  get #folders(): Map<string, FolderNote> {
    return (this.#loadedFolders ??= readFolders(this.#tree));
  }
}

/** From now on a file's age proves nothing: `mv` and `tar` bring old ones. */
function afterReview(note: FolderNote = { maker: 'command' }): FolderNote {
  return note.maker === 'earlier installer' ? { ...note, untilMs: null } : note;
}

/** A damaged note names no folder, so that nothing counts as installed. */
function readFolders(tree: Tree): Map<string, FolderNote> {
  const text = tree.readNote(FOLDERS_NOTE);
  if (text !== null) return new Map(foldersSchema.safeParse(parseJson(text)).data);

  const madeEarlier =
    parseNote(tree.readNote(INSTALL_STEPS_NOTE))?.entries.flatMap(({ made }) => made) ?? [];
  const untilMs = tree.noteWrittenMs(INSTALL_STEPS_NOTE);
  return new Map(madeEarlier.map((folder) => [folder, { maker: 'earlier installer', untilMs }]));
}

/** Walks afresh what lies at and below these paths of a tree. */
export function walkBelow(
  root: string,
  folders: readonly string[],
  visit: (found: Found, folder: string) => 'go on' | 'skip' | Promise<'go on' | 'skip'>,
): Promise<void> {
  const wanted = new Set(folders);
  const onTheWay = foldersAboveAll(folders);
  return walkAfresh(root, 'tree', (found) => {
    const folder = rootAmong(found.path, wanted);
    if (folder !== undefined) return visit(found, folder);
    return onTheWay.has(found.path) ? 'go on' : 'skip';
  });
}
