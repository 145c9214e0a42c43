// Finds the names that share a file. pnpm and uv link nearly every file of a package to a store
// outside of the project, and so equal files of two packages to each other. That only saves room:
// such a name counts as a plain file, unless it shares its file with a source.
import { isProductEntry } from '../../protocol/sync/file-entry.ts';
import { append } from '../../util/index.ts';
import type { ScannedPath } from './scan-types.ts';

/**
 * Where the other names of a file lie. `store` stands for a file of dependencies that has a name
 * which the scan does not list.
 */
export type OtherNames = 'all listed' | 'store' | 'unknown';

interface LinkedName {
  readonly ino: number;
  /** Unlike `ino`, this is the same only for the names of one file. */
  readonly inode: string;
  readonly nlink: number;
  readonly liesInDependencies: boolean;
}

interface Name extends LinkedName {
  /** Null until the scan that has checked the name ends. */
  others: OtherNames | null;
  /** The name only saves room. */
  isPlain: boolean;
}

type NameAt = readonly [scanned: ScannedPath, name: Name];

export class HardLinks {
  readonly #names = new Map<ScannedPath, Name>();
  /** The inode numbers of the files of which this scan has seen a name change, come or go. */
  readonly #changedFiles = new Set<number>();

  add(scanned: ScannedPath, { ino, inode, nlink, liesInDependencies }: LinkedName): void {
    const name = { ino, inode, nlink, liesInDependencies, others: null, isPlain: false };
    this.#names.set(scanned, name);
    this.#changedFiles.add(ino);
  }

  remove(scanned: ScannedPath): void {
    const name = this.#names.get(scanned);
    if (name === undefined) return;
    this.#names.delete(scanned);
    this.#changedFiles.add(name.ino);
  }

  /** Whether the path has other names that do more than save room. */
  has(scanned: ScannedPath): boolean {
    return this.#names.get(scanned)?.isPlain === false;
  }

  otherNamesOf(scanned: ScannedPath, ino: number): OtherNames {
    const name = this.#names.get(scanned);
    return name?.ino === ino ? (name.others ?? 'unknown') : 'unknown';
  }

  pathsInDependencies(): string[] {
    return [...this.#names].flatMap(([{ path }, name]) => (name.liesInDependencies ? path : []));
  }

  /**
   * The names of changed files that this scan has not found changed yet. The file watcher reports
   * only the name that was used, and none that a file had before it got another one.
   */
  outdatedAmong(all: ReadonlyMap<string, ScannedPath>): string[] {
    if (this.#changedFiles.size === 0) return [];

    const outdated: string[] = [];
    all.forEach((scanned, path) => {
      if (!this.#changedFiles.has(scanned.ino) || scanned.entry?.kind !== 'file') return;
      const wasJustChecked = this.#names.get(scanned)?.others === null;
      if (!wasJustChecked) outdated.push(path);
    });
    return outdated;
  }

  /**
   * Ends a scan, and gives `setTwin` each name of the files that have changed. A name's twin is the
   * first name of the same file; that one has none.
   */
  finish(setTwin: (scanned: ScannedPath, twin: string | undefined) => void): void {
    if (this.#changedFiles.size === 0) return;

    const namesByInode = new Map<string, NameAt[]>();
    this.#names.forEach((name, scanned) => {
      if (this.#changedFiles.has(name.ino)) append(namesByInode, name.inode, [scanned, name]);
    });
    this.#changedFiles.clear();

    for (const names of namesByInode.values()) {
      classify(names);
      const first = firstPathOf(names);
      for (const [scanned, { isPlain }] of names)
        setTwin(scanned, isPlain || scanned.path === first ? undefined : first);
    }
  }
}

function classify(names: readonly NameAt[]): void {
  const areAllListed = names.every(([, { nlink }]) => nlink <= names.length);
  const isInStore = !areAllListed && names.some(([, name]) => name.liesInDependencies);
  const hasSource = names.some(([{ entry }]) => !isProductEntry(entry));

  for (const [, name] of names) {
    if (areAllListed) name.others = 'all listed';
    else name.others = isInStore ? 'store' : 'unknown';
    name.isPlain = isInStore && !hasSource && name.liesInDependencies;
  }
}

/** Names in dependencies come last, so that the entries of others don't depend on an install. */
function firstPathOf(names: readonly NameAt[]): string | undefined {
  const outside = names.filter(([, name]) => !name.liesInDependencies);
  return (outside.length > 0 ? outside : names).map(([{ path }]) => path).sort()[0];
}
