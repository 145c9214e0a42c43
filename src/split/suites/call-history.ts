import { join } from 'node:path';
import { z } from 'zod';
import type { Home } from '../../client/types.ts';
import { locateProject } from '../../jobs/origin/history/project-locator.ts';
import { trackSnapshotSchema } from '../../jobs/rules/tries/track-record.ts';
import { costsSchema, HistoryFile } from '../history.ts';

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
  /** While the hash of its settings is this one, no two parts of the call share a tree. */
  changes_files: z.string().optional(),
});
export type CallHistory = z.infer<typeof callSchema>;

/** @param words those of `TestRunner.typedAs` */
export const callHistory = (
  home: Pick<Home, 'suites'>,
  cwd: string,
  words: readonly string[],
): HistoryFile<CallHistory> => new HistoryFile(home, ['call', cwd, ...words], callSchema);

/**
 * A work tree that has no times yet takes those of the main one, since guessed times cost further
 * parts. It takes nothing that a verdict rests on.
 */
export async function historyToPlanBy(
  home: Pick<Home, 'suites'>,
  cwd: string,
  words: readonly string[],
): Promise<CallHistory> {
  const own = await callHistory(home, cwd, words).read();
  if (own.costs_ms.length > 0) return own;

  const { id, prefix } = await locateProject(cwd);
  const main = await callHistory(home, join(id, prefix), words).read();
  return { ...own, costs_ms: main.costs_ms, speeds: main.speeds, longest_ms: main.longest_ms };
}
