import { z } from 'zod';
import { err, isTable, type MeshError, nothingRun, ok, type Result } from '../util/index.ts';
import type { OwnProgram } from '../split/split-job.ts';
import type { SeenEnds } from '../client/seen-ends.ts';
import { refusalReport } from '../client/run-reports.ts';
import type { Caller } from './callers/callers.ts';
import type { Client } from './callers/clients.ts';
import type { DaemonConnection } from './daemon-connection.ts';
import { fittedArguments } from './loose-arguments.ts';
import type { OutputFiles } from './output/output-files.ts';
import type { WithheldVariables } from './callers/withheld-variables.ts';
import type { WorkingDirectory } from './callers/working-directory.ts';
import type { JsonDocument } from './results/shown-text.ts';
import { boundedRun } from './results/run-report.ts';
import { ERROR_RESULT_CHARS_MAX, squeezed } from './results/short-errors.ts';
import { formForModels } from './results/short-forms.ts';

/** What one call has for itself. Only sdk-server.ts knows the MCP library. */
export interface CallContext {
  /**
   * Aborted when the client no longer waits or the server ends. `isOutOfTime` says whether the
   * commands may go on.
   */
  readonly signal: AbortSignal;
  /** Sets the function that describes what is happening, for progress messages. */
  readonly progress: (describe: () => string) => void;
  readonly client: Client;
  readonly caller: Caller;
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
  readonly run: (args: unknown, context: CallContext) => Promise<ToolResult>;
}

export interface ServerContext {
  readonly connection: DaemonConnection;
  readonly directory: WorkingDirectory;
  readonly files: OutputFiles;
  readonly program: OwnProgram;
  readonly env: NodeJS.ProcessEnv;
  readonly withheld: WithheldVariables;
  readonly warn: (text: string) => void;
}

export type ToolCall = ServerContext & CallContext;

/** A tool's result, which is no error unless it says so. */
type Answer = Omit<ToolResult, 'isError'> & Partial<ToolResult>;

interface ToolOptions<S extends z.ZodType> extends Omit<Tool, 'inputSchema' | 'run'> {
  readonly arguments: S;
  readonly answer: (args: z.output<S>, call: ToolCall) => Promise<Answer>;
  /**
   * The fields of an error's document besides `error`. By default they are those of a run object.
   */
  readonly emptyResult?: JsonDocument;
}

/**
 * Declares a tool that checks its arguments. Its refusals and errors are results that say what to
 * do.
 */
export function defineTool<S extends z.ZodType>({
  arguments: schema,
  answer,
  emptyResult,
  ...facts
}: ToolOptions<S>) {
  const inputSchema = jsonSchemaOf(schema, 'input');
  return (server: ServerContext): Tool => ({
    ...facts,
    inputSchema,
    run: async (args, context) => {
      const parsed = parseArguments(schema, fittedArguments(args, inputSchema));
      if (!parsed.ok) return errorResult(parsed.error, emptyResult);

      try {
        const answered = await answer(parsed.value, { ...server, ...context });
        return withShortError({ isError: false, ...answered }, context.client);
      } catch (error) {
        return errorResult(error, emptyResult);
      }
    },
  });
}

function withShortError(result: ToolResult, client: Client): ToolResult {
  if (!result.isError) return result;
  const shorten = client.showsResultsToModel ? formForModels : undefined;
  return { ...result, document: squeezed(result.document, ERROR_RESULT_CHARS_MAX, shorten) };
}

function errorResult(error: unknown, emptyResult: JsonDocument | undefined): ToolResult {
  const refusal = boundedRun(refusalReport(error, null));
  const document = emptyResult === undefined ? refusal : { ...emptyResult, error: refusal.error };
  return { document, isError: true };
}

/**
 * Wraps a tool to record which finished jobs the model has seen, so that no agent hook reports
 * their end again.
 */
export function markingSeenEnds(tool: Tool, seen: SeenEnds): Tool {
  const runAndMark: Tool['run'] = async (args, context) => {
    const result = await tool.run(args, context);
    for (const job of finishedJobsIn(result.document)) seen.mark(job);
    return result;
  };
  return { ...tool, run: (args, context) => seen.whileReading(() => runAndMark(args, context)) };
}

/** A document is about one job, or lists several under `jobs` or `results`. */
function finishedJobsIn(document: JsonDocument): string[] {
  const listed = document['jobs'] ?? document['results'];
  const jobs = Array.isArray(listed) ? listed.filter(isTable) : [document];
  return jobs
    .filter((job) => job['state'] === 'finished')
    .map((job) => job['job_id'])
    .filter((id) => typeof id === 'string');
}

const ISSUES_SHOWN_MAX = 5;

export function parseArguments<S extends z.ZodType>(
  schema: S,
  args: unknown,
): Result<z.output<S>, MeshError> {
  const parsed = schema.safeParse(args ?? {});
  if (parsed.success) return ok(parsed.data);

  const known = schema instanceof z.ZodObject ? Object.keys(schema.shape) : [];
  const shown = parsed.error.issues.slice(0, ISSUES_SHOWN_MAX).map((one) => issueText(one, known));
  const more = parsed.error.issues.length - shown.length;
  const text = more > 0 ? `${shown.join('; ')}; and ${more} more` : shown.join('; ');
  return err(nothingRun('bad_argument', text));
}

function issueText(issue: z.core.$ZodIssue, known: readonly string[]): string {
  if (issue.code === 'unrecognized_keys') {
    const names = issue.keys.map((key) => `\`${key}\``).join(', ');
    const choice = known.length === 0 ? '' : ` (this tool takes ${known.join(', ')})`;
    return `unknown ${issue.keys.length === 1 ? 'argument' : 'arguments'} ${names}${choice}`;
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
