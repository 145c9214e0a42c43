// What `up`, `restart` and `service install` note of the user's wish to stay off the network, and
// how they say so. `src/settings/network-wish.ts` explains the record.
import { existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { cliCommand, messageOf, nullOn } from '../util/index.ts';
import type { CloseAgain, NetworkLimits } from '../settings/network-wish.ts';
import { type Home, installedService } from './daemon-control.ts';
import type { SettingsReport } from './types.ts';

/** It is loaded late, since it needs the schema of the settings, and most commands don't. */
const loadWishes = () => import('../settings/network-wish.ts');

/**
 * Call this before `up` does anything else.
 * @param words its flags, with `--foreground` or `--detached-child` if it has them
 * @returns what puts back the limits that these flags have lifted, for the case that `up` fails
 */
export async function noteWishOfUp(home: Home, words: readonly string[]): Promise<CloseAgain> {
  if (await isRunByMeshwork(home, words)) return () => undefined;

  const wishes = await loadWishes();
  if (await hasDaemon(home)) return wishes.noteRequest(home, wishes.requestIn(words));
  return wishes.noteNewStart(home, wishes.requestIn(words, process.env));
}

/** `restart` keeps the variables of the daemon, so only its flags count. */
export async function noteWishOfRestart(home: Home, words: readonly string[]): Promise<CloseAgain> {
  const { noteRequest, requestIn } = await loadWishes();
  return noteRequest(home, requestIn(words));
}

/** A service takes a running daemon over as it is. Otherwise it gets this process's variables. */
export async function noteWishOfService(home: Home): Promise<void> {
  const { noteRequest, requestIn } = await loadWishes();
  if (!(await hasDaemon(home))) noteRequest(home, requestIn([], process.env));
}

/**
 * For an `up` that has found a daemon running: notes the wish in its variables, if that daemon is
 * more open to the network than they allow.
 */
export async function noteLateVariables(home: Home, running: SettingsReport): Promise<void> {
  const { addressOf, allowsAddress, limitsOf, noteUnmet, requestIn, without } = await loadWishes();
  const request = without(requestIn([], process.env), requestIn(running.flags));
  const limits = limitsOf(request);

  const opensMore =
    !allowsAddress(limits, addressOf(running.listen)) || (limits.forbidsMdns && running.mdns);
  if (opensMore) noteUnmet(home, request);
}

/**
 * Notes a command's wish to stay off the network, although the command has failed, for whatever
 * reason. Otherwise a later start without its flags would open what the user wanted closed.
 * @returns a sentence for its error; null if the command had no such wish
 */
export async function noteWishOfFailedCommand(
  home: Home,
  words: readonly string[],
): Promise<string | null> {
  const { limitsOf, noteUnmet, requestIn, unmetLimits } = await loadWishes();
  const request = requestIn(words, process.env);
  const wished = limitsOf(request);
  if (!closesAnything(wished) || (await isRunByMeshwork(home, words))) return null;

  try {
    noteUnmet(home, request);
  } catch (error) {
    const what = `It could not be noted that this node is to start ${limitsText(wished)}`;
    return `${what} (${messageOf(error)}), so say that again at its next start`;
  }
  return `From now on, ${holdingText(unmetLimits(home))}`;
}

/** A notice for `up`, if the wish of an earlier command holds although this one does not name it. */
export async function wishNotices(home: Home): Promise<string[]> {
  const limits = (await loadWishes()).unmetLimits(home);
  return closesAnything(limits) ? [holdingText(limits)] : [];
}

/**
 * Whether this `up` is the daemon that another command or the service has started. Its flags may be
 * older than the wish, and must not take that back.
 */
async function isRunByMeshwork(home: Home, words: readonly string[]): Promise<boolean> {
  if (words.includes('--detached-child')) return true;
  if (!words.includes('--foreground') || !existsSync(home.service)) return false;

  // A service whose record is damaged still starts the daemon.
  const service = await installedService(home).catch(nullOn('io'));
  if (service === null) return true;
  const { requestIn } = await loadWishes();
  return isDeepStrictEqual(requestIn(words, process.env), requestIn(service.flags, service.env));
}

/** The lock tells this at once, also of a daemon that does not answer. */
async function hasDaemon({ lock }: Home): Promise<boolean> {
  return (
    existsSync(lock) &&
    (await import('../platform/storage/process-lock.ts')).holderOf(lock) !== null
  );
}

const closesAnything = ({ listen, forbidsMdns }: NetworkLimits): boolean =>
  listen !== null || forbidsMdns;

function limitsText({ listen, forbidsMdns }: NetworkLimits): string {
  const onAddress = listen === null ? [] : [`on ${listen.host} alone`];
  return [...onAddress, ...(forbidsMdns ? ['without mDNS'] : [])].join(' and ');
}

function holdingText(limits: NetworkLimits): string {
  const flags = [
    ...(limits.listen === null ? [] : ['--listen 0.0.0.0:47470']),
    ...(limits.forbidsMdns ? ['--mdns'] : []),
  ].join(' ');
  const remedy = `To take that back, give ${flags} to \`${cliCommand('up')}\` or \`${cliCommand('restart')}\``;
  return `every start of this node is ${limitsText(limits)}, as was asked. ${remedy}`;
}
