import type { Stats } from 'node:fs';
import { excludesBeside, MADE_FOLDER_MARKS } from '../../../core/workspace/dependency-recipes.ts';
import { textOfBytes } from '../../../base/byte-text.ts';
import { escapeControls } from '../../../base/escape.ts';
import { TREE_PATH_BYTES_MAX, type TreePath } from '../../../wire/manifest.ts';
import { listFolder, lookAt, type FolderEntry, readIgnoreFile } from '../files/byte-files.ts';
import { gitPlacesOf } from '../git/places.ts';
import { literalPattern } from '../patterns/ignore-matcher.ts';
import type { KnownFolder, KnownNames } from './known-names.ts';
import { shownPath, below } from '../../../wire/tree-path.ts';
import type { SelectionDraft } from './selection-draft.ts';
import { IGNORE_FILE, type ShipFilter } from './ship-filter.ts';
import { tellingDevice } from '../look/telling-folders.ts';
import { Turn } from '../files/turn.ts';

/** The walk goes on to this multiple of the limit, so that the refusal can name the largest folders. */
const BEYOND_CAP = 4;

/** Offers the files of `folders` to the draft, until there are far too many. @returns repositories found on the way */
export async function walkPlain(
  { root, folders }: { readonly root: string; readonly folders: readonly string[] },
  draft: SelectionDraft,
  filter: ShipFilter,
  filesMax: number,
  known: KnownNames,
): Promise<string[]> {
  const walk = new PlainWalk(root, draft, filter, known);
  for (const folder of folders) walk.enqueue(folder);
  const turn = new Turn();
  for (let folder = walk.waiting.pop(); folder !== undefined; folder = walk.waiting.pop()) {
    if (turn.isOver()) await turn.pass();
    if (draft.count > filesMax * BEYOND_CAP) break;
    walk.visit(folder);
  }
  known.forgetIfStale(draft.count);
  return walk.nested;
}

class PlainWalk {
  readonly nested: string[] = [];
  readonly waiting: string[] = [];
  readonly #root: string;
  readonly #draft: SelectionDraft;
  readonly #filter: ShipFilter;
  readonly #known: KnownNames;
  readonly #device: number | null;
  readonly #untouched = new Map<string, KnownFolder>();

  constructor(root: string, draft: SelectionDraft, filter: ShipFilter, known: KnownNames) {
    this.#root = root;
    this.#known = known;
    this.#draft = draft;
    this.#filter = filter;
    this.#device = tellingDevice(root);
  }

  enqueue(folder: string): void {
    this.#recallIfUntouched(folder);
    this.waiting.push(folder);
  }

  visit(folder: string): void {
    const untouched = this.#untouched.get(folder);
    this.#untouched.delete(folder);
    if (untouched === undefined || !this.#known.isUsable) return this.#readFolder(folder);
    for (const path of untouched.files) this.#draft.addWithoutCheck(path as TreePath);
    for (const path of untouched.folders) this.#offerFolder(path);
  }

  #readFolder(folder: string): void {
    const readMs = Date.now();
    const stat = this.#device === null ? null : lookAt(this.#absolute(folder));
    const entries = listFolder(this.#absolute(folder));
    if (entries === null) {
      this.#draft.addNotice(`${escapeControls(textOfBytes(folder))} can't be read: what it holds is left out`);
      return;
    }
    const hasRules = this.#learnRules(folder, entries);
    if (folder !== '' && this.#offerIfMadeByTool(folder, entries)) return;
    const files: string[] = [];
    const folders: string[] = [];
    for (const { name, kind } of entries) {
      const path = below(folder, name);
      if (kind === 'other' || name === '.git') continue;
      if (kind === 'folder') {
        if (this.#offerFolder(path)) folders.push(path);
      } else if (this.#offerFile(path)) files.push(path);
    }
    if (folder !== '' && files.length === 0 && !this.#hasFolders(folder, entries)) this.#draft.addEmptyFolder(folder);
    const isPlain = !hasRules && entries.length > 0 && files.length + folders.length === entries.length;
    // This order makes the list of all files nearly sorted: folders are taken from the end.
    files.sort();
    folders.sort().reverse();
    if (isPlain && stat !== null) this.#rememberFolder(folder, { files, folders }, stat, readMs);
  }

  #hasFolders(folder: string, entries: readonly FolderEntry[]): boolean {
    return entries.some(({ name, kind }) => kind === 'folder' && !this.#filter.leavesOut(below(folder, name), true));
  }

  #rememberFolder(folder: string, found: KnownFolder, stat: Stats, readMs: number): void {
    if (stat.isDirectory() && stat.dev === this.#device) this.#known.keepFolder(folder, found, stat, readMs);
  }

  /** @returns true if the file is sent whatever it contains */
  #offerFile(path: string): boolean {
    if (this.#known.has(path)) {
      this.#draft.addWithoutCheck(path as TreePath);
      return true;
    }
    if (this.#filter.leavesOut(path, false)) {
      this.#draft.addIgnoredFile(path, false);
      return false;
    }
    if (this.#draft.addUntracked(path) !== 'plain') return false;
    this.#known.add(path);
    return true;
  }

  /** True if no name was added or removed in the folder since the last scan: `visit` then uses what is remembered. */
  #recallIfUntouched(folder: string): boolean {
    const stat = this.#device === null ? null : lookAt(this.#absolute(folder));
    if (stat?.isDirectory() !== true || stat.dev !== this.#device) return false;
    const known = this.#known.unchangedFolder(folder, stat);
    if (known === null) return false;
    this.#untouched.set(folder, known);
    return true;
  }

  #absolute(path: string): string {
    return path === '' ? this.#root : `${this.#root}/${path}`;
  }

  /** @returns true if the folder has ignore rules, or files that imply some */
  #learnRules(folder: string, entries: readonly FolderEntry[]): boolean {
    let rules = '';
    let hasRules = false;
    for (const { name } of entries) {
      const isOwn = name === IGNORE_FILE;
      const text = isOwn ? readIgnoreFile(this.#absolute(below(folder, name))) : excludesBeside(name);
      hasRules ||= text !== undefined || MADE_FOLDER_MARKS.includes(name);
      if (text === undefined) continue;
      if (isOwn) this.#filter.learnFile(folder, text);
      else this.#filter.learn(folder, text);
      rules += `${text}\n`;
    }
    this.#known.compareRules(folder, rules);
    return hasRules;
  }

  /** Offers a folder that a tool made, such as a virtual environment, as an ignored one. False for others. */
  #offerIfMadeByTool(folder: string, entries: readonly FolderEntry[]): boolean {
    if (!entries.some(({ name }) => MADE_FOLDER_MARKS.includes(name)) || this.#filter.includes(folder, true))
      return false;
    this.#filter.learn('', `${literalPattern(folder)}/`);
    this.#draft.addIgnoredFolder(folder);
    return true;
  }

  /** Enqueues a folder unless it is left out or a repository of its own. @returns true if it did */
  #offerFolder(path: string): boolean {
    if (this.#filter.leavesOut(path, true)) {
      this.#draft.addIgnoredFolder(path);
      return false;
    }
    if (!this.#recallIfUntouched(path) && gitPlacesOf(this.#absolute(path)) !== null) {
      this.nested.push(path);
      return false;
    }
    if (path.length > TREE_PATH_BYTES_MAX) {
      this.#draft.addNotice(`left out: ${shownPath(path)} has a path of more than ${TREE_PATH_BYTES_MAX} bytes`);
      return false;
    }
    this.waiting.push(path);
    return true;
  }
}
