// What the adapters of `node --test` and mocha share. Neither test runner can list its files or run
// only some of them, so each gets a small program to preload. That program finds its orders in
// `orders.json` beside it, and answers in `out/report`.
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { ifThere } from '../../../platform/files/if-there.ts';
import { line, writeFile } from '../../shell-lines.ts';
import { CannotSplit, type ThisMachine } from '../test-runner.ts';

const PROGRAM = 'preload.cjs';
const ORDERS = 'orders.json';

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

/** Puts a program and its orders into a folder of their own on this machine. */
export function preloadHere(here: ThisMachine, program: string, orders: object): Preload {
  // Tools for coverage and compilers pass over what lies in a folder of this name.
  const folder = join(mkdtempSync(join(here.scratch, 'preload-')), 'node_modules');
  mkdirSync(join(folder, 'out'), { recursive: true });
  writeFileSync(join(folder, PROGRAM), program);
  writeFileSync(join(folder, ORDERS), JSON.stringify(orders));
  return {
    path: join(folder, PROGRAM),
    report: () => ifThere(() => readFileSync(join(folder, 'out', 'report'), 'utf8')) || null,
  };
}

/** The beginning of a part's shell line, which writes a program and its orders. */
export const preloadInPart = (program: string, orders: object): string =>
  line(writeFile(PROGRAM, program), writeFile(ORDERS, JSON.stringify(orders)));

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
 * Leaves out options, each with its value.
 * @param names matches the name of an option that takes a value
 */
export function withoutOptions(words: readonly string[], names: RegExp): string[] {
  return words.filter(
    (word, at) => !names.test(word.replace(/=.*/s, '')) && !names.test(words[at - 1] ?? ''),
  );
}

/**
 * Whether some word has an absolute path or a file's URL in it, which another node may know by
 * another name.
 */
export const namesAbsolutePath = (words: readonly string[]): boolean =>
  words.some((word) => /(?:^|=)(?:file:)?\//.test(word));
