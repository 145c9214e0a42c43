import { existsSync, mkdirSync, readFileSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { ifThere } from '../../../platform/files/if-there.ts';
import { decodeManifest, type Manifest, type ManifestEntry } from '../../packs/manifest-codec.ts';
import { type ManifestHash, manifestHashSchema } from '../../../protocol/sync/manifest.ts';
import { hashOf } from '../../../sync/files/file-content.ts';
import { StoredMap } from '../../../sync/files/stored-map.ts';
import {
  PRIVATE_FOLDER_MODE,
  readRecord,
  replaceRecord,
  type Tree,
} from '../../../sync/trees/tree.ts';

/**
 * A file's metadata. If all four values are unchanged, nobody has written to the file since they
 * were read.
 */
export type Stamp = readonly [size: number, mtimeMs: number, ctimeMs: number, inode: number];
export const stampOf = ({ size, mtimeMs, ctimeMs, ino }: Stats): Stamp => [
  size,
  mtimeMs,
  ctimeMs,
  ino,
];
export const sizeIn = (stamp: Stamp | undefined): number | undefined => stamp?.[0];
export const mtimeMsIn = (stamp: Stamp | undefined): number | undefined => stamp?.[1];
export const fitsStamp = (stamp: Stamp | undefined, stat: Stats): boolean =>
  stamp !== undefined && stampOf(stat).every((value, at) => value === stamp[at]);

/** The values of `Row.content` for a deleted path and for a folder. */
export const DELETED = '';
export const FOLDER = 'folder';

/** The hash of a file. For links and folders, a text that is no hash. */
export function contentOf(entry: ManifestEntry): string {
  if (entry.kind === 'file') return entry.hash;
  return entry.kind === 'link' ? `link ${entry.target}` : FOLDER;
}

/** What the origin has at a path, or will have once it has fetched a pack. */
export interface Row {
  readonly content: string;
  readonly mode?: number | undefined;
  /** The metadata of the file in the tree at the time when it had this content. */
  readonly stamp?: Stamp | undefined;
  /** The attempt whose change pack has this version; absent if the origin sent this version. */
  readonly by?: string | undefined;
  /** What the path held before packs changed it, the latest first. */
  readonly earlier?: readonly string[] | undefined;
}

export interface Facts {
  /** The manifest that was last placed completely. */
  readonly manifest: ManifestHash | null;
  /** If jobs may have made changes that no pack has yet, only the origin's changes are placed. */
  readonly mayHaveUncollectedChanges: boolean;
  /**
   * The attempt for which the idle tree was filled: if that never starts, the tree is idle again.
   * It is cleared once the tree is filled for another attempt.
   */
  readonly filledOnlyFor?: string | undefined;
  /**
   * When the tree was last filled while idle. All jobs that have shared the tree since then began
   * after that time.
   */
  readonly sinceMs: number;
  /** The newest mtime among the products that were not sent to the origin. */
  readonly newestUnsentProductMs: number;
  /** Attempts that ended by themselves, and whose packs the origin may still lack. */
  readonly awaitedPacks: string[];
}

const storedFactsSchema = z.object({
  manifest: manifestHashSchema.nullable(),
  isBusy: z.boolean(),
  soleUser: z.string().optional(),
  sinceMs: z.number(),
  leftMs: z.number(),
  awaited: z.array(z.string()),
});

export const ledgerFolderOf = ({ meta }: Tree): string => join(meta, 'old-origin');
const factsFileOf = (tree: Tree): string => join(ledgerFolderOf(tree), 'facts.json');

export function readFacts(tree: Tree): Facts | null {
  const stored = readRecord(factsFileOf(tree), storedFactsSchema);
  if (stored === null) return null;

  return {
    manifest: stored.manifest,
    mayHaveUncollectedChanges: stored.isBusy,
    filledOnlyFor: stored.soleUser,
    sinceMs: stored.sinceMs,
    newestUnsentProductMs: stored.leftMs,
    awaitedPacks: stored.awaited,
  };
}

export function writeFacts(tree: Tree, facts: Facts): void {
  const stored: z.infer<typeof storedFactsSchema> = {
    manifest: facts.manifest,
    isBusy: facts.mayHaveUncollectedChanges,
    soleUser: facts.filledOnlyFor,
    sinceMs: facts.sinceMs,
    leftMs: facts.newestUnsentProductMs,
    awaited: facts.awaitedPacks,
  };

  mkdirSync(ledgerFolderOf(tree), { recursive: true, mode: PRIVATE_FOLDER_MODE });
  replaceRecord(factsFileOf(tree), JSON.stringify(stored));
}

export interface HashedManifest extends Manifest {
  readonly hash: ManifestHash;
  readonly bytes: Uint8Array;
}

/** Null if the file is missing, or is not the manifest with that hash. */
export function readManifest(file: string, hash: ManifestHash | null): HashedManifest | null {
  const bytes = hash === null ? null : ifThere(() => readFileSync(file));
  if (hash === null || bytes === null || String(hashOf(bytes)) !== hash) return null;
  const manifest = decodeManifest(bytes);
  return manifest.ok ? { ...manifest.value, hash, bytes } : null;
}

/**
 * Records which version of each path an old origin has. Such an origin keeps no agreed state, so
 * its executor must.
 */
export class Ledger {
  readonly tree: Tree;
  readonly rows: StoredMap<Row>;
  facts: Facts;
  readonly #packFolder: string;
  readonly #pendingByAttempt = new Map<string, boolean>();

  /**
   * A ledger is valid only within one task of the tree's queue.
   * @param packFolder has the origin's packs
   */
  constructor(tree: Tree, packFolder: string) {
    this.tree = tree;
    this.#packFolder = packFolder;
    this.rows = new StoredMap(join(ledgerFolderOf(tree), 'rows'));
    const mayHaveUncollectedChanges = tree.isUnsettled || tree.running.length > 0;
    this.facts = readFacts(tree) ?? {
      manifest: null,
      mayHaveUncollectedChanges,
      sinceMs: 0,
      newestUnsentProductMs: 0,
      awaitedPacks: [],
    };
  }

  /**
   * Whether this attempt's change pack is still here. A pack is deleted once the origin has fetched
   * it.
   */
  isPending(attempt: string | undefined): boolean {
    if (attempt === undefined) return false;
    const isPending =
      this.#pendingByAttempt.get(attempt) ?? existsSync(packFileOf(this.#packFolder, attempt));
    this.#pendingByAttempt.set(attempt, isPending);
    return isPending;
  }

  placedManifest(): HashedManifest | null {
    return readManifest(this.#manifestFile, this.facts.manifest);
  }

  notePlaced({ hash, bytes }: HashedManifest): void {
    mkdirSync(ledgerFolderOf(this.tree), { recursive: true, mode: PRIVATE_FOLDER_MODE });
    if (hash !== this.facts.manifest || !existsSync(this.#manifestFile))
      replaceRecord(this.#manifestFile, bytes);
    this.facts = { ...this.facts, manifest: hash };
  }

  save(change: Partial<Facts> = {}): void {
    this.facts = { ...this.facts, ...change };
    this.rows.flush();
    writeFacts(this.tree, this.facts);
  }

  get #manifestFile(): string {
    return join(ledgerFolderOf(this.tree), 'manifest');
  }
}

export const packFileOf = (packFolder: string, attempt: string): string =>
  join(packFolder, `${attempt}.pack`);
