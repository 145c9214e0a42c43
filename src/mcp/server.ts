// The MCP server, by which coding agents use the mesh.
//
// An agent starts `meshwork mcp`, and talks to it on stdin and stdout. This file lists the tools.
// They lie in `tools`, and ask the daemon through `src/client`. `tool.ts` checks what a model sends,
// and `callers` knows which agent calls, where it works, and how large a result it accepts. A model
// pays for every word, so `results` cuts and shortens what it gets, and `output` keeps long output
// in files and reads it in pieces. `sdk-server.ts` is the only file that knows the MCP library.
// docs/reference/mcp.md is the contract.

import { Console } from 'node:console';
import { join } from 'node:path';
import { MeshError, messageOf } from '../util/index.ts';
import { shownFolder } from '../platform/files/current-folder.ts';
import { ensureDaemon, otherNodeHome } from '../client/daemon-control.ts';
import { SeenEnds } from '../client/seen-ends.ts';
import { environmentOf, jobTemplateOf, sessionOf } from '../client/job-spec.ts';
import { nullIfRefused } from '../client/run-reports.ts';
import { answerClaude } from '../agents/claude-hook.ts';
import { noteUnknown } from '../agents/hook-command.ts';
import type { OwnProgram } from '../split/split-job.ts';
import { Callers } from './callers/callers.ts';
import { clientNamed } from './callers/clients.ts';
import { completeBarePath } from './callers/login-path.ts';
import { DaemonConnection, type DaemonApi } from './daemon-connection.ts';
import { jobCancel } from './tools/cancel-tool.ts';
import { jobList, jobOutput } from './tools/job-tools.ts';
import { jobDiff, jobUndo } from './tools/shelf-tools.ts';
import { JobResources } from './job-resources.ts';
import { clusterStatus, explainRoute } from './tools/mesh-tools.ts';
import { markingSeenEnds, type ServerContext, type Tool } from './tool.ts';
import { COPIES_FOLDER } from '../platform/storage/kept-output.ts';
import { setHomeOfOutput } from '../platform/storage/room.ts';
import { OutputFiles } from './output/output-files.ts';
import { clusterBash, offloadTo, parallelExecute } from './tools/run-tools.ts';
import { type ServeOptions, serveTools } from './sdk-server.ts';
import { WithheldVariables } from './callers/withheld-variables.ts';
import { WorkingDirectory } from './callers/working-directory.ts';
import { STOP_SIGNALS } from '../platform/shared-signals.ts';

const TOOLS = [
  clusterBash,
  clusterStatus,
  offloadTo,
  parallelExecute,
  jobOutput,
  jobCancel,
  jobList,
  jobDiff,
  jobUndo,
  explainRoute,
];

/**
 * How long shutdown waits for jobs to end (SIGTERM, 5 s, SIGKILL). The daemon ends the rest as the
 * socket closes.
 */
const END_WAIT_MS_MAX = 6500;
/**
 * The process exits this long after shutdown at the latest. A pending start of the daemon would
 * keep it alive.
 */
const LINGER_MS_MAX = 300;

/**
 * `meshwork mcp`: serves the tools until stdin closes or a signal comes, then ends the foreground
 * jobs.
 */
export async function runMcpServer(program: OwnProgram): Promise<number> {
  // A library that prints to stdout would break the protocol.
  globalThis.console = new Console(process.stderr, process.stderr);
  const clientEnded = endOfClient();

  const projectDir = process.env['CLAUDE_PROJECT_DIR'] || null;
  const context = serverContextOf(program, projectDir ?? shownFolder());
  const callers = new Callers(process.env);
  const announceSession = sessionAnnouncer(context);
  const onRoots = (uris: Promise<readonly string[]>): void => {
    context.directory.setClientRoots(uris);
    announceSession();
  };
  const served = await serveTools(toolsOf(context), {
    resources: new JobResources(context),
    hooks: hooksOfClaudeCode(program, callers),
    clientNamed: (name) => clientNamed(name, process.env),
    callerOf: (meta) => callers.callerOf(meta),
    // Without CLAUDE_PROJECT_DIR the client is asked for its roots: editors start servers in the
    // home directory.
    onRoots: projectDir === null ? onRoots : null,
    warn,
  });

  announceSession();
  await Promise.race([clientEnded, served.whenClosed]);

  await served.end(END_WAIT_MS_MAX);
  context.connection.end();
  process.stdin.destroy();
  setTimeout(() => process.exit(0), LINGER_MS_MAX).unref();
  return 0;
}

