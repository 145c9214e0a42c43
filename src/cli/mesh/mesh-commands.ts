import { Option } from 'commander';
import { countOf, MeshError, cliCommand } from '../../util/index.ts';
import { bringDown, ensureDaemon, stopService } from '../../client/daemon-control.ts';
import {
  type CliCommand,
  type CliContext,
  type EntryPoints,
  nullIfDown,
  collect,
} from '../command-context.ts';
import { marked, nameAndId, printAnswer, printError } from '../output/print.ts';
import { variablesOption } from '../project/variable-answers.ts';
import { checkUpFlags, conflictingFlags, flagWords, type UpOptions } from './up-flags.ts';
import { commandText } from '../argument-bytes.ts';
import { keepName } from '../../client/kept-name.ts';
import {
  noteLateVariables,
  noteWishOfFailedCommand,
  noteWishOfUp,
  wishNotices,
} from '../../client/network-wish.ts';
import type { ApiClient, StatusReport } from '../../client/types.ts';
import { restartCommand } from './restart-command.ts';
import { leaveCommand } from './leave-command.ts';
import { PEER_ADDRESS, inviteCommand, joinCommand } from './pairing-commands.ts';

const addDaemonFlags = (command: CliCommand): CliCommand =>
  command
    .option('--name <name>', "name of this node; default: the host's name")
    .option(
      '--listen <host:port>',
      'where other nodes connect; default: 0.0.0.0:47470, on all addresses',
    )
    .option('--peer <address>', `a node that mDNS does not find: ${PEER_ADDRESS}`, collect)
    .option('--mdns', 'use mDNS again after --no-mdns')
    .option('--no-mdns', 'do not use mDNS to announce this node and to find others')
    .option('--slots <n>', 'how many jobs may run here at once; default: one per core')
    .option(
      '--label <key=value>',
      'a label that `--need label:KEY=VALUE` finds; may be repeated',
      collect,
    )
    .ifItFails(noteWishOfFailedCommand);

export function addMeshCommands(program: CliCommand, entryPoints: EntryPoints): void {
  addUpCommand(program, entryPoints);
  addDownCommand(program);
  addPairingCommands(program);
  addLeaveCommand(program);
  addRestartCommand(program);
}

function addUpCommand(program: CliCommand, entryPoints: EntryPoints): void {
  addDaemonFlags(
    program
      .subcommand(
        'up',
        "start this node's daemon; the first start makes its identity and a mesh of one",
      )
      .option('--foreground', 'stay in the foreground and log to stderr')
      .addOption(new Option('--detached-child', 'internal: started by `up`').hideHelp()),
  )
    .example('meshwork up --name desk --label room=office')
    .runs((context, options: UpOptions) => upCommand(context, options, entryPoints));
}

function addDownCommand(program: CliCommand): void {
  program
    .subcommand('down', 'end all jobs, then the daemon')
    .option('--drain', 'let jobs finish first')
    .example('meshwork down --drain')
    .runs(downCommand);
}

function addPairingCommands(program: CliCommand): void {
  program
    .subcommand('invite', 'print a one-use token that lets one machine join this mesh')
    .option('--ttl <duration>', 'how long the token is valid, such as 5m; at most 24h', '10m')
    .option('--admin', 'let the new node invite and revoke nodes, too')
    .option(
      '--for <duration>',
      'end its membership after this time, such as 90d, if no admin can renew it',
    )
    .example('meshwork invite --ttl 5m')
    .runs(inviteCommand);
  program
    .subcommand('join', 'join the mesh of the node that made the token')
    .argument(
      '[token]',
      'better given on stdin or when asked, since other accounts can see it here',
    )
    .option('--name <name>', 'new name of this node')
    .option(
      '--peer <address>',
      `another address of the node that made the token: ${PEER_ADDRESS}`,
      collect,
    )
    .option('--submit-only', 'run no jobs of other nodes here')
    .addOption(variablesOption('the other nodes'))
    .addOption(
      new Option('--passing-peer <host:port>', 'internal: the end of a tunnel of `add`').hideHelp(),
    )
    .example('meshwork join')
    .runs(joinCommand);
}

function addLeaveCommand(program: CliCommand): void {
  program
    .subcommand('leave', 'take this node out of its mesh')
    .option('--copy', "give a copy of a node's files its own identity; the original stays a member")
    .option('--purge', 'then end the daemon and remove all files of this node')
    .option(
      '--force',
      'leave even if the others then have no admin, or --purge deletes only copies',
    )
    .example('meshwork leave')
    .runs(leaveCommand);
}

