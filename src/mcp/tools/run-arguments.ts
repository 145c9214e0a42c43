import { z } from 'zod';
import { ARCH_ALIASES, DURATION_MS_MAX, MS_PER_SECOND, OS_ALIASES } from '../../util/index.ts';
import { GLOB_CHARS_MAX, OUTPUT_GLOBS_MAX, PRIORITY_MAX } from '../../protocol/limits.ts';
import { CAPABILITIES_MAX, ENV_NAMES_MAX, PATH_CHARS_MAX } from '../../protocol/jobs/job-spec.ts';
import type { Client } from '../callers/clients.ts';
import type { DaemonSettings } from '../daemon-connection.ts';

/**
 * A call must accept at least 1,000 commands. The limit bounds the memory for one call's results.
 */
export const COMMANDS_MAX = 2000;
const CAPABILITY_CHARS_MAX = 200;
const TIMEOUT_S_MAX = Math.floor(DURATION_MS_MAX / MS_PER_SECOND);

/** One of the aliases, in any case: agents write "macOS" and "Linux". */
const aliasOf = <T extends object>(aliases: T) =>
  z.preprocess(
    (given) => (typeof given === 'string' ? given.toLowerCase() : given),
    z.enum(Object.keys(aliases) as [keyof T & string, ...(keyof T & string)[]]),
  );

const command = z.string().describe('A bash line.');
export const cwdArgument = z
  .string()
  .min(1)
  .max(PATH_CHARS_MAX)
  .optional()
  .describe('Absolute, inside the project.');

const placementShape = {
  cwd: cwdArgument,
  env: z
    .union(
      [
        z.record(z.string(), z.string()),
        z.array(z.string()).max(ENV_NAMES_MAX).describe('NAME or NAME=VALUE'),
      ],
      {
        error: 'give {"NAME": "value"} or a list of NAME and NAME=VALUE',
      },
    )
    .optional()
    .describe('More variables.'),
  timeout_s: z
    .number()
    .positive()
    .max(TIMEOUT_S_MAX)
    .optional()
    .describe('Limit of the run itself. Default 3600.'),
  requires_os: aliasOf(OS_ALIASES).optional().describe('Default: as this machine.'),
  requires_arch: aliasOf(ARCH_ALIASES).optional().describe('Default: as this machine.'),
  requires: z
    .array(z.string().min(1).max(CAPABILITY_CHARS_MAX))
    .max(CAPABILITIES_MAX)
    .optional()
    .describe('Such as "tool:docker", "gpu", "label:KEY=VALUE".'),
  cpus: z.number().positive().optional().describe('Cores to reserve.'),
  mem: z
    .union([z.string(), z.number()], { error: 'give a size, such as "512M" or "2G"' })
    .optional()
    .describe('Memory to reserve, such as "2G".'),
  priority: z
    .int()
    .min(-PRIORITY_MAX)
    .max(PRIORITY_MAX)
    .optional()
    .describe('Higher starts first. Default 0.'),
  sync: z.boolean().optional().describe("false: send none of the project's files."),
  lock: z
    .string()
    .optional()
    .describe('A name, such as "db", that one job per machine holds at a time. Others wait.'),
  outputs: z
    .array(z.string().min(1).max(GLOB_CHARS_MAX))
    .max(OUTPUT_GLOBS_MAX)
    .optional()
    .describe('Globs of git-ignored files to bring back whatever their size.'),
};
export type PlacementArguments = z.infer<z.ZodObject<typeof placementShape>>;

export const seconds = z.number().min(0).max(TIMEOUT_S_MAX);

const waitShape = {
  wait_s: seconds.optional().describe('Then the call returns, and the command goes on.'),
  background: z.boolean().default(false).describe('Return the job id at once.'),
};
export type WaitArguments = Partial<z.infer<z.ZodObject<typeof waitShape>>>;

/**
 * How long a call waits for its commands, time in the queue included. `usualS` is the default
 * without arguments.
 */
export function waitOf(
  { wait_s, background }: WaitArguments,
  settings: Pick<DaemonSettings, 'wait_s'>,
  { usualWaitS, waitSMax }: Client,
): { waitMs: number; usualS: number } {
  const usualS = Math.min(settings.wait_s > 0 ? settings.wait_s : usualWaitS, waitSMax);
  const waitS = background === true ? 0 : Math.min(wait_s ?? usualS, waitSMax);
  return { waitMs: waitS * MS_PER_SECOND, usualS };
}

const autoRoute = z.boolean().default(true).describe('False: run on this machine.');

const split = z
  .boolean()
  .optional()
  .describe(
    'true: spread a test suite (the result has `tests`) or C/C++ build over all machines. false: never split it.',
  );

export const bashArguments = z.strictObject({
  command,
  ...placementShape,
  ...waitShape,
  auto_route: autoRoute,
  split,
});
export const offloadArguments = z.strictObject({
  command,
  node_id: z.string().min(1).max(256).describe('Name, or start of the id.'),
  ...placementShape,
  cwd: cwdArgument.describe(
    'Absolute, inside the project. Or "~", the home folder there: no files are sent.',
  ),
  ...waitShape,
});

/** `parseHalt` accepts more; tools offer only these forms. */
const HALT = /^(now|soon),fail=([1-9]\d{0,3})$/;

export const batchArguments = z.strictObject({
  commands: z
    // The schema shows strings but accepts anything, so that a wrong value makes only its own entry
    // fail.
    .array(z.unknown().meta({ type: 'string' }))
    .min(1)
    .max(COMMANDS_MAX),
  ...placementShape,
  cwd: cwdArgument.describe(
    'Absolute, inside the project. Or "~" if they need no files: the home of other machines.',
  ),
  ...waitShape,
  halt: z
    .string()
    .regex(HALT, { error: 'give "now,fail=N" or "soon,fail=N"' })
    .optional()
    .describe('"now,fail=N": after N failures end the rest. "soon,fail=N": start no more.'),
});

export const noArguments = z.strictObject({});
