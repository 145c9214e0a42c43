/** Stores each suite's durations in MESHWORK_HOME. They only save time, so a damaged file counts as missing. */
import { join } from 'node:path';
import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { z } from 'zod';
import { parseJson } from '../../util/index.ts';
import type { Home, JobSpec } from '../types.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { replaceFile } from '../../platform/replace-file.ts';
import { lineOf } from './own-run.ts';

const SUITES_MAX = 200;

const historySchema = z.object({
  /** By unit, such as a test file: the time that it adds to a run on the first node, which is usually this one. */
  costs_ms: z.array(z.tuple([z.string(), z.number().nonnegative()])).default([]),
  /** The speed of each node, by its id. The node on which `costs_ms` were measured has the speed 1. */
  speeds: z.record(z.string(), z.number().positive()).default({}),
  failed: z.array(z.string()).default([]),
  /** The duration of the longest unit. No split run can be faster than that. */
  longest_ms: z.number().default(0),
  /** The user has been told of `--split` for this suite, or has used it. */
  was_hinted: z.boolean().default(false),
});
export type SuiteHistory = z.infer<typeof historySchema>;

type Named = Pick<JobSpec, 'cwd' | 'command'>;

function fileOf(home: Home, { cwd, command }: Named): string {
  const hash = createHash('sha256').update(`${cwd}\0${lineOf(command)}`);
  return join(home.suites, `${hash.digest('hex')}.json`);
}

export async function readSuiteHistory(home: Home, suite: Named): Promise<SuiteHistory> {
  const text = await whenThere(readFile(fileOf(home, suite), 'utf8'), UNREADABLE);
  return historySchema.safeParse(parseJson(text ?? '')).data ?? historySchema.parse({});
}

/** Saves a suite's history, and deletes the oldest files beyond SUITES_MAX. @throws system errors */
export async function writeSuiteHistory(home: Home, suite: Named, history: SuiteHistory): Promise<void> {
  await mkdir(home.suites, { recursive: true, mode: 0o700 });
  replaceFile(fileOf(home, suite), JSON.stringify(history));
  const files = (await readdir(home.suites)).map((name) => join(home.suites, name));
  if (files.length <= SUITES_MAX) return;
  const aged = await Promise.all(
    files.map(async (file) => ({ file, ms: (await whenThere(stat(file)))?.mtimeMs ?? 0 })),
  );
  for (const { file } of aged.toSorted((a, b) => b.ms - a.ms).slice(SUITES_MAX)) await rm(file, { force: true });
}
