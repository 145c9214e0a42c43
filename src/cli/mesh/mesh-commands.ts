// The commands `up`, `down`, `restart`, `invite`, `join` and `leave`.
import { Option } from 'commander';
import { constants, copyFileSync, existsSync } from 'node:fs';
import type { Readable } from 'node:stream';
import {
  countOf,
  DAY_MS,
  durationMs,
  formatDuration,
  hasCode,
  INSTALL_LINE,
  MeshError,
  cliCommand,
  parseDuration,
} from '../../util/index.ts';
import {
  bringDown,
  checkSettings,
  ensureDaemon,
  installedService,
  saveName,
  waitForExit,
  stopService,
} from '../../client/daemon-control.ts';
import {
  type CliCommand,
  type CliContext,
  type CliParts,
  askDaemon,
  nullIfDown,
  collect,
  withApi,
  withDaemon,
} from '../command-context.ts';
import { nameAndId, printAnswer, printError, printReport } from '../output.ts';
import { INVITE_TTL_MS_MAX } from '../../protocol/limits.ts';
import {
  checkUpFlags,
  conflictingFlags,
  daemonFlagsOf,
  flagWords,
  type UpOptions,
  withFlags,
} from './up-flags.ts';
import { commandText } from '../argument-bytes.ts';
import { removeHome, uncheckedWork } from '../../client/home-paths.ts';
import { keepName } from '../../client/kept-name.ts';
import type { ApiClient, ApiResults } from '../../client/types.ts';
import { pollFor } from '../../platform/pause.ts';

const TTL_MS_MIN = 1000;
/** Longer than any valid address. */
const PEER_CHARS_MAX = 300;
const TERM_DAYS_MIN = 1;
const TERM_DAYS_MAX = 3650;

const PEER_ADDRESS = 'HOST:PORT, or ssh://[USER@]HOST if only ssh reaches it; may be repeated';

const addDaemonFlags = (command: CliCommand): CliCommand =>
  command
    .option('--name <name>', "name of this node; default: the host's name")
    .option(
      '--listen <host:port>',
      'where other nodes connect; default: 0.0.0.0:47470, on all addresses',
    )
    .option('--peer <address>', `a node that mDNS does not find: ${PEER_ADDRESS}`, collect)
    .option('--no-mdns', 'do not use mDNS to announce this node and to find others')
    .option('--slots <n>', 'how many jobs may run here at once; default: one per core')
    .option(
      '--label <key=value>',
      'a label that `--need label:KEY=VALUE` finds; may be repeated',
      collect,
    );

export function addMeshCommands(program: CliCommand, parts: CliParts): void {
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
    .runs((context, options: UpOptions) =>
      options.foreground === true
        ? parts.runDaemon(context.home, options)
        : upCommand(context, options),
    );
  program
    .subcommand('down', 'end all jobs, then the daemon')
    .option('--drain', 'let jobs finish first')
    .example('meshwork down --drain')
    .runs(downCommand);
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
    .addOption(
      new Option('--passing-peer <host:port>', 'internal: the end of a tunnel of `add`').hideHelp(),
    )
    .example('meshwork join')
    .runs(joinCommand);
  program
    .subcommand('leave', 'take this node out of its mesh')
    .option('--purge', 'then end the daemon and remove all files of this node')
    .option(
      '--force',
      'leave even if the others then have no admin, or --purge deletes only copies',
    )
    .example('meshwork leave')
    .runs(leaveCommand);
  addDaemonFlags(
    program.subcommand(
      'restart',
      "restart this node's daemon with its earlier flags and those given here; jobs run on meanwhile",
    ),
  )
    .example(INSTALL_LINE)
    .runs(restartCommand);
}

