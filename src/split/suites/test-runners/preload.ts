// What the adapters of `node --test` and mocha share. Neither test runner can list its files or run
// only some of them, so each gets a small program to preload. That program answers in
// `out/report`.
import { z } from 'zod';
import { CannotSplit, type ThisMachine } from '../test-runner.ts';
import type { PlacedProgram } from './program-files.ts';

/** A test as the programs report it. Its unit is a file, relative to the call's folder. */
const reportedCase = z
  .object({
    unit: z.string(),
    name: z.string(),
    status: z.enum(['passed', 'failed', 'skipped']),
    ms: z.number(),
    message: z.string(),
    isSkippedEverywhere: z.boolean().default(false),
    selector: z.array(z.string()).default([]),
  })
  .transform((test) => ({ ...test, file: test.unit }));

export const runSchema = z.object({
  ran: z.array(z.tuple([z.string(), z.number()])).transform((pairs) => new Map(pairs)),
  cases: z.array(reportedCase),
});

/** @throws CannotSplit */
export async function askPreload(
  here: ThisMachine,
  preload: PlacedProgram,
  argv: readonly string[],
): Promise<unknown> {
  // What a listing loads must not count as covered.
  const { exitCode } = await here.ask(argv, { env: { NODE_V8_COVERAGE: undefined } });
  const report = preload.result('report');
  if (exitCode !== 0 || !report)
    throw new CannotSplit(`its runner ended with exit ${exitCode} before it had listed its tests`);
  return JSON.parse(report);
}

/**
 * Whether some word has an absolute path or a file's URL in it, which another node may know by
 * another name.
 */
export const namesAbsolutePath = (words: readonly string[]): boolean =>
  words.some((word) => /(?:^|=)(?:file:)?\//.test(word));
