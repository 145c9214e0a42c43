// Stores in MESHWORK_HOME what split runs have learned for later ones. A damaged file counts as
// missing.
import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import type { Home } from '../client/types.ts';
import { UNREADABLE, whenThere } from '../platform/files/if-there.ts';
import { writeJsonFile } from '../platform/files/json-file.ts';
import { parseJson } from '../util/index.ts';

/** A monorepo has a record for each of its packages. */
const RECORDS_MAX = 1000;

export const costsSchema = z.array(z.tuple([z.string(), z.number().nonnegative()])).default([]);

const commandSchema = z.object({
  /** How long its calls take on one node, if it has been split. A file may have `costs_ms` instead. */
  alone_ms: z.number().optional(),
  costs_ms: costsSchema,
  /** The user has been told of `--split` for this command, or has used it. */
  was_hinted: z.boolean().default(false),
});
export type CommandHistory = z.infer<typeof commandSchema>;

export class HistoryFile<T> {
  readonly #folder: string;
  readonly #path: string;
  readonly #schema: z.ZodType<T>;

  constructor({ suites }: Pick<Home, 'suites'>, key: readonly string[], schema: z.ZodType<T>) {
    this.#folder = suites;
    this.#path = join(suites, `${hash('sha256', key.join('\0'), 'hex')}.json`);
    this.#schema = schema;
  }

  async read(): Promise<T> {
    const text = await whenThere(readFile(this.#path, 'utf8'), UNREADABLE);
    return this.#schema.safeParse(parseJson(text ?? '')).data ?? this.#schema.parse({});
  }

  /**
   * Also deletes the oldest files beyond RECORDS_MAX.
   * @throws system errors
   */
  async write(history: T): Promise<void> {
    await mkdir(this.#folder, { recursive: true, mode: 0o700 });
    writeJsonFile(this.#path, history);
    await this.#removeOldestFiles();
  }

  async #removeOldestFiles(): Promise<void> {
    const files = (await readdir(this.#folder)).map((name) => join(this.#folder, name));
    if (files.length <= RECORDS_MAX) return;

    const aged = await Promise.all(
      files.map(async (file) => ({ file, ms: (await whenThere(stat(file)))?.mtimeMs ?? 0 })),
    );
    const newestFirst = aged.toSorted((a, b) => b.ms - a.ms);
    for (const { file } of newestFirst.slice(RECORDS_MAX)) await rm(file, { force: true });
  }
}

/** @param line the command as the user typed it */
export const commandHistory = (
  home: Pick<Home, 'suites'>,
  cwd: string,
  line: string,
): HistoryFile<CommandHistory> => new HistoryFile(home, [cwd, line], commandSchema);