const warn = (text: string): void => void process.stderr.write(`meshwork: ${text}\n`);

/**
 * Returns a function that starts the daemon in the background, so that it runs when the first call
 * comes. It also names the project, which may then be sent ahead while the agent reads.
 */
function sessionAnnouncer({ connection, directory, env }: ServerContext): () => void {
  let announcedCwd: string | null = null;
  const announce = async (): Promise<void> => {
    const { api } = await connection.daemon();
    const cwd = await directory.project();
    if (cwd === announcedCwd) return;
    announcedCwd = cwd;

    const variables = environmentOf([], env, 'env');
    const template = jobTemplateOf({ cwd, ...variables, submitter: 'mcp', requires: {}, sync: {} });
    // A server inside a job is refused, and loses nothing by that.
    await api.call('send_ahead', { template }).catch(nullIfRefused);
  };
  return () => void announce().catch((error: unknown) => warn(messageOf(error)));
}

function serverContextOf(program: OwnProgram, ownDirectory: string): ServerContext {
  setHomeOfOutput(program.home.path);
  const connection = new DaemonConnection(() => connectOrStart(program), {
    warn,
    prepare: (settings) => completeBarePath(process.env, settings.path_for_peers),
  });
  return {
    connection,
    directory: new WorkingDirectory(ownDirectory, () => connection.roots()),
    files: new OutputFiles(join(program.home.jobs, COPIES_FOLDER)),
    program,
    env: process.env,
    withheld: new WithheldVariables(process.env),
    warn,
  };
}

/** In Claude Code a hook reports the ends of jobs, so there the tools note which they have shown. */
function toolsOf(context: ServerContext): Tool[] {
  const tools = TOOLS.map((makeTool) => makeTool(context));
  if (!context.env['CLAUDE_CODE_SESSION_ID']) return tools;

  const seen = new SeenEnds(context.program.home, sessionOf(context.env, ''));
  seen.sweep();
  return tools.map((tool) => markingSeenEnds(tool, seen));
}

function hooksOfClaudeCode({ home }: OwnProgram, callers: Callers): ServeOptions['hooks'] {
  const onUnknown = noteUnknown('Claude Code', home.agentsLog);
  return new Map([
    ['claude_hook', (event) => answerClaude(event, process.env, process.ppid, onUnknown)],
    ['claude_caller', (event) => callers.announce(event)],
  ]);
}

/**
 * Connects to the daemon, and starts it if needed. Some MCP clients drop MESHWORK_HOME from the
 * environment, which must not start a second node.
 * @throws MeshError `already_running` if the user's node runs in another home
 */
async function connectOrStart({ home, cliPath }: OwnProgram): Promise<DaemonApi> {
  const other = otherNodeHome(home);
  if (other === null) return (await ensureDaemon(home, { cliPath, flags: [] })).api;
  throw new MeshError(
    'already_running',
    `your node has its home in ${other}, but this MCP server was started without MESHWORK_HOME: put "--home", "${other}" before "mcp" in the client's settings. To begin a second node in ${home.path}, run \`meshwork up\` once`,
  );
}

/**
 * Resolves when stdin closes, stdout breaks or a signal comes. A second signal ends the process at
 * once.
 */
function endOfClient(): Promise<void> {
  return new Promise((resolve) => {
    process.stdin.once('end', resolve).once('close', resolve);
    for (const stream of [process.stdin, process.stdout]) stream.on('error', () => resolve());

    let hadSignal = false;
    for (const signal of STOP_SIGNALS) {
      process.on(signal, () => {
        if (hadSignal) process.exit(0);
        hadSignal = true;
        resolve();
      });
    }
  });
}
