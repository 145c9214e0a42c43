// What the steps of a split call of Playwright Test share: its settings and meshwork's reporter.
import { z } from 'zod';
import { Program } from '../program-files.ts';
import TEXT from './reporter.program.cjs' with { type: 'text' };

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

export const REPORTER = new Program<{ task: Task }>('reporter.program.cjs', TEXT);
