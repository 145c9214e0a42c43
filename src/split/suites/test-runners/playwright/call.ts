// What the steps of a split call of Playwright Test share: its settings and meshwork's reporter.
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