/** `up`: starts the daemon. If one runs already, it must have the flags that are given. */
async function upCommand(context: CliContext, options: UpOptions): Promise<void> {
  checkUpFlags(options);
  const flags = flagWords(options);
  const { api, started } = await ensureDaemon(context.home, 'cli', {
    cliPath: context.cliPath,
    flags,
  });
  const asked = started
    ? api.call('status', {})
    : requireFlags(api, options).then(() => api.call('status', {}));
  const {
    daemon_pid,
    local_node,
    mesh_id,
    nodes,
    notices: ofDaemon,
  } = await asked.finally(() => api.close());
  const notices = [...ofDaemon, ...(await keepName(context.home, options.name))];
  const { name = '?', addresses = [] } = nodes.find(({ id }) => id === local_node) ?? {};
  const what = started ? 'started' : 'already running';
  printAnswer(context, { started, daemon_pid, local_node, mesh_id, addresses, notices }, [
    `${what}: ${nameAndId(name, local_node)}, pid ${daemon_pid}, ${addresses.join(', ')}`,
    ...notices.map((notice) => `! ${notice}`),
  ]);
}

async function requireFlags(api: ApiClient, options: UpOptions): Promise<void> {
  const differing = conflictingFlags(options, await api.call('settings', {}));
  if (differing.length === 0) return;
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
  const startsAgain = await stopService(context.home);
  const ended = jobsEnded > 0 ? `, ${countOf(jobsEnded, 'job')} ended` : '';
  const again = `its service starts it again at the next ${startsAgain}: \`${cliCommand('service uninstall')}\` ends that`;
  printAnswer(
    context,
    { stopped: api !== null, jobs_ended: jobsEnded, starts_again: startsAgain },
    [
      api === null ? 'no daemon is running' : `stopped (pid ${api.daemon.pid})${ended}`,
      ...(startsAgain === null ? [] : [again]),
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

type InviteOptions = { readonly ttl?: string; readonly admin?: boolean; readonly for?: string };

/**
 * `invite`: prints just the token on stdout, and on stderr how to use it. `for` limits the
 * membership.
 */
async function inviteCommand(context: CliContext, options: InviteOptions): Promise<void> {
  const termMs = options.for === undefined ? undefined : termOf(options.for);
  const ttl = parseDuration(options.ttl ?? '10m');
  if (!ttl.ok) throw new MeshError('bad_argument', `--ttl: ${ttl.error}; no token was made`);
  if (ttl.value < TTL_MS_MIN || ttl.value > INVITE_TTL_MS_MAX) {
    const range = `a token lasts from ${formatDuration(TTL_MS_MIN)} to ${formatDuration(INVITE_TTL_MS_MAX)}`;
    throw new MeshError('bad_argument', `--ttl ${options.ttl}: ${range}; no token was made`);
  }
  const invite = await withDaemon(context, (api) =>
    api.call('invite', { ttl_ms: ttl.value, admin: options.admin === true, term_ms: termMs }),
  );
  if (invite.term_ms !== termMs) {
    const text = `this node's daemon is of an earlier release, which knows no --for: run \`${cliCommand('restart')}\``;
    throw new MeshError(
      'refused',
      `${text}. The token that it made is not shown, and ends by itself`,
    );
  }
  const { token, expires_in_s, notices } = invite;
  printReport(context, { token, expires_in_s, notices }, () => token);
  const hint = `on the other machine, within ${formatDuration(expires_in_s * 1000)}: run \`meshwork join\` and paste it`;
  if (!context.json) for (const line of [hint, ...notices]) process.stderr.write(`${line}\n`);
}

/**
 * Reads the value of `--for`.
 * @returns milliseconds
 */
function termOf(text: string): number {
  const ms = durationMs(text);
  if (ms !== null && ms >= TERM_DAYS_MIN * DAY_MS && ms <= TERM_DAYS_MAX * DAY_MS)
    return Math.round(ms);
  const range = `give ${TERM_DAYS_MIN}d to ${TERM_DAYS_MAX}d, such as 90d`;
  throw new MeshError('bad_argument', `--for ${text}: ${range}; no token was made`);
}

interface JoinOptions {
  readonly name?: string;
  readonly peer?: readonly string[];
  readonly passingPeer?: string;
  readonly submitOnly?: boolean;
}

/**
 * `join`: without `word`, reads the token from stdin. Starts the daemon, or restarts it if `--name`
 * is a new name.
 */
async function joinCommand(
  context: CliContext,
  word: string | undefined,
  options: JoinOptions,
): Promise<void> {
  const badPeer = options.peer?.find((peer) => peer === '' || peer.length > PEER_CHARS_MAX);
  if (badPeer !== undefined) {
    const what = badPeer === '' ? 'is empty' : `has ${badPeer.length} characters`;
    throw new MeshError(
      'bad_argument',
      `--peer ${what}: give HOST:PORT or ssh://[USER@]HOST; nothing was changed`,
    );
  }
  const token = await tokenOf(word, () => process.stdin);
  const { name, passingPeer } = options;
  const params = {
    token,
    peers: [...(options.peer ?? [])],
    submit_only: options.submitOnly === true,
    ...(passingPeer === undefined ? {} : { passing_peers: [passingPeer] }),
    ...(name === undefined ? {} : { name }),
  };
  if (name !== undefined) await checkSettings(context.home, { name });
  const joined = await withDaemon(context, (api) => api.call('join', params), {
    flags: name === undefined ? [] : flagWords({ name }),
  });
  if (name !== undefined && joined.already !== true) {
    await saveName(context.home.config, name);
    if ((await askDaemon(context.connect, 'settings', {})).name !== name) {
      (await restartDaemon(context, { name })).api.close();
    }
  }
  printAnswer(context, joined, [
    ...(joined.already === true
      ? []
      : [`joined the mesh of ${joined.inviter} (${joined.inviter_id.slice(0, 8)})`]),
    ...joined.notices,
  ]);
}

interface LeaveOptions {
  readonly purge?: boolean;
  readonly force?: boolean;
}

/**
 * Flags for a daemon that is started only to leave the mesh: it accepts no links and connects to
 * its peers itself.
 */
export const NO_LISTEN_FLAGS = ['--listen', '127.0.0.1:0', '--no-mdns'];

/**
 * `leave`: takes this node out of its mesh, into one of its own with a new key. `--purge` then
 * removes the node.
 */
async function leaveCommand(context: CliContext, options: LeaveOptions): Promise<void> {
  const { purge = false, force = false } = options;
  if (purge && !existsSync(context.home.identity)) {
    if (!force) refuseUncheckedWork(context);
    const nothing = { left_mesh_id: null, mesh_id: null, notices: [], purged: true };
    const rest = existsSync(context.home.path) ? [await removeNode(context)] : [];
    return printAnswer(context, nothing, [`there is no node in ${context.home.path}`, ...rest]);
  }
  const isPassing = purge && !(await isDaemonRunning(context));
  // A daemon started only for this gets NO_LISTEN_FLAGS, unless a service would keep them for later
  // starts.
  const flags = isPassing && (await installedService(context.home)) === null ? NO_LISTEN_FLAGS : [];
  const leave = (api: ApiClient) => api.call('leave', { force, purge });
  const left = await withDaemon(context, leave, { flags, isPassing, staysUp: !isPassing }).catch(
    (error: unknown) => leaveWithoutDaemon(context, options, error),
  );
  const wasAlone = 'already' in left;
  const renewed = wasAlone
    ? 'it has a new key now'
    : 'this node is a mesh of one again, with a new key';
  const after = purge ? await removeNode(context) : renewed;
  printAnswer(context, { ...left, purged: purge }, [
    ...(wasAlone ? [] : ['left the mesh']),
    ...left.notices,
    after,
  ]);
}

function refuseUncheckedWork({ home }: CliContext): void {
  const loss = uncheckedWork(home);
  if (loss === null) return;
  const remedy = `\`${cliCommand('leave --purge --force')}\` gives them up`;
  throw new MeshError('refused', `${loss}. Nothing was changed. ${remedy}`);
}

/**
 * Lets `--purge --force` go on if the daemon can't start, such as on a full disk. Otherwise throws
 * the error.
 */
async function leaveWithoutDaemon(
  context: CliContext,
  { purge, force }: LeaveOptions,
  error: unknown,
) {
  if (purge !== true || !(error instanceof MeshError) || (await isDaemonRunning(context)))
    throw error;
  if (force !== true && error.code === 'refused') {
    const stopped = `This node is stopped: \`${cliCommand('up')}\` starts it`;
    throw new MeshError(error.code, `${error.message}. ${stopped}`, error);
  }
  if (force === true) {
    const notices = [
      'no other node could be told: they see this one as unreachable until an admin revokes it',
    ];
    return { left_mesh_id: null, mesh_id: null, notices };
  }
  const remedy = `\`${cliCommand('leave --purge --force')}\` removes this node without telling the others`;
  throw new MeshError(error.code, `${error.message.replace(/\.$/, '')}. ${remedy}`, error);
}

const isDaemonRunning = (context: CliContext): Promise<boolean> =>
  withApi(context.connect, () => Promise.resolve(true)).catch(
    (error: unknown) => !hasCode(error, 'daemon_not_running'),
  );

/**
 * Ends the daemon and its service, and removes the node's files.
 * @returns what was removed, for people
 */
export async function removeNode(context: CliContext): Promise<string> {
  const { home } = context;
  if (await isDaemonRunning(context)) await bringDown(await context.connect(), false);
  const service = await installedService(home);
  await service?.host.stop();
  const copy = service?.hasForeignFile === true ? copyAside(service.file) : null;
  await service?.remove();
  const stays = removeHome(home);
  const removed =
    stays === null
      ? `removed ${home.path}`
      : `removed all of this node in ${home.path}; the folder stays: ${stays}`;
  return copy === null
    ? removed
    : `${removed}. The service was changed by hand, so its text is kept in ${copy}`;
}

/**
 * Copies a service's file to a new name, which no service manager reads.
 * @returns that name
 */
function copyAside(file: string): string {
  const copy = `${file}.edited-${Date.now()}`;
  copyFileSync(file, copy, constants.COPYFILE_EXCL);
  return copy;
}

/** Longer than any token with all its addresses. */
const TOKEN_CHARS_MAX = 4096;

/**
 * The token for `join`. If `word` is missing or `-`, the token is read from stdin, which other
 * accounts can't see.
 */
export async function tokenOf(
  word: string | undefined,
  stdin: () => Readable & { isTTY?: boolean },
): Promise<string> {
  const token = word === undefined || word === '-' ? await readToken(stdin()) : word;
  if (token === '') {
    const text = `no token was given; nothing was changed. Type \`${cliCommand('join')}\` at a terminal and paste the line that \`meshwork invite\` printed, or pipe it in`;
    throw new MeshError('bad_token', text);
  }
  if (token.length <= TOKEN_CHARS_MAX) return token;
  const remedy = 'Copy again the line that `meshwork invite` printed';
  throw new MeshError('bad_token', `the token is too long; nothing was changed. ${remedy}`);
}

/**
 * Reads the token from stdin, asking for it at a terminal. Does not wait for the end of stdin,
 * which may stay open.
 */
async function readToken(stdin: Readable & { isTTY?: boolean }): Promise<string> {
  if (stdin.isTTY === true) process.stderr.write('Token, as `meshwork invite` printed it: ');
  const { decodeToken } = await import('../../protocol/pairing.ts');
  const isIncomplete = (token: string): boolean => {
    const read = decodeToken(token);
    return !read.ok && read.error.code === 'bad_token' && token.startsWith('mw');
  };
  let text = '';
  let readChars = 0;
  for await (const chunk of stdin) {
    readChars += String(chunk).length;
    text = `${text}${String(chunk)}`.trimStart();
    // At a terminal nothing more comes after an empty line.
    if (stdin.isTTY === true && text === '') break;
    if (readChars > TOKEN_CHARS_MAX || tokenIn(text, isIncomplete).isOver) break;
  }
  return tokenIn(text, isIncomplete).token;
}

/**
 * Reads the token at a text's start. A terminal may have wrapped it, so lines are joined while it
 * is incomplete.
 */
function tokenIn(
  text: string,
  isIncomplete: (token: string) => boolean,
): { token: string; isOver: boolean } {
  const lines = text.split('\n').map((line) => line.replaceAll(/\s/g, ''));
  const unfinished = lines.pop() ?? '';
  let token = '';
  for (const line of lines) {
    token += line;
    if (line === '' || !isIncomplete(token)) return { token, isOver: true };
  }
  return { token: token + unfinished, isOver: false };
}

/** How long a supervisor such as systemd may take to start a daemon in the foreground again. */
const SUPERVISOR_MS_MAX = 30_000;
const RECHECK_MS = 100;

/**
 * `restart`: a new daemon takes over, with the earlier flags and those given. Jobs run on in the
 * runner meanwhile.
 */
async function restartCommand(context: CliContext, options: UpOptions): Promise<void> {
  const { api, jobs } = await restartDaemon(context, options);
  const { daemon } = api;
  api.close();
  for (const notice of await keepName(context.home, options.name)) printError(notice);
  const ran =
    jobs === 0
      ? 'no job was running'
      : `${jobs} ${jobs === 1 ? 'job ran' : 'jobs ran'} on meanwhile`;
  printAnswer(
    context,
    { restarted: true, daemon_pid: daemon.pid, version: daemon.version, jobs_running: jobs },
    [`restarted: pid ${daemon.pid}, version ${daemon.version}; ${ran}`],
  );
}

/**
 * What a daemon reports when it exits for a restart: how it was started, and how many of its jobs
 * keep running.
 */
export type HandOver = ApiResults['restart'];

/** Ends the daemon so that another one can take over. Its jobs run on. */
export async function handOver(api: ApiClient): Promise<HandOver> {
  const released = await api.call('restart', {});
  await api.whenClosed;
  await waitForExit(api.daemon.pid);
  return released;
}

export async function restartDaemon(context: CliContext, options: UpOptions) {
  checkUpFlags(options);
  const service = await installedService(context.home);
  const answer = await withApi(context.connect, async (before) => {
    await checkSettings(context.home, daemonFlagsOf(options));
    const isOfService = service !== null && (await service.host.state()).pid === before.daemon.pid;
    if (flagWords(options).length > 0) {
      if (isOfService) service.requireOwnFile();
      else if ((await before.call('settings', {})).detached === false) {
        const text =
          'the daemon runs in the foreground, so only the command that starts it can set its flags; nothing was changed';
        throw new MeshError('refused', text);
      }
    }
    if (isOfService) service.requireDiskSpace();
    const released = await handOver(before);
    // `detached`: `up` started it in the background. One that is not ours is restarted by whatever
    // started it.
    return { ...released, isOurs: released.detached || isOfService };
  });
  const api = answer.isOurs
    ? await startAgain(context, answer, options)
    : await waitForSupervisor(context);
  return { api, jobs: answer.jobs_running };
}

/** If the daemon does not start with the new flags, starts it with the earlier ones and throws. */
async function startAgain(
  context: CliContext,
  { flags, env }: HandOver,
  options: UpOptions,
): Promise<ApiClient> {
  const start = async (words: readonly string[]): Promise<ApiClient> =>
    (await ensureDaemon(context.home, 'cli', { cliPath: context.cliPath, flags: words, env })).api;
  try {
    return await start(withFlags(flags, options));
  } catch (error) {
    if (!(error instanceof MeshError) || flagWords(options).length === 0) throw error;
    (await start(flags)).close();
    throw new MeshError(
      error.code,
      `${error.message}. The daemon runs again with the flags it had`,
      error,
    );
  }
}

/**
 * Waits until a supervisor, such as systemd, has started the daemon.
 * @throws MeshError after SUPERVISOR_MS_MAX
 */
async function waitForSupervisor(context: CliContext): Promise<ApiClient> {
  const api = await pollFor(
    () => context.connect().catch(nullIfDown),
    RECHECK_MS,
    SUPERVISOR_MS_MAX,
  );
  if (api !== null) return api;
  const text = `the daemon ran in the foreground and has ended, and nobody started it again within ${SUPERVISOR_MS_MAX / 1000} s. Its jobs run on for a while. Start it as before, or run \`${cliCommand('up')}\``;
  throw new MeshError('daemon_not_running', text);
}
