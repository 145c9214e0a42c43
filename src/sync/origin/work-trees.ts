// Remembers which folders are work trees of one git repository. The answer is stored, since rounds
// need it at once, also after a restart.
import { basename, dirname, join, relative, resolve } from 'node:path';
import { z } from 'zod';
import { type Logger, RecentMap, tryOrWarn } from '../../util/index.ts';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import { realPathOf, SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';

const WORK_TREES_MAX = 1024;

const fileSchema = z.array(z.tuple([z.string(), z.string()]));

interface WorkTreeAround {
  readonly repository: string;
  readonly otherTops: readonly string[];
  /** The folder's counterpart below another top. */
  readonly below: (top: string) => string;
}

export class WorkTrees {
  readonly #path: string;
  readonly #log: Logger;
  /** By the top of each work tree, the git folder that it shares with the others. */
  readonly #repositories = new RecentMap<string, string>(WORK_TREES_MAX);

  constructor(path: string, log: Logger) {
    this.#path = path;
    this.#log = log;
    const read = readJsonFile(path, fileSchema);
    if (read.ok) for (const pair of read.value ?? []) this.#repositories.set(...pair);
    else log.warn('what was known of work trees is lost', { path, error: read.error.what });
  }

  /**
   * What corresponds to a located folder: its path below the shared git folder, which stands for all
   * work trees, and in each of the others. Outside of git, it stands for itself.
   */
  counterpartsOf(folder: string): { readonly shared: string; readonly others: readonly string[] } {
    const around = this.#around(folder);
    if (around === null) return { shared: folder, others: [] };
    return { shared: around.below(around.repository), others: around.otherTops.map(around.below) };
  }

  /**
   * A located folder's counterparts in the other work trees that exist now. A missing work tree counts
   * for as long as git records it, since its disk may only be unplugged.
   */
  async presentOthersOf(folder: string): Promise<string[]> {
    const around = this.#around(folder);
    if (around === null) return [];

    const { repository, otherTops, below } = around;
    const reader = new SmallFileReader();
    const tops = new Set([
      ...(await topsAmong(otherTops, repository, reader)),
      ...(await recordedTopsOf(repository, reader)),
    ]);
    return [...tops].map(below).filter((other) => other !== folder);
  }

  /** The shared git folders of the work trees around a located folder, the innermost first. */
  repositoriesAround(folder: string): string[] {
    return withParents(folder).flatMap((top) => this.#repositories.get(top) ?? []);
  }

  #around(folder: string): WorkTreeAround | null {
    for (const top of withParents(folder)) {
      const repository = this.#repositories.get(top);
      if (repository === undefined) continue;

      const otherTops = [...this.#repositories]
        .filter(([other, its]) => its === repository && other !== top)
        .map(([other]) => other);
      return { repository, otherTops, below: (other) => join(other, relative(top, folder)) };
    }
    return null;
  }

  /** Looks on the disk for the work tree around a folder. A path may have another by now. */
  async locate(folder: string): Promise<void> {
    const reader = new SmallFileReader();
    for (const top of withParents(await realPathOf(folder))) {
      const repository = await repositoryAt(top, reader);
      if (repository === null) {
        if (this.#repositories.delete(top)) this.#write();
        continue;
      }

      const isKnown = this.#repositories.get(top) === repository;
      const recorded = isKnown ? [] : await recordedTopsOf(repository, reader);
      const others = await topsAmong(recorded, repository, reader);
      for (const one of [...others, top]) this.#repositories.set(one, repository);
      if (!isKnown) this.#write();
      return;
    }
  }

  #write(): void {
    tryOrWarn(this.#log, 'what is known of work trees cannot be written', {}, () =>
      writeJsonFile(this.#path, [...this.#repositories], { makesFolder: true }),
    );
  }
}

/** The shared git folder (gitrepository-layout(5)); null unless this is the top of a work tree. */
async function repositoryAt(top: string, reader: SmallFileReader): Promise<string | null> {
  const dotGit = join(top, '.git');
  if (!(await reader.exists(dotGit))) return null;

  const own = (await pathIn(dotGit, reader)) ?? dotGit;
  return (await pathIn(join(own, 'commondir'), reader)) ?? realPathOf(own);
}

async function recordedTopsOf(repository: string, reader: SmallFileReader): Promise<string[]> {
  const records = join(repository, 'worktrees');
  const names = await reader.names(records);
  const linked = await Promise.all(
    names.map((name) => pathIn(join(records, name, 'gitdir'), reader)),
  );
  return [repository, ...linked].flatMap((path) =>
    path !== null && basename(path) === '.git' ? dirname(path) : [],
  );
}

/** git keeps the record of a deleted work tree, in whose place another project may lie by now. */
async function topsAmong(
  tops: readonly string[],
  repository: string,
  reader: SmallFileReader,
): Promise<string[]> {
  const found = await Promise.all(tops.map((top) => repositoryAt(top, reader)));
  return tops.filter((_, at) => found[at] === repository);
}

/** The real path that one of git's files names; null if there is no such file. */
async function pathIn(file: string, reader: SmallFileReader): Promise<string | null> {
  const named = (await reader.text(file))?.replace(/^gitdir: /, '').trimEnd();
  return named === undefined ? null : realPathOf(resolve(dirname(file), named));
}
