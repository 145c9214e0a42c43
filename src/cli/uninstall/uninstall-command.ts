// `meshwork uninstall`: shows all that meshwork has made on this machine and for it elsewhere,
// asks, and removes it.
import { existsSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { escapeControls, MeshError, messageOf, nullOn, cliCommand } from '../../util/index.ts';
import { codeCacheFolder } from '../../platform/code-cache.ts';
import {
  bringDown,
  ensureDaemon,
  installedService,
  stopService,
} from '../../client/daemon-control.ts';
import { linkNotices } from '../../client/link-reports.ts';
import type { CliCommand, CliContext } from '../command-context.ts';
import { removeNode, NO_LISTEN_FLAGS } from '../mesh/leave-command.ts';
import { handOver } from '../mesh/restart-command.ts';
import { printAnswer, printError, printLine } from '../output/print.ts';
import type { Trace } from './traces.ts';
import {
  hasNode,
  nodeOwnedPaths,
  readMadeFolders,
  removeEmptyFolders,
  resolveHome,
} from '../../client/home-paths.ts';
import type { ApiClient } from '../../client/types.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import {
  type NodeFindings,
  storedFindings,
  findingsWithoutKey,
  nodeFindings,
} from './node-findings.ts';
import { requireConsent } from '../output/questions.ts';

interface UninstallOptions {
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly force?: boolean;
}

/** A cancelled job's processes are gone within 5 s. Its node may be out of reach, though. */
const CANCEL_MS_MAX = 15_000;
const EXIT_INCOMPLETE = 1;

export function addUninstallCommand(program: CliCommand): void {
  program
    .subcommand(
      'uninstall',
      'remove all that meshwork has made, here and on other nodes; shows it and asks first',
    )
    .option(
      '-y, --yes',
      'do not ask; it still refuses while jobs run or changes have not come home',
    )
    .option('--dry-run', 'only show what would be removed')
    .option('--force', 'also end running jobs, and give up changes that have not come home')
    .example('meshwork uninstall --dry-run')
    .runs(uninstallCommand);
}

/**
 * `uninstall`. Starts a stopped daemon, which alone can tell the other nodes, and stops it if the
 * node is kept.
 */
async function uninstallCommand(context: CliContext, typed: UninstallOptions): Promise<number> {
  const { home, cliPath } = context;
  const interrupt = new AbortController();
  // Catch Ctrl-C, or it would leave a daemon running that was started only for this. A second one
  // exits at once.
  process.on('SIGINT', () =>
    interrupt.signal.aborted ? process.exit(signalExitCode('SIGINT')) : interrupt.abort(),
  );
  const options = { ...typed, interrupt: interrupt.signal };
  if (!hasNode(home)) return uninstall(context, options, null, () => findingsWithoutKey(home));
  // A daemon that is started only for this should accept no links. But an installed service would
  // keep the flags that say so for all later starts, so then none are given.
  const flags = (await installedService(home)) === null ? NO_LISTEN_FLAGS : [];
  const daemon = await ensureDaemon(home, 'cli', { cliPath, flags }).catch(messageOf);
  if (typeof daemon === 'string') {
    const loss = `the daemon does not start, so its jobs and changes are unknown, and no other node is told: ${daemon}`;
    const stored = await storedFindings(home);
    return uninstall(context, options, null, async () => ({
      ...stored,
      losses: [...stored.losses, loss],
    }));
  }
  const { api, started } = daemon;
  try {
    if (started) await linkNotices(api);
    return await uninstall(context, options, api, () => nodeFindings(api, home));
  } finally {
    if (started && !api.closed) {
      // Jobs outlive a daemon that crashed, and `down` would end them.
      if ((await nodeFindings(api, home)).jobs.length === 0)
        await bringDown(api, false).then(() => stopService(home));
      else if (flags.length > 0) await handOver(api);
    }
    api.close();
  }
}