function addRestartCommand(program: CliCommand): void {
  const noPeer = new Option('--no-peer <address>', 'remove an address that --peer has given');
  // Commander would store its values as those of `--peer`.
  noPeer.negate = false;

  addDaemonFlags(
    program.subcommand(
      'restart',
      "restart this node's daemon with its earlier flags and those given here; jobs run on meanwhile",
    ),
  )
    .addOption(noPeer.argParser(collect))
    .example('meshwork restart --slots 4')
    .runs(restartCommand);
}

const modeWords = ({ foreground, detachedChild }: UpOptions): string[] => [
  ...(foreground === true ? ['--foreground'] : []),
  ...(detachedChild === true ? ['--detached-child'] : []),
];

export async function upCommand(
  context: CliContext,
  options: UpOptions,
  entryPoints: Pick<EntryPoints, 'runDaemon'>,
): Promise<number | void> {
  const words = [...modeWords(options), ...flagWords(options)];
  const restoreNetworkLimits = await noteWishOfUp(context.home, words);
  try {
    if (options.foreground === true) return await entryPoints.runDaemon(context.home, options);
    return await startInBackground(context, options);
  } catch (error) {
    restoreNetworkLimits();
    throw error;
  }
}

/** Starts the daemon. If one runs already, it must have the flags that are given. */
async function startInBackground(context: CliContext, options: UpOptions): Promise<void> {
  checkUpFlags(options);
  const { home, cliPath } = context;
  // `up` is the way out of a restart that is stuck.
  const launch = { cliPath, flags: flagWords(options), ignoresRestart: true };
  const { api, started } = await ensureDaemon(home, launch);

  let status: StatusReport;
  try {
    if (!started) await requireFlags(context, api, options);
    status = await api.call('status', {});
  } finally {
    api.close();
  }

  const nameNotices = await keepName(home, options.name);
  const notices = [...status.notices, ...nameNotices, ...(await wishNotices(home))];

  const { daemon_pid, local_node, mesh_id, nodes } = status;
  const { name = '?', addresses = [] } = nodes.find(({ id }) => id === local_node) ?? {};
  const what = started ? 'started' : 'already running';
  printAnswer(context, { started, daemon_pid, local_node, mesh_id, addresses, notices }, [
    `${what}: ${nameAndId(name, local_node)}, pid ${daemon_pid}, ${addresses.join(', ')}`,
    ...marked(notices),
  ]);
}

async function requireFlags(
  { home }: CliContext,
  api: ApiClient,
  options: UpOptions,
): Promise<void> {
  const settings = await api.call('settings', {});
  const differing = conflictingFlags(options, settings);
  if (differing.length === 0) return noteLateVariables(home, settings);

  const text = `the daemon runs already (pid ${api.daemon.pid}) with ${differing.join(', ')}; nothing was changed`;
  const remedy = `\`${cliCommand(`restart ${commandText(flagWords(options))}`)}\` gives it these flags, and jobs run on`;
  throw new MeshError('already_running', `${text}: ${remedy}`);
}

/**
 * `down`: ends the daemon; `drain` lets jobs finish first. The service restarts it only at the next
 * boot or login.
 */
async function downCommand(
  context: CliContext,
  { drain = false }: { readonly drain?: boolean },
): Promise<void> {
  const api = await context.connect().catch(nullIfDown);
  if (api !== null && drain) await warnOfEndlessJobs(api);
  const jobsEnded = api === null ? 0 : await bringDown(api, drain);
  const startsAgainAt = await stopService(context.home);

  const ended = jobsEnded > 0 ? `, ${countOf(jobsEnded, 'job')} ended` : '';
  const again = `its service starts it again at the next ${startsAgainAt}: \`${cliCommand('service uninstall')}\` ends that`;
  printAnswer(
    context,
    { stopped: api !== null, jobs_ended: jobsEnded, starts_again: startsAgainAt },
    [
      api === null ? 'no daemon is running' : `stopped (pid ${api.daemon.pid})${ended}`,
      ...(startsAgainAt === null ? [] : [again]),
    ],
  );
}

/**
 * Warns of jobs that `down --drain` may wait for forever: those without a slot (shells, servers,
 * `ports open`).
 */
async function warnOfEndlessJobs(api: ApiClient): Promise<void> {
  const [{ local_node: self }, { jobs }] = await Promise.all([
    api.call('status', {}),
    api.call('jobs', { all: false }),
  ]);
  for (const { job, command, slotless, origin_id: origin, executed_on_id: executor } of jobs)
    if (slotless === true && (origin === self || executor === self))
      printError(
        `waits for \`${command}\`, which may not end by itself: \`${cliCommand(`cancel ${job}`)}\` ends it`,
      );
}
