// How an MCP tool is declared, how its arguments are checked, and how they become a job.
import { z } from 'zod';
import {
  ARCH_ALIASES,
  DURATION_MS_MAX,
  err,
  isTable,
  MeshError,
  MS_PER_SECOND,
  ok,
  OS_ALIASES,
  type Result,
} from '../util/index.ts';
import type { OwnProgram } from '../client/split/own-run.ts';
import type { SeenEnds } from '../client/seen-ends.ts';
import { refusalReport } from '../client/run-reports.ts';
import type { DaemonConnection, DaemonSettings } from './daemon-connection.ts';
import type { OutputFiles } from './output-capture.ts';
import type { WorkingDirectory } from './working-directory.ts';
import type { JsonDocument } from './shown-text.ts';
import { boundedRun } from './run-report.ts';
import type { Command, Target } from '../client/types.ts';
import {
  environmentOf,
  type JobTemplate,
  jobTemplateOf,
  checkedLocks,
  sessionOf,
} from '../client/job-spec.ts';
import { GLOB_CHARS_MAX, OUTPUT_GLOBS_MAX } from '../protocol/limits.ts';
import { CAPABILITIES_MAX, PATH_CHARS_MAX } from '../protocol/job-spec.ts';

/** What a tool's call gets from the server. Only sdk-server.ts knows the MCP library. */
export interface ToolContext {
  /**
   * Aborted when the client no longer waits or the server ends. `isOutOfTime` says whether the
   * commands may go on.
   */
  readonly signal: AbortSignal;
  /** Sets the function that describes what is happening, for progress messages. */
  readonly progress: (describe: () => string) => void;
  /** The name that the client gave itself; '' if none. */
  readonly client: string;
}

/**
 * Clients say "Request timed out", "timed out after 60.0s", "request timeout" or "context deadline
 * exceeded".
 */
const OUT_OF_TIME = /tim(?:ed|e)[ -]?out|deadline exceeded/i;

/**
 * Whether the client gave up a call because of time. Then nobody asked to end the commands, so they
 * go on.
 */
export const isOutOfTime = ({ aborted, reason }: AbortSignal): boolean =>
  aborted && OUT_OF_TIME.test(String(reason));

export interface ToolResult {
  readonly document: JsonDocument;
  /** A shorter form of a repetitive document, used in its place for the text of the result. */
  readonly summary?: JsonDocument;
  /** True if meshwork failed or refused. A command's own non-zero exit code does not count. */
  readonly isError: boolean;
  /**
   * The id of a job that is still unfinished. Clients that understand MCP resource links get a link
   * to it.
   */
  readonly job?: string;
}

export interface Tool {
  readonly name: string;
  readonly title: string;
  readonly description: string;
  readonly inputSchema: JsonDocument;
  /** JSON Schema of every document that `run` returns, errors included. */
  readonly outputSchema: JsonDocument;
  readonly readOnly: boolean;
  /** Whether clients that load tools on demand should show this one to the model from the start. */
  readonly alwaysLoad?: true;
  /** Never throws because of bad input: the result has `isError` then. */
  readonly run: (args: unknown, context: ToolContext) => Promise<ToolResult>;
}

/** What all calls of one server share. */
export interface ToolParts {
  readonly connection: DaemonConnection;
  readonly directory: WorkingDirectory;
  readonly files: OutputFiles;
  readonly program: OwnProgram;
  readonly env: NodeJS.ProcessEnv;
  readonly warn: (text: string) => void;
}

export type ToolCall = ToolParts & ToolContext;
/** A tool's result, which is no error unless it says so. */
type Answer = Omit<ToolResult, 'isError'> & Partial<ToolResult>;

interface ToolOptions<S extends z.ZodType> extends Omit<Tool, 'inputSchema' | 'run'> {
  readonly arguments: S;
  readonly answer: (args: z.output<S>, call: ToolCall) => Promise<Answer>;
  /**
   * The fields of an error's document besides `error`. By default they are those of a run object.
   */
  readonly none?: JsonDocument;
}

/**
 * Declares a tool that checks its arguments. Its refusals and errors are results that say what to
 * do.
 */
export function defineTool<S extends z.ZodType>({
  arguments: schema,
  answer,
  none,
  ...facts
}: ToolOptions<S>) {
  return (parts: ToolParts): Tool => ({
    ...facts,
    inputSchema: jsonSchemaOf(schema, 'input'),
    run: async (args, context) => {
      const parsed = parseArguments(schema, args);
      try {
        if (!parsed.ok) throw parsed.error;
        return { isError: false, ...(await answer(parsed.value, { ...parts, ...context })) };
      } catch (error) {
        const refusal = boundedRun(refusalReport(error, null));
        return {
          document: none === undefined ? { ...refusal } : { ...none, error: refusal.error },
          isError: true,
        };
      }
    },
  });
}

/**
 * Wraps a tool to record which finished jobs the model has seen, so that no agent hook reports
 * their end again.
 */
