import { existsSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { escapeControls, messageOf, nothingChanged, nullOn, cliCommand } from '../../util/index.ts';
import { codeCacheFolder } from '../../platform/code-cache.ts';
import { ifThere } from '../../platform/files/if-there.ts';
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
import { marked, printAnswer, printLine } from '../output/print.ts';
import type { Trace } from './traces.ts';
import {
  hasNode,
  nodeOwnedPaths,
  readMadeFolders,
  removeEmptyFolders,
  resolveHome,
} from '../../client/home-paths.ts';
import type { ApiClient, Home } from '../../client/types.ts';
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

interface LeavingNode {
  /** Null if the node has no daemon that could tell the other nodes. */
  readonly api: ApiClient | null;
  readonly find: () => Promise<NodeFindings>;
}

/** What the user is shown first. `--json` prints these fields. */
interface Plan extends Pick<NodeFindings, 'removes' | 'losses' | 'notices'> {
  /** The command that removes the program itself, if a package manager has installed it. */
  readonly npm: string | null;
}

type MachineTraces = Pick<Plan, 'notices' | 'npm'> & { readonly traces: readonly Trace[] };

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
      'do not ask; it still refuses while jobs run or changes await copying back',
    )
    .option('--dry-run', 'only show what would be removed')
    .option('--force', 'also end running jobs, and discard changes not yet copied back')
    .example('meshwork uninstall --dry-run')
    .runs(uninstallCommand);
}

/**
 * Starts a stopped daemon, which alone can tell the other nodes, and stops it if the node is kept.
 * Ctrl-C ends it at once: the next run finds what is left.
 */
async function uninstallCommand(context: CliContext, options: UninstallOptions): Promise<number> {
  const { home, cliPath } = context;
  const uninstallWith = (node: LeavingNode) => uninstall(context, options, node);
  if (!hasNode(home)) return uninstallWith({ api: null, find: () => findingsWithoutKey(home) });

  // A daemon that is started only for this should accept no links. But an installed service would
  // keep the flags that say so for all later starts, so then none are given.
  const flags = (await installedService(home)) === null ? NO_LISTEN_FLAGS : [];
  const daemonOrFault = await ensureDaemon(home, { cliPath, flags }).catch(messageOf);
  if (typeof daemonOrFault === 'string')
    return uninstallWith(await nodeThatCannotStart(home, daemonOrFault));

  const { api, started } = daemonOrFault;
  try {
    // The notices don't matter here, but this waits until the links stand.
    if (started) await linkNotices(api);
    return await uninstallWith({ api, find: () => nodeFindings(api, home) });
  } finally {
    if (started && !api.closed) await endStartedDaemon(api, home, flags);
    api.close();
  }
}

async function nodeThatCannotStart(home: Home, why: string): Promise<LeavingNode> {
  const loss = `the daemon does not start, so its jobs and changes are unknown, and no other node is told: ${why}`;
  const stored = await storedFindings(home);
  return { api: null, find: async () => ({ ...stored, losses: [...stored.losses, loss] }) };
}

async function endStartedDaemon(api: ApiClient, home: Home, noListenFlags: readonly string[]) {
  // Jobs outlive a daemon that crashed, and `down` would end them.
  const { jobs } = await nodeFindings(api, home);
  if (jobs.length === 0) {
    await bringDown(api);
    await stopService(home);
  } else if (noListenFlags.length > 0) await handOver(api);
}

async function uninstall(
  context: CliContext,
  { yes = false, dryRun = false, force = false }: UninstallOptions,
  { api, find }: LeavingNode,
): Promise<number> {
  const found = await find();
  const onMachine = await tracesOf(context, found.roots);

  const plan = planOf(found, onMachine);
  if (!context.json) printPlan(plan);
  if (dryRun) return reportDryRun(context, plan);

  if (!force) refuseLosses(found, { namesThem: context.json });
  if (!yes && plan.removes.length > 0) {
    await requireConsent(context.json, 'Remove all this?');
    // Check again, since a job may have started while the user was being asked.
    if (!force) refuseLosses(await find(), { namesThem: true });
  }

  const meshNotices = api === null ? [] : await leaveMesh(api, found.jobs, force);
  // Stop the service, or it would restart a daemon that failed during shutdown, which would
  // recreate its files.
  await stopService(context.home);
  const { messages, faults } = await removeTraces(onMachine.traces, context.home);

  // This process writes to the code cache when it exits, so the cache is deleted after that.
  process.on('exit', removeCodeCache);
  return reportRemoval(context, plan, [...meshNotices, ...messages], faults);
}

/** Another node of this account may write to the cache meanwhile, and then keeps it. */
function removeCodeCache(): void {
  ifThere(() => rmSync(codeCacheFolder() ?? '', { recursive: true, force: true }), ['ENOTEMPTY']);
}

