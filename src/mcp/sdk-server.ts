// Serves the tools and resources over stdio with the MCP library. No other file imports that
// library.
import { setTimeout as delay } from 'node:timers/promises';
import { Server } from '@modelcontextprotocol/sdk/server/index.js';
import { StdioServerTransport } from '@modelcontextprotocol/sdk/server/stdio.js';
import {
  CallToolRequestSchema,
  type CallToolResult,
  ErrorCode,
  type JSONRPCMessage,
  ListResourcesRequestSchema,
  ListResourceTemplatesRequestSchema,
  ListToolsRequestSchema,
  McpError,
  type ProgressNotification,
  type ProgressToken,
  ReadResourceRequestSchema,
  ResultSchema,
  RootsListChangedNotificationSchema,
  type Tool as ListedTool,
} from '@modelcontextprotocol/sdk/types.js';
import { errorCodeOf, formatDuration, messageOf, MIB, VERSION } from '../util/index.ts';
import { waitUpTo } from '../platform/pause.ts';
import { jobResource, type JobResources } from './job-resources.ts';
import type { Caller } from './callers/callers.ts';
import type { Client } from './callers/clients.ts';
import { formForModels, resultText, withOptionalFields } from './results/short-forms.ts';
import { clip, escaped } from './results/shown-text.ts';
import type { Tool, CallContext, ToolResult } from './tool.ts';

/** Size limit of one message: thousands of commands fit, endless lines don't. */
const MESSAGE_BYTES_MAX = 64 * MIB;
const CALLS_MAX = 128;
/** docs/reference/mcp.md promises a progress message every 10 s. */
const PROGRESS_MS = 5000;
/**
 * The first protocol version whose results have structured content, and may hold a `resource_link`.
 */
const STRUCTURED_SINCE = '2025-06-18';
/** The error code from the section "Resources" of the MCP specification. */
const RESOURCE_NOT_FOUND = -32_002;
const RESOURCE_ERROR_CHARS_MAX = 2000;
/** Clients show at most this many characters of a progress message. */
const PROGRESS_CHARS_MAX = 200;
/**
 * The client library loses a progress message that it reads together with the result. This pause
 * keeps them apart.
 */
const AFTER_PROGRESS_MS = 50;

/**
 * How long the first calls wait for the client's roots (workspace folders). A client that has any
 * answers at once.
 */
const ROOTS_MS_MAX = 3000;

export interface ServeOptions {
  readonly resources: JobResources;
  /**
   * The tools that the client's hooks call, by name. They are left out of the tool list, so no model
   * sees them.
   */
  readonly hooks: ReadonlyMap<string, (event: unknown) => string | void>;
  readonly clientNamed: (name: string) => Client;
  /** Tells who makes a call, from what the client has sent beside its arguments. */
  readonly callerOf: (meta: unknown) => Caller;
  /**
   * Gets the URIs of the client's folders, and again when they change. If null, the client is not
   * asked.
   */
  readonly onRoots: ((uris: Promise<readonly string[]>) => void) | null;
  /** Prints diagnostics for people, but never to stdout. */
  readonly warn: (text: string) => void;
}

/**
 * Serves tools over stdio until `end` is called. The library's low-level `Server` is used so that
 * meshwork checks the arguments itself: a refusal is then a tool result that says what to do, and
 * not a protocol error.
 */
