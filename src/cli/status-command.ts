// `meshwork status`: shows the nodes and their jobs, once or every second.
import { hasCode, MeshError, ownCommand } from '../util/index.ts';
import type { ApiClient } from '../client/api-client.ts';
import { nodeNamed } from '../client/nodes.ts';
import type { JobRecord, StatusReport } from '../client/types.ts';
import { pause } from '../platform/pause.ts';
import { withApi, type CliContext } from './connect.ts';
import { colourWanted, printError, printJson, printLine, printText, terminalColumns } from './output.ts';
import { statusView } from './status-view.ts';

const WATCH_MS = 1000;
/** Moves the cursor to the top left. Each line then clears its own rest, which flickers less than clearing all. */
const HOME = '\u001B[H';
const END_OF_LINE = '\u001B[K';
const REST_OF_SCREEN = '\u001B[J';

/** @param node if given, only this node and its jobs are shown */
export async function statusCommand(context: CliContext, watch: boolean, node?: string): Promise<number> {
  const isScreen = watch && process.stdout.isTTY && !context.json;
  if (!watch) {
    await withApi(context.connect, (api) => showOnce(api, context.json, 2, isScreen, node));
    return 0;
  }
  const keys = isScreen && process.stdin.isTTY ? new QuitKeys() : null;
  try {
    await watchStatus(context, isScreen, keys?.pressed ?? null, node);
  } finally {
    keys?.release();
  }
  return 0;
}

/** Shows the status every second until `q` is pressed or stdout has no reader. Waits for a daemon that restarts. */
async function watchStatus(
  { connect, json }: CliContext,
  isScreen: boolean,
  quit: AbortSignal | null,
  node?: string,
): Promise<void> {
  let api: ApiClient | null = await connect();
  try {
    for (;;) {
      try {
        api ??= await connect();
        if (!(await showOnce(api, json, 0, isScreen, node))) return;
      } catch (error) {
        if (!isDaemonGone(error)) throw error;
        if (api !== null)
          printError(`the daemon has ended; waiting for the next one (\`${ownCommand('up')}\` starts it)`);
        api?.close();
        api = null;
      }
      await pause(WATCH_MS, quit ?? undefined);
      if (quit?.aborted === true) return;
    }
  } finally {
    api?.close();
  }
}

const isDaemonGone = (error: unknown): boolean =>
  error instanceof MeshError && (error.code === 'lost' || error.code === 'daemon_not_running');

/** @returns false if stdout has no reader any more */
async function showOnce(
  api: ApiClient,
  json: boolean,
  indent: number,
  isScreen: boolean,
  node?: string,
): Promise<boolean> {
  const mesh = await api.call('status', {});
  const only = node === undefined ? null : nodeNamed(node, mesh);
  const status = only === null ? mesh : { ...mesh, nodes: [only], nearby: [] };
  if (json) return printJson(status, indent);
  const jobs = (await jobsToShow(api, status)).filter((job) => only === null || job.executed_on_id === only.id);
  return show(status, jobs, isScreen);
}

/** Jobs of the whole mesh, queued and ended ones too. Empty, without asking, if no node runs any. */
async function jobsToShow(api: ApiClient, { nodes }: StatusReport): Promise<readonly JobRecord[]> {
  if (nodes.every(({ jobs_running: running, away }) => (running ?? 0) === 0 && away === undefined)) return [];
  try {
    return (await api.call('jobs', { all: false })).jobs;
  } catch (error) {
    // A command inside a job may look at the mesh, but not at other jobs.
    if (hasCode(error, 'not_permitted')) return [];
    throw error;
  }
}

function show(status: StatusReport, jobs: readonly JobRecord[], isScreen: boolean): boolean {
  const view = statusView(status, jobs, terminalColumns(), colourWanted());
  if (!isScreen) return printLine(view);
  printText(`${HOME}${view.replaceAll('\n', `${END_OF_LINE}\n`)}${END_OF_LINE}\n${REST_OF_SCREEN}`);
  return true;
}

/** Takes single keys from the terminal: `q` ends the view, Ctrl-C and Ctrl-Z do what they always do. */
class QuitKeys {
  readonly #quit = new AbortController();

  constructor() {
    process.stdin.setRawMode(true);
    process.stdin.on('data', this.#onKeys);
    process.on('SIGCONT', this.#resume);
  }

  get pressed(): AbortSignal {
    return this.#quit.signal;
  }

  release(): void {
    process.off('SIGCONT', this.#resume);
    process.stdin.off('data', this.#onKeys);
    process.stdin.setRawMode(false);
    process.stdin.pause();
  }

  readonly #resume = (): void => void process.stdin.setRawMode(true);

  readonly #onKeys = (bytes: Buffer): void => {
    const typed = bytes.toString('latin1');
    if (/[qQ]/.test(typed)) this.#quit.abort();
    if (typed.includes('\u0003')) {
      this.release();
      process.kill(process.pid, 'SIGINT');
    }
    if (typed.includes('\u001A')) {
      process.stdin.setRawMode(false);
      process.kill(process.pid, 'SIGTSTP');
    }
  };
}