function planOf(found: NodeFindings, { traces, notices, npm }: MachineTraces): Plan {
  return {
    removes: [...found.removes, ...traces.map(({ what }) => what)],
    losses: found.losses,
    notices: [...found.notices, ...notices],
    npm,
  };
}

function printPlan({ removes, losses, notices }: Plan): void {
  const lines = [
    ...listed('This removes:', removes),
    ...listed('This work would be lost:', losses),
    ...marked(notices),
  ];
  for (const line of lines) printLine(escapeControls(line));
}

/** Goes on after a trace that can't be removed. */
async function removeTraces(traces: readonly Trace[], home: Home) {
  // The record of these goes with the node.
  const madeFolders = readMadeFolders(home);

  const messages: string[] = [];
  const faults: string[] = [];
  for (const { what, remove } of traces) {
    try {
      const message = await remove();
      if (typeof message === 'string') messages.push(message);
      removeEmptyFolders(madeFolders);
    } catch (error) {
      faults.push(`! not removed: ${what}: ${messageOf(error)}`);
    }
  }
  return { messages, faults };
}

function reportDryRun(context: CliContext, plan: Plan): number {
  const lines = ['Nothing was changed.', ...programAdvice(plan)];
  printAnswer(context, { removed: false, ...plan }, lines);
  return 0;
}

/** @returns the exit code */
function reportRemoval(
  context: CliContext,
  plan: Plan,
  done: readonly string[],
  faults: readonly string[],
): number {
  const isComplete = faults.length === 0;
  const news = [...done, ...faults].map((line) => escapeControls(line));
  const document = { removed: isComplete, ...plan, notices: [...plan.notices, ...news] };

  const summary = plan.removes.length === 0 ? 'There was nothing to remove.' : 'Removed.';
  const lines = isComplete ? [...news, summary] : news;
  printAnswer(context, document, [...lines, ...programAdvice(plan)]);
  return isComplete ? 0 : EXIT_INCOMPLETE;
}

const programAdvice = ({ npm }: Plan): string[] =>
  npm === null ? [] : ['To remove the program itself, run:', npm];

const listed = (title: string, items: readonly string[]): string[] =>
  items.length === 0 ? [] : [title, ...items.map((item) => `  ${item}`)];

/** @param namesThem lists the losses, if the user has not seen them yet */
function refuseLosses(
  { losses }: NodeFindings,
  { namesThem }: { readonly namesThem: boolean },
): void {
  if (losses.length === 0) return;
  const remedy = `Save it first, or give it up by \`${cliCommand('uninstall --force')}\``;
  const which = namesThem ? ` (${losses.join('; ')})` : '';
  throw nothingChanged('refused', `work would be lost${which}`, remedy);
}

/**
 * What to remove on this machine, in order. The program and agents' settings stay if another node
 * is the default.
 */
async function tracesOf(context: CliContext, roots: readonly string[]): Promise<MachineTraces> {
  const { userLineNotices, programTraces, removalLine, repositoryTraces, settingsTraces } =
    await import('./traces.ts');
  const ofNode = await nodeTraces(context);
  const ofThisHome = [...(await repositoryTraces(roots)), ...ofNode];

  const defaultHome = resolveHome(undefined, process.env);
  if (defaultHome.path !== context.home.path && existsSync(defaultHome.identity)) {
    const notices = [`the program and agents' settings stay for the node in ${defaultHome.path}`];
    return { traces: ofThisHome, npm: null, notices };
  }

  const packageFolder = dirname(dirname(context.cliPath));
  const traces = [
    ...(await settingsTraces(packageFolder)),
    ...ofThisHome,
    ...programTraces(packageFolder),
  ];
  return { traces, npm: removalLine(packageFolder), notices: userLineNotices() };
}

async function nodeTraces(context: CliContext): Promise<Trace[]> {
  const { home } = context;
  const service = await installedService(home);
  if (service === null && nodeOwnedPaths(home).length === 0) return [];

  const node = `the node in ${home.path}: its daemon, key, logs and shims`;
  const what = service === null ? node : `the service ${service.file}, and ${node}`;
  return [{ what, remove: () => removeNode(context) }];
}

/**
 * Ends the jobs, since a tree in use can't be deleted, then leaves the mesh.
 * @returns notices about the other nodes
 */
async function leaveMesh(
  api: ApiClient,
  jobs: readonly string[],
  givesUpOnlyCopies: boolean,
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

  const left = await api.call('leave', { force: true, purge: true, gives_up: givesUpOnlyCopies });
  await bringDown(api);
  // `already` means that the node was alone in its mesh.
  return 'already' in left ? [] : [...left.notices];
}