export async function serveTools(tools: readonly Tool[], options: ServeOptions) {
  const server = new Server(
    { name: 'meshwork', title: 'meshwork', version: VERSION },
    { capabilities: { tools: {}, resources: {} }, instructions: INSTRUCTIONS },
  );
  const transport = new StdioServerTransport(process.stdin, process.stdout, {
    maxBufferSize: MESSAGE_BYTES_MAX,
  });

  const calls = new RunningCalls();
  const introduction = watchClient(server, transport, options);
  answerToolRequests(server, tools, calls, introduction, options);
  serveResources(server, options.resources);
  if (options.onRoots !== null) askForRoots(server, options.onRoots);

  const whenClosed = new Promise<void>((resolve) => {
    // The library has these two fields instead of events.
    Object.assign(server, {
      onclose: resolve,
      onerror: (error: Error) => options.warn(messageOf(error)),
    });
  });
  await server.connect(transport);

  return {
    /** Resolves after `end`, or once a message was too long. The end of stdin does not count. */
    whenClosed,
    /** Aborts every call, waits for them for at most `waitMsMax`, and closes the transport. */
    end: async (waitMsMax: number): Promise<void> => {
      await calls.abortAll(waitMsMax);
      // The results of these calls are written in the next turn of the event loop.
      await delay(0);
      await server.close();
    },
  };
}

class RunningCalls {
  readonly #calls = new Set<Promise<CallToolResult>>();
  readonly #ending = new AbortController();

