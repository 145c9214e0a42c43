// What the adapters of `node --test` and mocha share. Neither test runner can list its files or run
// only some of them, so each gets a small program to preload. That program finds its orders in
// `orders.json` beside it, and answers in `out/report`.
import { z } from 'zod';
import { CannotSplit, type ThisMachine } from '../test-runner.ts';
import { placeHere, placeInPart, type ProgramFiles } from './program-files.ts';

const PROGRAM = 'preload.cjs';

/** The program's path, as a word of a part's shell line. */
export const PRELOAD_IN_PART = `"$mw/${PROGRAM}"`;

/** A test as the programs report it. Its unit is a file, relative to the call's folder. */
export const reportedCase = z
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

export interface Preload {
  readonly path: string;
  /** What the program has written; null if it has not come that far. */
  report(): string | null;
}

const filesOf = (program: string, orders: object): ProgramFiles => ({
  [PROGRAM]: program,
  'orders.json': JSON.stringify(orders),
});

export function preloadHere(here: ThisMachine, program: string, orders: object): Preload {
  const { pathOf, result } = placeHere(here, filesOf(program, orders));
  return { path: pathOf(PROGRAM), report: () => result('report') || null };
}

/** The beginning of a part's shell line, which writes a program and its orders. */
export const preloadInPart = (program: string, orders: object): string =>
  placeInPart(filesOf(program, orders));

/**
 * Runs a test runner whose preload only lists.
 * @throws CannotSplit
 */
export async function askPreload(
  here: ThisMachine,
  preload: Preload,
  argv: readonly string[],
): Promise<unknown> {
  // What a listing loads must not count as covered.
  const { exitCode } = await here.ask(argv, { env: { NODE_V8_COVERAGE: undefined } });
  const report = preload.report();
  if (exitCode !== 0 || report === null)
    throw new CannotSplit(`its runner ended with exit ${exitCode} before it had listed its tests`);
  return JSON.parse(report);
}

/**
 * Whether some word has an absolute path or a file's URL in it, which another node may know by
 * another name.
 */
export const namesAbsolutePath = (words: readonly string[]): boolean =>
  words.some((word) => /(?:^|=)(?:file:)?\//.test(word));
