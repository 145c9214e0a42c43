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
  ReadResourceRequestSchema,
  ResultSchema,
  RootsListChangedNotificationSchema,
  type Tool as ListedTool,
} from '@modelcontextprotocol/sdk/types.js';
import { errorCodeOf, formatDuration, messageOf, MIB, VERSION } from '../util/index.ts';
import { waitUpTo } from '../platform/pause.ts';
import { jobResource, type JobResources } from './job-tools.ts';
import type { Caller } from './callers.ts';
import type { Client } from './clients.ts';
import { formForModels, resultText, withOptionalFields } from './short-forms.ts';
import { clip, escaped } from './shown-text.ts';
import type { Tool, ToolContext, ToolResult } from './tool.ts';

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

interface ServeOptions {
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
  const ending = new AbortController();
  const calls = new Set<Promise<CallToolResult>>();
  let protocol = '';
  let known: Client | undefined;
  const client = (): Client =>
    (known ??= options.clientNamed(server.getClientVersion()?.name ?? ''));
  server.setRequestHandler(ListToolsRequestSchema, () => ({
    tools: tools.map((tool) => toListedTool(tool, client())),
  }));
  server.setRequestHandler(CallToolRequestSchema, (request, extra) => {
    const { name, arguments: args, _meta: meta } = request.params;
    const hook = options.hooks.get(name);
    if (hook !== undefined) return { content: [{ type: 'text', text: hook(args) ?? '' }] };
    const tool = tools.find((one) => one.name === name);
    if (tool === undefined)
      throw new McpError(ErrorCode.InvalidParams, `Unknown tool: ${clip(name, 100)}`);
    if (calls.size >= CALLS_MAX)
      throw new McpError(
        ErrorCode.InvalidRequest,
        `more than ${CALLS_MAX} calls at once; nothing was run`,
      );
    const progressToken = meta?.progressToken;
    const notify = (message: string, progress: number): Promise<void> =>
      extra.sendNotification({
        method: 'notifications/progress',
        params: { progressToken: progressToken ?? '', progress, message },
      });
    const call = callTool(tool, args, {
      signal: AbortSignal.any([extra.signal, ending.signal]),
      client: client(),
      caller: options.callerOf(meta),
      notify: progressToken === undefined ? null : notify,
      readsStructure: protocol >= STRUCTURED_SINCE,
      warn: options.warn,
    });
    calls.add(call);
    return call.finally(() => calls.delete(call));
  });
  serveResources(server, options.resources);
  if (options.onRoots !== null) askForRoots(server, options.onRoots);
  const whenClosed = new Promise<void>((resolve) => {
    // The library has these two fields instead of events.
    Object.assign(server, {
      onclose: resolve,
      onerror: (error: Error) => options.warn(messageOf(error)),
    });
  });
  const transport = new StdioServerTransport(process.stdin, process.stdout, {
    maxBufferSize: MESSAGE_BYTES_MAX,
  });
  // The library does not tell which protocol version was agreed on, so the client's first message
  // is read here. If it asks for a later one, the library answers with its latest, which also has
  // structured content.
  Object.assign(transport, {
    onmessage: (message: JSONRPCMessage) => (protocol = protocolOf(message) ?? protocol),
  });
  await server.connect(transport);
  return {
    /** Resolves after `end`, or once a message was too long. The end of stdin does not count. */
    whenClosed,
    /** Aborts every call, waits for them for at most `waitMsMax`, and closes the transport. */
    end: async (waitMsMax: number): Promise<void> => {
      ending.abort();
      await waitUpTo(Promise.allSettled(calls), waitMsMax);
      // The results of these calls are written in the next turn of the event loop.
      await delay(0);
      await server.close();
    },
  };
}

function protocolOf(message: JSONRPCMessage): string | null {
  if (!('method' in message) || message.method !== 'initialize') return null;
  const version = message.params?.['protocolVersion'];
  return typeof version === 'string' ? version : null;
}

/** Asks the client for its roots. If it does not answer with a list, the earlier ones stay. */
function askForRoots(server: Server, onRoots: (uris: Promise<readonly string[]>) => void): void {
  let known: Promise<readonly string[]> = Promise.resolve([]);
  const ask = (): void => {
    if (server.getClientCapabilities()?.roots === undefined) return;
    const before = known;
    // The library's `listRoots` is not used: it rejects the whole list if one root is not a
    // `file://` URI.
    known = server.request({ method: 'roots/list' }, ResultSchema, { timeout: ROOTS_MS_MAX }).then(
      ({ roots }) =>
        Array.isArray(roots)
          ? roots.map((root: { uri?: unknown } | null) => String(root?.uri))
          : before,
      () => before,
    );
    onRoots(known);
  };
  Object.assign(server, { oninitialized: ask });
  server.setNotificationHandler(RootsListChangedNotificationSchema, ask);
}