  /** @param signal aborted when the client gives this call up */
  run(
    signal: AbortSignal,
    start: (signal: AbortSignal) => Promise<CallToolResult>,
  ): Promise<CallToolResult> {
    if (this.#calls.size >= CALLS_MAX) {
      const text = `more than ${CALLS_MAX} calls at once; nothing was run`;
      throw new McpError(ErrorCode.InvalidRequest, text);
    }

    const call = start(AbortSignal.any([signal, this.#ending.signal]));
    this.#calls.add(call);
    return call.finally(() => this.#calls.delete(call));
  }

  async abortAll(waitMsMax: number): Promise<void> {
    this.#ending.abort();
    await waitUpTo(Promise.allSettled(this.#calls), waitMsMax);
  }
}

/** What the client has told of itself. Ask only after its first message. */
interface Introduction {
  readonly client: () => Client;
  readonly readsStructure: () => boolean;
}

function watchClient(
  server: Server,
  transport: StdioServerTransport,
  { clientNamed }: Pick<ServeOptions, 'clientNamed'>,
): Introduction {
  // The library does not tell which protocol version was agreed on, so the client's first message
  // is read here. If it asks for a later one, the library answers with its latest, which also has
  // structured content.
  let protocol = '';
  Object.assign(transport, {
    onmessage: (message: JSONRPCMessage) => (protocol = protocolOf(message) ?? protocol),
  });

  let client: Client | undefined;
  return {
    client: () => (client ??= clientNamed(server.getClientVersion()?.name ?? '')),
    readsStructure: () => protocol >= STRUCTURED_SINCE,
  };
}

function answerToolRequests(
  server: Server,
  tools: readonly Tool[],
  calls: RunningCalls,
  { client, readsStructure }: Introduction,
  { hooks, callerOf, warn }: Pick<ServeOptions, 'hooks' | 'callerOf' | 'warn'>,
): void {
  server.setRequestHandler(ListToolsRequestSchema, () => ({
    tools: tools.map((tool) => toListedTool(tool, client())),
  }));

  server.setRequestHandler(CallToolRequestSchema, (request, extra) => {
    const { name, arguments: args, _meta: meta } = request.params;
    const hook = hooks.get(name);
    if (hook !== undefined) return { content: [{ type: 'text', text: hook(args) ?? '' }] };

    const tool = toolNamed(name, tools);
    return calls.run(extra.signal, async (signal) => {
      const context = { signal, client: client(), caller: callerOf(meta) };
      const sendProgress = progressSender(meta?.progressToken, extra.sendNotification, warn);
      const isStructured = readsStructure();

      const result = await runWithProgress(tool, args, context, sendProgress);
      return context.client.showsResultsToModel
        ? toResultForModel(result)
        : toCallResult(result, isStructured);
    });
  });
}

function toolNamed(name: string, tools: readonly Tool[]): Tool {
  const tool = tools.find((one) => one.name === name);
  if (tool !== undefined) return tool;
  throw new McpError(ErrorCode.InvalidParams, `Unknown tool: ${clip(name, 100)}`);
}

function protocolOf(message: JSONRPCMessage): string | null {
  if (!('method' in message) || message.method !== 'initialize') return null;
  const version = message.params?.['protocolVersion'];
  return typeof version === 'string' ? version : null;
}

/** Asks the client for its roots. If it does not answer with a list, the earlier ones stay. */
function askForRoots(server: Server, onRoots: (uris: Promise<readonly string[]>) => void): void {
  let latestRoots: Promise<readonly string[]> = Promise.resolve([]);
  const ask = (): void => {
    if (server.getClientCapabilities()?.roots === undefined) return;
    const earlierRoots = latestRoots;
    latestRoots = requestRoots(server).then(
      (uris) => uris ?? earlierRoots,
      () => earlierRoots,
    );
    onRoots(latestRoots);
  };
  Object.assign(server, { oninitialized: ask });
  server.setNotificationHandler(RootsListChangedNotificationSchema, ask);
}

/**
 * The library's `listRoots` is not used: it rejects the whole list if one root is not a `file://`
 * URI.
 * @returns null if the answer is no list
 */
async function requestRoots(server: Server): Promise<string[] | null> {
  const request = { method: 'roots/list' } as const;
  const { roots } = await server.request(request, ResultSchema, { timeout: ROOTS_MS_MAX });
  if (!Array.isArray(roots)) return null;
  return roots.map((root: { uri?: unknown } | null) => String(root?.uri));
}

/**
 * Serves jobs as resources. Here errors must be protocol errors, since a resource has no field for
 * them.
 */
function serveResources(server: Server, resources: JobResources): void {
  const mimeType = 'application/json';

  server.setRequestHandler(ListResourcesRequestSchema, async () => {
    const listed = await resources.list().catch(throwAsProtocolError);
    return { resources: listed.map((resource) => ({ ...resource, mimeType })) };
  });

  server.setRequestHandler(ListResourceTemplatesRequestSchema, () => ({
    resourceTemplates: [resources.template],
  }));

  server.setRequestHandler(ReadResourceRequestSchema, async ({ params: { uri } }) => {
    const document = await resources.read(uri).catch(throwAsProtocolError);
    return { contents: [{ uri, mimeType, text: JSON.stringify(document) }] };
  });
}

function throwAsProtocolError(error: unknown): never {
  const code = errorCodeOf(error);
  const text = clip(escaped(`${code}: ${messageOf(error)}`), RESOURCE_ERROR_CHARS_MAX);
  throw new McpError(code.startsWith('job_') ? RESOURCE_NOT_FOUND : ErrorCode.InternalError, text);
}

const HINTS_FOR_READING = { readOnlyHint: true, openWorldHint: false };
const HINTS_FOR_CHANGING = {
  readOnlyHint: false,
  destructiveHint: true,
  idempotentHint: false,
  openWorldHint: true,
};

function toListedTool(tool: Tool, client: Client): ListedTool {
  const { name, title, description, inputSchema, readOnly } = tool;
  const outputSchema = client.showsResultsToModel
    ? withOptionalFields(tool.outputSchema)
    : tool.outputSchema;
  return {
    name,
    title,
    description,
    inputSchema: inputSchema as ListedTool['inputSchema'],
    outputSchema: outputSchema as ListedTool['inputSchema'],
    annotations: { title, ...(readOnly ? HINTS_FOR_READING : HINTS_FOR_CHANGING) },
    ...(tool.alwaysLoad === true ? { _meta: { 'anthropic/alwaysLoad': true } } : {}),
  };
}

type SendProgress = (doing: string, elapsedMs: number) => void;

/** Null if the client wants no progress messages for this call. */
function progressSender(
  progressToken: ProgressToken | undefined,
  send: (notification: ProgressNotification) => Promise<void>,
  warn: ServeOptions['warn'],
): SendProgress | null {
  if (progressToken === undefined) return null;

  return (doing, elapsedMs) => {
    const text = `${formatDuration(elapsedMs)}, ${doing}`.replaceAll(/\s+/g, ' ');
    const message = clip(escaped(text), PROGRESS_CHARS_MAX);
    // MCP requires that the value grows with every message, as elapsed time does.
    const params = { progressToken, progress: Math.round(elapsedMs), message };
    send({ method: 'notifications/progress', params }).catch((error: unknown) =>
      warn(messageOf(error)),
    );
  };
}

async function runWithProgress(
  tool: Tool,
  args: unknown,
  context: Omit<CallContext, 'progress'>,
  sendProgress: SendProgress | null,
): Promise<ToolResult> {
  if (sendProgress === null) return tool.run(args, { ...context, progress: () => undefined });

  const startedMs = performance.now();
  let describe = (): string => 'starting';
  let sentMs = Number.NEGATIVE_INFINITY;
  const timer = setInterval(() => {
    sentMs = performance.now();
    sendProgress(describe(), sentMs - startedMs);
  }, PROGRESS_MS);

  const progress: CallContext['progress'] = (describeNow) => void (describe = describeNow);
  const result = await tool.run(args, { ...context, progress }).finally(() => clearInterval(timer));

  const sinceSentMs = performance.now() - sentMs;
  if (sinceSentMs < AFTER_PROGRESS_MS) await delay(AFTER_PROGRESS_MS - sinceSentMs);
  return result;
}

/** Some clients show only the text and others only the structured content, so both are short. */
function toResultForModel({ document, summary, isError }: ToolResult): CallToolResult {
  const short = formForModels(summary ?? document);
  return {
    content: [{ type: 'text', text: JSON.stringify(short) }],
    structuredContent: { ...short },
    isError,
  };
}

/**
 * Builds the MCP result. Its text is shortened if the client reads structured content, which has
 * the whole document. The link to the job comes last, for clients that read only the first part of
 * the content.
 */
function toCallResult(
  { document, summary, isError, job }: ToolResult,
  readsStructure: boolean,
): CallToolResult {
  const text = readsStructure ? resultText(summary ?? document) : JSON.stringify(document);
  const links =
    job === undefined || !readsStructure
      ? []
      : [{ type: 'resource_link', ...jobResource(job), mimeType: 'application/json' } as const];
  return {
    content: [{ type: 'text', text }, ...links],
    structuredContent: { ...document },
    isError,
  };
}

/** What the model reads about the server as a whole. Clients cut it off after 2,048 characters. */
export const INSTRUCTIONS = `meshwork runs commands on the best of the user's own machines, which may be this one, as if they ran here.

Use cluster_bash for builds, tests, type checks and linters over about 5 s, unless you were told that meshwork already routes your shell's commands: then type them as usual. Use the plain shell for git, servers, watchers, installs and quick commands. Use cluster_bash for docker or podman if that shell lacks them, parallel_execute for many independent commands, offload_to where the user names a machine, cluster_status to see the machines.

- Pass an absolute cwd inside the project.
- Shell state does not persist: cd, variables and functions last for one command. stdin is empty. What a command leaves running is ended when it exits.
- cluster_bash keeps unknown scripts here until one passes after 5 s of work; parallel_execute sends them out at once. Commands are offloaded only to machines of the same platform and tool versions. The project's files are sent, uncommitted edits included, and changes are copied back. changes lists what returned, what is held back and what was left there (outputs brings it). job_diff shows it, job_undo takes it back.
- Read notices before you trust a pass or a failure. executed_on and route say where it ran and why.
- If a failure on another machine concerns missing tools, variables, files or localhost, run it again with auto_route false before you edit code.
- state "running" or "queued": it took longer than wait_s and goes on. Do not start it again: job_output with its job_id, until "end" and tail gives its exit code and last lines. background true returns the id at once. A call that timed out at the client goes on, too: job_list finds its id. job_cancel ends a job.
- isError: meshwork refused or failed; a command that fails by itself has its return_code. reason "timeout": it ran longer than timeout_s (default 3600). reason "unknown" or "lost": it may have run; look before you run it again.
- Long output keeps its start and end. job_output with grep searches all of it.`;