async function uninstall(
  context: CliContext,
  {
    yes = false,
    dryRun = false,
    force = false,
    interrupt,
  }: UninstallOptions & { readonly interrupt: AbortSignal },
  api: ApiClient | null,
  find: () => Promise<NodeFindings>,
): Promise<number> {
  const found = await find();
  // Ctrl-C also ends the programs that this one runs, such as git, which is no fault of theirs.
  const ifInterrupted = (error: unknown): null => {
    if (interrupt.aborted) return null;
    throw error;
  };
  const outside = await tracesOf(context, found.roots, interrupt).catch(ifInterrupted);
  if (outside === null || interrupt.aborted) return interrupted('nothing was changed');
  const { traces, npm } = outside;
  const removes = [...found.removes, ...traces.map(({ what }) => what)];
  const notices = [...found.notices, ...outside.notices];
  const plan = { removes, losses: found.losses, notices, npm };
  const lines = [
    ...listed('This removes:', removes),
    ...listed('This work would be lost:', found.losses),
    ...notices.map((notice) => `! ${notice}`),
  ];
  if (!context.json) for (const line of lines) printLine(escapeControls(line));
  const last = npm === null ? [] : ['To remove the program itself, run:', npm];
  if (dryRun) {
    printAnswer(context, { removed: false, ...plan }, ['Nothing was changed.', ...last]);
    return 0;
  }
  if (!force) refuseLosses(found, context.json);
  if (!yes && removes.length > 0) {
    await requireConsent(context.json, 'Remove all this?');
    // Check again, since a job may have started while the user was being asked.
    if (!force) refuseLosses(await find(), true);
  }
  if (interrupt.aborted) return interrupted('nothing was changed');
  const reported = api === null ? [] : await leaveMesh(api, found.jobs, force);
  // Stop the service, or it would restart a daemon that failed during shutdown, which would
  // recreate its files.
  await stopService(context.home).catch(ifInterrupted);
  // The record of these goes with the node.
  const madeFolders = readMadeFolders(context.home);
  const faults: string[] = [];
  for (const { what, remove } of traces) {
    if (interrupt.aborted)
      return interrupted(`\`${cliCommand('uninstall')}\` removes the rest`, reported);
    try {
      const message = await remove();
      if (typeof message === 'string') reported.push(message);
      removeEmptyFolders(madeFolders);
    } catch (error) {
      faults.push(`! not removed: ${what}: ${messageOf(error)}`);
    }
  }
  // This process writes to the code cache when it exits, so the cache is deleted after that.
  process.on('exit', () => rmSync(codeCacheFolder() ?? '', { recursive: true, force: true }));
  const summary = removes.length === 0 ? 'There was nothing to remove.' : 'Removed.';
  const after = [...reported, ...faults].map((line) => escapeControls(line));
  const document = { removed: faults.length === 0, ...plan, notices: [...notices, ...after] };
  printAnswer(context, document, [...after, ...(faults.length === 0 ? [summary] : []), ...last]);
  return faults.length === 0 ? 0 : EXIT_INCOMPLETE;
}

/** @param reported what has been done so far, which the next run can't find out */
function interrupted(state: string, reported: readonly string[] = []): number {
  for (const line of [...reported, `interrupted; ${state}`]) printError(escapeControls(line));
  return signalExitCode('SIGINT');
}

const listed = (title: string, items: readonly string[]): string[] =>
  items.length === 0 ? [] : [title, ...items.map((item) => `  ${item}`)];

/**
 * Throws if uninstalling would lose work.
 * @param namesThem lists the losses, if the user has not seen them yet
 */
function refuseLosses({ losses }: NodeFindings, namesThem: boolean): void {
  if (losses.length === 0) return;
  const remedy = `Save it first, or give it up by \`${cliCommand('uninstall --force')}\``;
  const which = namesThem ? ` (${losses.join('; ')})` : '';
  throw new MeshError('refused', `work would be lost${which}; nothing was changed. ${remedy}`);
}

/**
 * What to remove on this machine, in order. The program and agents' settings stay if another node
 * is the default.
 */
async function tracesOf(context: CliContext, roots: readonly string[], interrupt: AbortSignal) {
  const { home, cliPath } = context;
  const { ownLineNotices, programTraces, removalLine, repositoryTraces, settingsTraces } =
    await import('./traces.ts');
  const service = await installedService(home);
  const what = `${service === null ? '' : `the service ${service.file}, and `}the node in ${home.path}: its daemon, key, logs and shims`;
  const node: Trace[] =
    service !== null || nodeOwnedPaths(home).length > 0
      ? [{ what, remove: () => removeNode(context) }]
      : [];
  const own = [...(await repositoryTraces(roots, interrupt)), ...node];
  const usual = resolveHome(undefined, process.env);
  if (usual.path !== home.path && existsSync(usual.identity))
    return {
      traces: own,
      npm: null,
      notices: [`the program and agents' settings stay for the node in ${usual.path}`],
    };
  const folder = dirname(dirname(cliPath));
  const traces = [...(await settingsTraces(folder)), ...own, ...programTraces(folder)];
  return { traces, npm: removalLine(folder), notices: ownLineNotices() };
}

/**
 * Ends the jobs, since a tree in use can't be deleted, then leaves the mesh.
 * @returns notices about the other nodes
 */
async function leaveMesh(
  api: ApiClient,
  jobs: readonly string[],
  givesUp: boolean,
): Promise<string[]> {
  for (const job of jobs)
    await api
      .call('cancel', { job })
      .catch(nullOn('job_finished'))
      .catch(nullOn('job_unreachable'));
  const deadlineMs = performance.now() + CANCEL_MS_MAX;
  for (const job of jobs)
    await api
      .call('wait', { job, wait_ms: Math.max(0, Math.ceil(deadlineMs - performance.now())) })
      .catch(nullOn('job_unreachable'));
  const left = await api.call('leave', { force: true, purge: true, gives_up: givesUp });
  await bringDown(api, false);
  // `already` means that the node was alone in its mesh.
  return 'already' in left ? [] : [...left.notices];
}
