import {
  DAY_MS,
  durationMs,
  formatDuration,
  MeshError,
  nothingChanged,
  parseDuration,
  MS_PER_SECOND,
} from '../../util/index.ts';
import { checkSettings, saveName } from '../../client/daemon-control.ts';
import { type CliContext, askDaemon, withDaemon } from '../command-context.ts';
import { printAnswer, printReport, nameAndId } from '../output/print.ts';
import { settleVariables, type VariablesFlag } from '../project/variable-answers.ts';
import { INVITE_TTL_MS_MAX } from '../../protocol/limits.ts';
import { flagWords } from './up-flags.ts';
import { offerOtherPlatforms } from './platform-offer.ts';
import { isStartedOtherwise, restartDaemon } from './restart-command.ts';
import { tokenOf } from './token-input.ts';

const TTL_MS_MIN = 1000;
/** Longer than any valid address. */
const PEER_CHARS_MAX = 300;
const TERM_DAYS_MIN = 1;
const TERM_DAYS_MAX = 3650;

export const PEER_ADDRESS =
  'HOST:PORT, or ssh://[USER@]HOST if only ssh reaches it; may be repeated';

type InviteOptions = { readonly ttl?: string; readonly admin?: boolean; readonly for?: string };

/**
 * `invite`: prints just the token on stdout, and on stderr how to use it. `for` limits the
 * membership.
 */
export async function inviteCommand(context: CliContext, options: InviteOptions): Promise<void> {
  const termMs = options.for === undefined ? undefined : termOf(options.for);
  const ttlMs = ttlOf(options.ttl);

  const invite = await withDaemon(context, (api) =>
    api.call('invite', { ttl_ms: ttlMs, admin: options.admin === true, term_ms: termMs }),
  );

  const { token, expires_in_s, notices } = invite;
  printReport(context, { token, expires_in_s, notices }, () => token);
  const hint = `on the other machine, within ${formatDuration(expires_in_s * MS_PER_SECOND)}: run \`meshwork join\` and paste it`;
  if (!context.json) for (const line of [hint, ...notices]) process.stderr.write(`${line}\n`);
}

/**
 * Reads the value of `--ttl`.
 * @returns milliseconds
 */
function ttlOf(text = '10m'): number {
  const ttl = parseDuration(text);
  if (!ttl.ok) throw new MeshError('bad_argument', `--ttl: ${ttl.error}; no token was made`);
  if (ttl.value >= TTL_MS_MIN && ttl.value <= INVITE_TTL_MS_MAX) return ttl.value;

  const range = `a token lasts from ${formatDuration(TTL_MS_MIN)} to ${formatDuration(INVITE_TTL_MS_MAX)}`;
  throw new MeshError('bad_argument', `--ttl ${text}: ${range}; no token was made`);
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

interface JoinOptions extends VariablesFlag {
  readonly name?: string;
  readonly peer?: readonly string[];
  readonly passingPeer?: string;
  readonly submitOnly?: boolean;
}

/**
 * `join`: without `word`, reads the token from stdin. Starts the daemon, or restarts it if the node
 * gets a new name.
 */
export async function joinCommand(
  context: CliContext,
  word: string | undefined,
  options: JoinOptions,
): Promise<number> {
  const { name, peer: peers = [], passingPeer } = options;
  checkPeers(peers);
  const token = await tokenOf(word, () => process.stdin);
  if (name !== undefined) await checkSettings(context.home, { name });

  const params = {
    token,
    peers: [...peers],
    submit_only: options.submitOnly === true,
    ...(passingPeer === undefined ? {} : { passing_peers: [passingPeer] }),
    ...(name === undefined ? {} : { name }),
  };
  const flags = name === undefined ? [] : flagWords({ name });
  const joined = await withDaemon(context, (api) => api.call('join', params), { flags });
  if (joined.already === true) {
    printAnswer(context, joined, joined.notices);
    return options.variables === undefined ? 0 : settleVariables(context, options);
  }

  if (name !== undefined) await takeName(context, name);
  const done = `joined the mesh of ${nameAndId(joined.inviter, joined.inviter_id)}`;
  const notices = [...joined.notices, ...(await takeNumberedName(context, joined.numbered_name))];
  printAnswer(context, { ...joined, notices }, [done, ...notices]);
  await offerOtherPlatforms(context, null);
  return settleVariables(context, options);
}

function checkPeers(peers: readonly string[]): void {
  const bad = peers.find((peer) => peer === '' || peer.length > PEER_CHARS_MAX);
  if (bad === undefined) return;

  const what = bad === '' ? 'is empty' : `has ${bad.length} characters`;
  throw nothingChanged('bad_argument', `--peer ${what}: give HOST:PORT or ssh://[USER@]HOST`);
}

/**
 * Restarts the daemon, which has stored its numbered name already.
 * @returns a notice if only the user can restart it. The node has joined, so that is no failure
 */
async function takeNumberedName(context: CliContext, name: string | undefined): Promise<string[]> {
  if (name === undefined) return [];
  if (await isStartedOtherwise(context)) {
    return [
      `something else has started this node's daemon, so it is called ${name} only from its next start on: restart it`,
    ];
  }

  // As a flag, the name would outlast each restart, and win over a later one in the settings.
  const { api } = await restartDaemon(context, {});
  api.close();
  return [];
}

async function takeName(context: CliContext, name: string): Promise<void> {
  await saveName(context.home.config, name);
  const settings = await askDaemon(context.connect, 'settings', {});
  if (settings.name === name) return;

  const { api } = await restartDaemon(context, { name });
  api.close();
}