/**
 * Serves jobs as resources. Here errors must be protocol errors, since a resource has no field for
 * them.
 */
function serveResources(server: Server, resources: JobResources): void {
  const answer = async <T>(ask: () => Promise<T>): Promise<T> => {
    try {
      return await ask();
    } catch (error) {
      const code = errorCodeOf(error);
      const text = clip(escaped(`${code}: ${messageOf(error)}`), RESOURCE_ERROR_CHARS_MAX);
      throw new McpError(
        code.startsWith('job_') ? RESOURCE_NOT_FOUND : ErrorCode.InternalError,
        text,
      );
    }
  };
  server.setRequestHandler(ListResourcesRequestSchema, () =>
    answer(async () => ({
      resources: (await resources.list()).map((resource) => ({
        ...resource,
        mimeType: 'application/json',
      })),
    })),
  );
  server.setRequestHandler(ListResourceTemplatesRequestSchema, () => ({
    resourceTemplates: [resources.template],
  }));
  server.setRequestHandler(ReadResourceRequestSchema, ({ params: { uri } }) =>
    answer(async () => ({
      contents: [
        { uri, mimeType: 'application/json', text: JSON.stringify(await resources.read(uri)) },
      ],
    })),
  );
}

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
    annotations: readOnly
      ? { title, readOnlyHint: true, openWorldHint: false }
      : {
          title,
          readOnlyHint: false,
          destructiveHint: true,
          idempotentHint: false,
          openWorldHint: true,
        },
    ...(tool.alwaysLoad === true ? { _meta: { 'anthropic/alwaysLoad': true } } : {}),
  };
}

interface CallOptions extends Omit<ToolContext, 'progress'> {
  readonly notify: ((message: string, progress: number) => Promise<void>) | null;
  readonly readsStructure: boolean;
  readonly warn: (text: string) => void;
}

/** Runs a tool. Until it has ended, sends progress messages if the client wants them. */
async function callTool(tool: Tool, args: unknown, options: CallOptions): Promise<CallToolResult> {
  const { signal, client, caller, notify } = options;
  const startedMs = performance.now();
  let describe = (): string => 'starting';
  let notifiedMs = Number.NEGATIVE_INFINITY;
  const tick = (): void => {
    const elapsedMs = performance.now() - startedMs;
    notifiedMs = performance.now();
    const text = `${formatDuration(elapsedMs)}, ${describe()}`.replaceAll(/\s+/g, ' ');
    const message = clip(escaped(text), PROGRESS_CHARS_MAX);
    // MCP requires that the value grows with every message, as elapsed time does.
    notify?.(message, Math.round(elapsedMs)).catch((error: unknown) =>
      options.warn(messageOf(error)),
    );
  };
  const timer = notify === null ? undefined : setInterval(tick, PROGRESS_MS);
  const progress: ToolContext['progress'] = (given) => void (describe = given);
  const result = await tool
    .run(args, { signal, progress, client, caller })
    .finally(() => clearInterval(timer));
  const sinceProgressMs = performance.now() - notifiedMs;
  if (sinceProgressMs < AFTER_PROGRESS_MS) await delay(AFTER_PROGRESS_MS - sinceProgressMs);
  return client.showsResultsToModel
    ? toResultForModel(result)
    : toCallResult(result, options.readsStructure);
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

Use cluster_bash for builds, tests, compilers, type checks and linters over about 5 s, unless you were told that meshwork already routes your shell's commands: then type them as usual. Use the plain shell for git, docker, servers, watchers, package installs and quick commands. Use parallel_execute for many independent commands, offload_to where the user names a machine, cluster_status to see the machines.

- Pass an absolute cwd inside the project.
- Shell state does not persist: cd, variables and functions last for one command. stdin is empty. What a command leaves running is ended when it exits.
- A command leaves only for a machine of the same platform and tool versions. The project's files go along, uncommitted edits included, and what the command changes comes back. changes lists what returned, what is held back and what was left there (outputs brings it). job_diff shows it, job_undo takes it back.
- Read notices before you trust a pass or a failure. executed_on and route say where it ran and why.
- When a failure on another machine concerns missing tools, variables, files or localhost, run it again with auto_route false before you edit code.
- state "running" or "queued": the command took longer than wait_s and goes on. Do not start it again: job_output with its job_id, until "end" and tail gives its exit code and last lines. background true returns the id at once. A call that timed out at the client goes on, too: job_list finds its id. job_cancel ends a job.
- isError: meshwork refused or failed; a command that fails by itself has its return_code. reason "timeout": longer than timeout_s (default 3600, execution alone). reason "unknown" or "lost": it may have run; look before you run it again.
- Long output keeps its beginning and end. job_output with grep searches all of it.`;
