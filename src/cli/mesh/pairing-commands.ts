// `meshwork invite` and `meshwork join`, and how a token gets from one to the other.
import type { Readable } from 'node:stream';
import {
  DAY_MS,
  durationMs,
  formatDuration,
  MeshError,
  cliCommand,
  parseDuration,
} from '../../util/index.ts';
import { checkSettings, saveName } from '../../client/daemon-control.ts';
import { type CliContext, askDaemon, withDaemon } from '../command-context.ts';
import { printAnswer, printReport } from '../output/print.ts';
import { INVITE_TTL_MS_MAX } from '../../protocol/limits.ts';
import { flagWords } from './up-flags.ts';
import { restartDaemon } from './restart-command.ts';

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
export async function joinCommand(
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