export function markingSeenEnds(tool: Tool, seen: SeenEnds): Tool {
  const noted = (result: ToolResult): ToolResult => {
    const jobs = result.document['jobs'] ?? result.document['results'];
    for (const job of Array.isArray(jobs) ? jobs.filter(isTable) : [result.document])
      if (job['state'] === 'finished' && typeof job['job_id'] === 'string')
        seen.mark(job['job_id']);
    return result;
  };
  return {
    ...tool,
    run: (args, context) => seen.whileReading(() => tool.run(args, context).then(noted)),
  };
}

/**
 * A call must accept at least 1,000 commands. The limit bounds the memory for one call's results.
 */
export const COMMANDS_MAX = 2000;
const CAPABILITY_CHARS_MAX = 200;
const VARIABLES_MAX = 256;
const TIMEOUT_S_MAX = Math.floor(DURATION_MS_MAX / MS_PER_SECOND);
const ISSUES_SHOWN_MAX = 5;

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
        z.array(z.string()).max(VARIABLES_MAX).describe('NAME or NAME=VALUE'),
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
 * Default waits stay below the clients' limits: 120 s for Claude Code, 60 s for others such as
 * Claude Desktop.
 */
const CLAUDE_CODE = /^claude[- ]code/i;
const CLAUDE_CODE_WAIT_S = 110;
const OTHER_WAIT_S = 45;

/**
 * How long a call waits for its commands, time in the queue included. `usualS` is the default
 * without arguments.
 */
export function waitOf(
  { wait_s, background }: WaitArguments,
  settings: Pick<DaemonSettings, 'wait_s'>,
  client: string,
) {
  const clientDefaultS = CLAUDE_CODE.test(client) ? CLAUDE_CODE_WAIT_S : OTHER_WAIT_S;
  const usualS = settings.wait_s > 0 ? settings.wait_s : clientDefaultS;
  return { waitMs: background === true ? 0 : (wait_s ?? usualS) * MS_PER_SECOND, usualS };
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
  ...waitShape,
  halt: z
    .string()
    .regex(HALT, { error: 'give "now,fail=N" or "soon,fail=N"' })
    .optional()
    .describe('"now,fail=N": after N failures end the rest. "soon,fail=N": start no more.'),
});

export const noArguments = z.strictObject({});

/** Null counts as missing, because some clients send it for arguments that they leave out. */
export function parseArguments<S extends z.ZodType>(
  schema: S,
  args: unknown,
): Result<z.output<S>, MeshError> {
  const given = isTable(args)
    ? Object.fromEntries(Object.entries(args).filter(([, value]) => value !== null))
    : args;
  const parsed = schema.safeParse(given ?? {});
  if (parsed.success) return ok(parsed.data);
  const shown = parsed.error.issues.slice(0, ISSUES_SHOWN_MAX).map(issueText);
  const more = parsed.error.issues.length - shown.length;
  const text = more > 0 ? `${shown.join('; ')}; and ${more} more` : shown.join('; ');
  return err(new MeshError('bad_argument', `${text}; nothing was run`));
}

function issueText(issue: z.core.$ZodIssue): string {
  if (issue.code === 'unrecognized_keys') {
    return `unknown argument${issue.keys.length === 1 ? '' : 's'} ${issue.keys.map((key) => `\`${key}\``).join(', ')}`;
  }
  const where = issue.path.length === 0 ? 'arguments' : `\`${issue.path.join('.')}\``;
  return issue.message.endsWith('received undefined')
    ? `${where} is missing`
    : `${where}: ${issue.message}`;
}

/** Makes a JSON Schema that every client understands, without naming its dialect. */
export function jsonSchemaOf(schema: z.ZodType, io: 'input' | 'output'): JsonDocument {
  const { $schema: _dialect, ...document } = z.toJSONSchema(schema, { target: 'draft-7', io });
  return document;
}

export function shellLineOf(line: unknown): Command {
  const refusal = (what: string): MeshError =>
    new MeshError('bad_command', `${what}; nothing was run`);
  if (typeof line !== 'string') throw refusal('the command is not a string');
  if (line.trim() === '') throw refusal('the command is empty');
  if (line.includes('\0'))
    throw refusal('the command holds a NUL byte, which no shell can be given');
  return { kind: 'line', line };
}

/**
 * Turns a tool's arguments into a job without its command. Throws MeshError if it may not run in
 * that directory.
 */
export async function requestedJob(
  args: PlacementArguments,
  target: Target,
  from: {
    readonly directory: WorkingDirectory;
    readonly env: NodeJS.ProcessEnv;
    readonly settings: DaemonSettings;
  },
): Promise<JobTemplate> {
  const variables = environmentOf(args.env ?? [], from.env, 'env');
  return jobTemplateOf({
    cwd: await from.directory.resolve(args.cwd, from.settings.roots),
    ...variables,
    ...checkedLocks(args.lock === undefined ? [] : [args.lock], 'lock'),
    submitter: sessionOf(from.env, `mcp:${process.pid}`),
    target,
    requires: {
      os: args.requires_os === undefined ? null : OS_ALIASES[args.requires_os],
      arch: args.requires_arch === undefined ? null : ARCH_ALIASES[args.requires_arch],
      capabilities: args.requires ?? [],
    },
    timeout_ms: Math.ceil((args.timeout_s ?? from.settings.timeout_s) * MS_PER_SECOND),
    sync: { outputs: args.outputs ?? [] },
  });
}
