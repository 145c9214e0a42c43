// `upgrade`: finds out what each node would do, restarts this node if its daemon is older, sends the
// package that runs here to the others, one after the other, and reports what became of each.
import { dirname } from 'node:path';
import { Option } from 'commander';
import {
  cliCommand,
  isOlderVersion,
  MeshError,
  namesOf,
  nothingChanged,
  VERSION,
} from '../../util/index.ts';
import { waitUntil } from '../../platform/pause.ts';
import type { UpgradeResult } from '../../protocol/mesh/upgrade.ts';
import { PROTOCOL } from '../../protocol/version.ts';
import { linkNotices } from '../../client/link-reports.ts';
import { requireNode, isAdminHere } from '../../client/nodes.ts';
import { requireWholePackage } from '../../client/program-folder.ts';
import type { ApiClient, NodeReport, StatusReport } from '../../client/types.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { printAnswer, printError } from '../output/print.ts';
import {
  settleVariables,
  type VariablesFlag,
  variablesOption,
} from '../project/variable-answers.ts';
import { warnOfForegroundJobs } from './foreground-jobs.ts';
import { RECHECK_MS, installUpgrade } from './install-upgrade.ts';
import { restartDaemon } from './restart-command.ts';
import { offerPackage, type OwnPackage, ownPackageOf, upgradeNode } from './send-upgrade.ts';

/** How long this node's new daemon may take to link a node that the last one had a link to. */
const RELINK_MS_MAX = 30_000;
const UP_TO_DATE: readonly string[] = [
  'upgraded',
  'same',
  'newer',
] satisfies UpgradeResult['outcome'][];

const OWN_ANSWERS =
  'each machine that submits commands needs its own answer about secret variables: `meshwork secrets send --variables` or `meshwork secrets skip --variables` there gives it';

type Report = (node: NodeReport, result: UpgradeResult) => void;

interface Plan {
  /** This node, if its daemon is older than this program. */
  readonly ownNode: NodeReport | null;
  /** The other nodes that would take the package. */
  readonly willing: readonly NodeReport[];
  /** All other nodes that are meant. */
  readonly others: readonly NodeReport[];
  readonly isAlone: boolean;
}

interface UpgradeOptions extends VariablesFlag {
  readonly install?: string;
  readonly prove?: boolean;
}

export function addUpgradeCommand(program: CliCommand): void {
  program
    .subcommand(
      'upgrade',
      'bring this program to all nodes, this one included; jobs in the background run on',
    )
    .argument('[node...]', 'names, or starts of ids; default: all nodes')
    .addOption(variablesOption('the named nodes, or else those without an answer,'))
    .addOption(
      new Option(
        '--install <ticket>',
        'internal: started by the daemon that got a package',
      ).hideHelp(),
    )
    .addOption(new Option('--prove', 'internal: started by the daemon of a new build').hideHelp())
    .example('meshwork upgrade tower laptop')
    .runs(async (context, nodes: string[], options: UpgradeOptions) => {
      const { install, prove } = options;
      if (prove === true) return (await import('./build-proof.ts')).proveBuild(context.cliPath);
      return install === undefined
        ? upgradeCommand(context, nodes, options)
        : installUpgrade(context, install);
    });
}

/** @returns 1 if a node still has an older program */
async function upgradeCommand(
  context: CliContext,
  names: readonly string[],
  flag: VariablesFlag,
): Promise<number> {
  const root = dirname(dirname(context.cliPath));
  const ownPackage = ownPackageOf(root);
  const results: (UpgradeResult & { node: string; name: string; ok: boolean })[] = [];
  const report: Report = ({ id, name }, result) => {
    results.push({ node: id, name, ok: UP_TO_DATE.includes(result.outcome), ...result });
    if (!context.json) printAnswer(context, result, [`${name} ${result.message}`]);
  };

  const { ownNode, others, willing, isAlone } = await withApi(context.connect, async (api) => {
    if (isOlder(api)) requireWholePackage(root);
    const plan = await planUpgrade(api, names, ownPackage, report);
    const ids = [plan.ownNode ?? [], plan.willing].flat().map(({ id }) => id);
    await warnOfForegroundJobs(api, ids, context.json);
    return plan;
  });

  if (ownNode !== null) report(ownNode, await restartOwnNode(context, ownNode));
  await withApi(context.connect, async (api) => {
    for (const node of willing) {
      const result = await upgradeNode(api, await onceLinked(api, node), ownPackage);
      report(node, result);
    }
  });

  const lines = isAlone ? ['this mesh has no other node'] : [];
  printAnswer(context, { version: VERSION, nodes: results }, lines);

  const named = names.length === 0 ? [] : others.map(({ id }) => id);
  const isOnlyThisNode = names.length > 0 && others.length === 0;
  const exitCode = await settleVariables(context, isOnlyThisNode ? {} : flag, named);
  const hasUpgraded = results.some(({ outcome }) => outcome === 'upgraded');
  if (hasUpgraded && !isAlone && !context.json) printError(OWN_ANSWERS);
  return results.every(({ ok }) => ok) ? exitCode : 1;
}

