import { hasCode, nullOn, cliCommand } from '../../util/index.ts';
import { mismatchWith } from '../../client/connection.ts';
import { requireNode } from '../../client/nodes.ts';
import type { ApiClient, JobRecord, StatusReport } from '../../client/types.ts';
import { pause } from '../../platform/pause.ts';
import { withApi, type CliContext, askDaemon } from '../command-context.ts';
import {
  colourWanted,
  printError,
  printJson,
  printLine,
  printText,
  terminalColumns,
} from '../output/print.ts';
import { statusView, shortStatus } from './status-view.ts';

const WATCH_MS = 1000;
/**
 * Moves the cursor to the top left. Each line then clears its own rest, which flickers less than
 * clearing all.
 */
const CURSOR_HOME = '\u001B[H';
const CLEAR_REST_OF_LINE = '\u001B[K';
const CLEAR_REST_OF_SCREEN = '\u001B[J';

const CTRL_C = '\u0003';
const CTRL_Z = '\u001A';

interface StatusOptions {
  readonly watch?: boolean;
  readonly short?: boolean;
}

/** @param node if given, only this node and its jobs are shown */
export async function statusCommand(
  context: CliContext,
  node: string | undefined,
  options: StatusOptions,
): Promise<void> {
  const isShort = options.short === true;
  if (isShort && !context.json) return showShort(context, node);
  if (options.watch === true && !isShort) return watchStatus(context, node);
  return withApi(context.connect, async (api) => {
    await printStatus(api, await api.call('status', {}), context.json ? 'json' : 'text', node);
  });
}

async function showShort({ connect }: CliContext, node?: string): Promise<void> {
  const status = await askDaemon(connect, 'status', {});
  const only = node === undefined ? undefined : requireNode(node, status);
  printLine(shortStatus(status, only));
}

type Form = 'json' | 'json lines' | 'text' | 'redrawn screen';

/**
 * Shows the status every second until `q` is pressed or stdout has no reader. Waits for a daemon
 * that restarts.
 */
async function watchStatus({ connect, json }: CliContext, node?: string): Promise<void> {
  const formForPeople = process.stdout.isTTY ? 'redrawn screen' : 'text';
  const form = json ? 'json lines' : formForPeople;

  const quit = new AbortController();
  const releaseKeys =
    form === 'redrawn screen' && process.stdin.isTTY ? listenForKeys(() => quit.abort()) : null;

  let api: ApiClient | null = null;
  try {
    api = await connect();
    for (; !quit.signal.aborted; await pause(WATCH_MS, quit.signal)) {
      try {
        api ??= await connect();
        const mesh = await api.call('status', {});
        const hasReader = await printStatus(api, mesh, form, node);
        if (!hasReader) return;
      } catch (error) {
        if (!hasCode(error, 'lost', 'daemon_not_running')) throw error;
        const wasConnected = api !== null;
        if (wasConnected)
          printError(
            `the daemon has ended; waiting for the next one (\`${cliCommand('up')}\` starts it)`,
          );
        api?.close();
        api = null;
      }
    }
  } finally {
    api?.close();
    releaseKeys?.();
  }
}

/** @returns false if stdout has no reader any more */
async function printStatus(
  api: ApiClient,
  mesh: StatusReport,
  form: Form,
  node?: string,
): Promise<boolean> {
  const only = node === undefined ? null : requireNode(node, mesh);
  const shown = only === null ? mesh : { ...mesh, nodes: [only], nearby: [] };
  const ofDaemon = mismatchWith(api.daemon)?.message ?? [];
  const status = { ...shown, notices: [ofDaemon, mesh.notices].flat() };
  if (form === 'json') return printJson(status);
  if (form === 'json lines') return printJson(status, 0);

  const allJobs = await jobsToShow(api, status);
  const jobs = allJobs.filter((job) => only === null || job.executed_on_id === only.id);
  const view = statusView(status, jobs, terminalColumns(), colourWanted());
  if (form === 'text') return printLine(view);

  drawOverScreen(view);
  return true;
}

function drawOverScreen(view: string): void {
  const lines = view.split('\n').map((line) => `${line}${CLEAR_REST_OF_LINE}\n`);
  printText(`${CURSOR_HOME}${lines.join('')}${CLEAR_REST_OF_SCREEN}`);
}

/**
 * Lists the jobs of the whole mesh, including queued and ended ones. Skips the request if no node
 * runs a job.
 */
async function jobsToShow(api: ApiClient, { nodes }: StatusReport): Promise<readonly JobRecord[]> {
  const isIdle = nodes.every((node) => (node.jobs_running ?? 0) === 0 && node.away === undefined);
  if (isIdle) return [];

  // A command inside a job may look at the mesh, but not at other jobs.
  const report = await api.call('jobs', { all: false }).catch(nullOn('not_permitted'));
  return report?.jobs ?? [];
}

/**
 * Reads single keys: `q` quits, Ctrl-C and Ctrl-Z work as usual.
 * @returns a function that restores the terminal
 */
function listenForKeys(quit: () => void): () => void {
  const makeRaw = (): void => void process.stdin.setRawMode(true);
  const release = (): void => {
    process.off('SIGCONT', makeRaw);
    process.stdin.off('data', onKeys).setRawMode(false).pause();
  };
  const onKeys = (bytes: Buffer): void => {
    const typed = bytes.toString('latin1');
    if (/[qQ]/.test(typed)) quit();
    if (typed.includes(CTRL_C)) {
      release();
      process.kill(process.pid, 'SIGINT');
    }
    if (typed.includes(CTRL_Z)) {
      process.stdin.setRawMode(false);
      process.kill(process.pid, 'SIGTSTP');
    }
  };

  process.stdin.setRawMode(true).on('data', onKeys);
  process.on('SIGCONT', makeRaw);
  return release;
}
