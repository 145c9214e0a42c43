// What the steps of a split call of Playwright Test share: its arguments, its settings and
// meshwork's reporter.
import { z } from 'zod';
import type { ThisMachine } from '../../test-runner.ts';
import { placeHere, type PlacedFiles, type ProgramFiles } from '../program-files.ts';
import REPORTER from './reporter.program.cjs' with { type: 'text' };

export const settingsSchema = z.object({
  version: z.string(),
  configFile: z.string().nullable(),
  rootDir: z.string(),
  outputDirs: z.array(z.string()),
  /** Those of the config file. */
  reporters: z.array(z.object({ name: z.string(), hasFile: z.boolean() })),
  /** The address of each `webServer`; null if it names none. */
  servers: z.array(z.string().nullable()),
  hasDependencies: z.boolean(),
  hasGlobalHooks: z.boolean(),
  asksForOneWorker: z.boolean(),
  isSharded: z.boolean(),
  updatesSnapshots: z.boolean(),
  workers: z.number(),
});
export type Settings = z.infer<typeof settingsSchema>;

type Task = 'list' | 'run here' | 'run elsewhere' | 'merge' | 'observe';

export const REPORTER_FILE = 'reporter.program.cjs';

export const reporterFiles = (task: Task): ProgramFiles => ({
  [REPORTER_FILE]: REPORTER,
  'task.json': JSON.stringify({ task }),
});

export function placeReporter(here: ThisMachine, task: Task): PlacedFiles & { path: string } {
  const placed = placeHere(here, reporterFiles(task));
  return { ...placed, path: placed.pathOf(REPORTER_FILE) };
}

/**
 * Playwright leaves what follows `--` to the config file. Of two equal options before it, the later
 * one counts.
 */
export function divideArguments(args: readonly string[]): {
  own: readonly string[];
  rest: readonly string[];
} {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  return { own: args.slice(0, end), rest: args.slice(end) };
}

/**
 * The value of an option that takes one.
 * @param names its long name, and its letter if it has one
 */
export function valueOf(args: readonly string[], ...names: readonly string[]): string | undefined {
  const { own } = divideArguments(args);
  const values = own.flatMap((word, at) => {
    if (names.includes(word)) return own[at + 1] ?? [];
    const prefix = names
      .map((name) => (name.startsWith('--') ? `${name}=` : name))
      .find((one) => word.startsWith(one));
    return prefix === undefined ? [] : word.slice(prefix.length);
  });
  return values.at(-1);
}