const isOlder = ({ daemon }: ApiClient): boolean =>
  daemon.protocol < PROTOCOL || isOlderVersion(daemon.version, VERSION);

/**
 * Changes nothing, and reports the nodes that will stay as they are.
 * @throws MeshError `not_permitted` if this node is no admin
 */
async function planUpgrade(
  api: ApiClient,
  names: readonly string[],
  ownPackage: OwnPackage,
  report: Report,
): Promise<Plan> {
  // Right after a `restart`, the first dials are still under way.
  if (api.daemon.protocol === PROTOCOL) await linkNotices(api);
  const status = await api.call('status', {});
  const ownNode = isOlder(api) ? requireNode(status.local_node, status) : null;
  const others = otherNodes(names, status, ownNode !== null);
  if (others.length > 0) requireAdmin(status, ownNode !== null);

  const offers = others.map((node) => ({ node, answer: offerPackage(api, node, ownPackage) }));
  const willing: NodeReport[] = [];
  for (const { node, answer } of offers) {
    const result = await answer;
    if (result.outcome === 'pending') willing.push(node);
    else report(node, result);
  }
  return { ownNode, others, willing, isAlone: names.length === 0 && others.length === 0 };
}

function otherNodes(
  names: readonly string[],
  status: StatusReport,
  isDaemonOlder: boolean,
): NodeReport[] {
  if (names.length === 0)
    return status.nodes.filter(({ id, state }) => id !== status.local_node && state !== 'left');

  const named = names.flatMap((name) => {
    const node = requireNode(name, status);
    if (node.id !== status.local_node) return node;
    if (isDaemonOlder) return [];
    const text = `${name} is this node`;
    const remedy = `\`${cliCommand('restart')}\` gives its daemon this program`;
    throw nothingChanged('bad_argument', text, remedy);
  });
  return [...new Set(named)];
}

function requireAdmin(status: StatusReport, isDaemonOlder: boolean): void {
  if (isAdminHere(status)) return;

  const admins = status.nodes.filter(({ roles }) => roles.includes('admin'));
  const where = admins.length === 0 ? 'an admin' : namesOf(admins.map(({ name }) => name));
  const remedy = `Install the package on ${where}, and run \`meshwork upgrade\` there`;
  const alone = isDaemonOlder ? `. \`${cliCommand('restart')}\` upgrades only this node` : '';
  const text = 'this node is no admin, so it cannot upgrade the mesh';
  throw nothingChanged('not_permitted', text, `${remedy}${alone}`);
}

/** @throws MeshError unless this node then runs this program; no other node was changed */
async function restartOwnNode(
  context: CliContext,
  { version }: NodeReport,
): Promise<UpgradeResult> {
  const { api } = await restartDaemon(context, {});
  api.close();
  if (!isOlder(api)) {
    const message = `was restarted, and went from version ${version} to ${api.daemon.version}`;
    return { outcome: 'upgraded', message };
  }

  const text = `something else starts this node's daemon, and has started version ${api.daemon.version} again; no node was changed. Have it start ${context.cliPath}`;
  throw new MeshError('refused', text);
}

/** The node as it is now. It may lack its link if this node has just been restarted. */
async function onceLinked(api: ApiClient, node: NodeReport): Promise<NodeReport> {
  const look = async (): Promise<NodeReport> =>
    (await api.call('status', {})).nodes.find(({ id }) => id === node.id) ?? node;
  await waitUntil(async () => (await look()).reachable, RECHECK_MS, RELINK_MS_MAX);
  return look();
}
