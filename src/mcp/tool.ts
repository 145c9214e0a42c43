import type { z } from 'zod';
import { isTable } from '../util/index.ts';
import type { OwnProgram } from '../client/split/own-run.ts';
import type { SeenEnds } from '../client/seen-ends.ts';
import { refusalReport } from '../client/refusal.ts';
import type { DaemonConnection } from './daemon-connection.ts';
import type { OutputFiles } from './output-files.ts';
import type { WorkingDirectory } from './working-directory.ts';
import type { JsonDocument } from './shown-text.ts';
import { jsonSchemaOf, parseArguments } from './tool-arguments.ts';
import { boundedRun } from './run-report.ts';

/** What a tool's call gets from the server. Only sdk-server.ts knows the MCP library. */
export interface ToolContext {
  /** Aborted when the client no longer waits or the server ends. `isOutOfTime` says whether the commands may go on. */
  readonly signal: AbortSignal;
  /** Sets the function that describes what is happening, for progress messages. */
  readonly progress: (describe: () => string) => void;
  /** The name that the client gave itself; '' if none. */
  readonly client: string;
}

/** Clients say "Request timed out", "timed out after 60.0s", "request timeout" or "context deadline exceeded". */
const OUT_OF_TIME = /tim(?:ed|e)[ -]?out|deadline exceeded/i;

/** Whether the client gave up a call because of time. Then nobody asked to end the commands, so they go on. */
export const isOutOfTime = ({ aborted, reason }: AbortSignal): boolean => aborted && OUT_OF_TIME.test(String(reason));

export interface ToolResult {
  readonly document: JsonDocument;
  /** Replaces the document in the text of the result, where the document repeats itself. */
  readonly summary?: JsonDocument;
  /** True if meshwork failed or refused. A command's own non-zero exit code does not count. */
  readonly isError: boolean;
  /** The id of a job that goes on. Clients that understand links get one to it. */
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
export type Answer = Omit<ToolResult, 'isError'> & Partial<ToolResult>;

interface ToolOptions<S extends z.ZodType> extends Omit<Tool, 'inputSchema' | 'run'> {
  readonly arguments: S;
  readonly answer: (args: z.output<S>, call: ToolCall) => Promise<Answer>;
  /** The fields of an error's document besides `error`. By default they are those of a run object. */
  readonly none?: JsonDocument;
}

/** Declares a tool that checks its arguments. Its refusals and errors are results that say what to do. */
export function toolOf<S extends z.ZodType>({ arguments: schema, answer, none, ...facts }: ToolOptions<S>) {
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
        return { document: none === undefined ? { ...refusal } : { ...none, error: refusal.error }, isError: true };
      }
    },
  });
}

/** Makes a tool note the ends of jobs that it shows to the model, so that no hook reports them as news. */
export function notingEnds(tool: Tool, seen: SeenEnds): Tool {
  const noted = (result: ToolResult): ToolResult => {
    const jobs = result.document['jobs'] ?? result.document['results'];
    for (const job of Array.isArray(jobs) ? jobs.filter(isTable) : [result.document])
      if (job['state'] === 'finished' && typeof job['job_id'] === 'string') seen.mark(job['job_id']);
    return result;
  };
  return { ...tool, run: (args, context) => seen.whileReading(() => tool.run(args, context).then(noted)) };
}
