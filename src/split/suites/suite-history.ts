// Stores in MESHWORK_HOME what was learned of split commands and of their calls. A damaged file
// counts as missing.
import { join } from 'node:path';
import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { z } from 'zod';
import { writeJsonFile } from '../../platform/json-file.ts';
import { parseJson } from '../../util/index.ts';
import { trackSnapshotSchema } from '../../jobs/rules/tries/track-record.ts';
import type { Home } from '../../client/types.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';

/** A monorepo has a record for each of its packages. */
const RECORDS_MAX = 1000;

const costsSchema = z.array(z.tuple([z.string(), z.number().nonnegative()])).default([]);

const seenHereSchema = z.object({
  tests: z.number(),
  skips: z.array(z.string()),
  /** A hash of what the skips may depend on, and when they were seen. */
  circumstances: z.string(),
  at_ms: z.number(),
});
export type SeenHere = z.infer<typeof seenHereSchema>;

const callSchema = z.object({
  /**
   * By unit, such as a test file: the time that it adds to a run on the first node, which is
   * usually this one.
   */
  costs_ms: costsSchema,
  /**
   * The speed of each node, by its id. The node on which `costs_ms` were measured has the speed 1.
   */
  speeds: z.record(z.string(), z.number().positive()).default({}),
  failed: z.array(z.string()).default([]),
  /** The duration of the longest unit. No split run can be faster than that. */
  longest_ms: z.number().default(0),
  /** By unit, what it did when it last ran on this machine. */
  seen_here: z.array(z.tuple([z.string(), seenHereSchema])).default([]),
  /** Where each unit has passed, and which have failed wrongly or here. */
  track: trackSnapshotSchema.optional(),
  /** Why the call runs whole for as long as the hash of its settings is this one. */
  stays_whole: z.object({ settings: z.string(), why: z.string() }).optional(),
});
export type CallHistory = z.infer<typeof callSchema>;

const commandSchema = z.object({
  /**
   * How long its calls take on one node, if it has been split. Release 1.0.0 stored `costs_ms`
   * instead.
   */
  alone_ms: z.number().optional(),
  costs_ms: costsSchema,
  /** The user has been told of `--split` for this command, or has used it. */
  was_hinted: z.boolean().default(false),
});
export type CommandHistory = z.infer<typeof commandSchema>;

/** One file of the history. */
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
    const files = (await readdir(this.#folder)).map((name) => join(this.#folder, name));
    if (files.length <= RECORDS_MAX) return;
    const aged = await Promise.all(
      files.map(async (file) => ({ file, ms: (await whenThere(stat(file)))?.mtimeMs ?? 0 })),
    );
    for (const { file } of aged.toSorted((a, b) => b.ms - a.ms).slice(RECORDS_MAX))
      await rm(file, { force: true });
  }
}

/** @param line the command as the user typed it */
export const commandHistory = (
  home: Pick<Home, 'suites'>,
  cwd: string,
  line: string,
): HistoryFile<CommandHistory> => new HistoryFile(home, [cwd, line], commandSchema);

/** @param words those of `Runner.typedAs` */
export const callHistory = (
  home: Pick<Home, 'suites'>,
  cwd: string,
  words: readonly string[],
): HistoryFile<CallHistory> => new HistoryFile(home, ['call', cwd, ...words], callSchema);
