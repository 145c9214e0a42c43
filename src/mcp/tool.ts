import type { OwnProgram } from '../client/split/own-run.ts';
import type { DaemonConnection } from './daemon-connection.ts';
import type { OutputFiles } from './output-files.ts';
import type { WorkingDirectory } from './working-directory.ts';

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

export type JsonDocument = Readonly<Record<string, unknown>>;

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
  readonly alwaysLoad: boolean;
  /** Never throws because of bad input: the result has `isError` then. */
  readonly run: (args: unknown, context: ToolContext) => Promise<ToolResult>;
}

export interface ToolParts {
  readonly connection: DaemonConnection;
  readonly directory: WorkingDirectory;
  readonly files: OutputFiles;
  readonly program: OwnProgram;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly warn: (text: string) => void;
}
