import { MeshError, NODE_NAME_CHARS_MAX, nothingChanged, splitAtEquals } from '../../util/index.ts';
import { mergedFlags, optionsIn } from '../../client/daemon-control.ts';
import type { SettingsReport } from '../../client/types.ts';

const DEFAULT_PORT = ':47470';
export const NAME_RULE = `1 to ${NODE_NAME_CHARS_MAX} of A-Z, a-z, 0-9, ".", "_" and "-"`;

export interface UpOptions {
  readonly foreground?: boolean;
  readonly detachedChild?: boolean;
  readonly name?: string;
  readonly listen?: string;
  readonly peer?: readonly string[];
  /** Only `restart` has it. */
  readonly noPeer?: readonly string[];
  readonly mdns?: boolean;
  readonly slots?: string;
  readonly label?: readonly string[];
}

/** @throws MeshError `bad_argument` for a label without `=` */
export function daemonFlagsOf(options: UpOptions) {
  return {
    name: options.name,
    listen: options.listen,
    peers: options.peer,
    mdns: options.mdns,
    slots: options.slots === undefined ? undefined : Number(options.slots),
    labels: options.label === undefined ? undefined : labelsOf(options.label),
    detached: options.detachedChild === true,
  };
}

function labelsOf(labels: readonly string[]): Record<string, string> {
  const entries = labels.map((label) => {
    const [key, value] = splitAtEquals(label);
    if (key !== '' && value !== undefined) return [key, value] as const;
    throw new MeshError('bad_argument', `--label ${label}: give KEY=VALUE; nothing was started`);
  });
  return Object.fromEntries(entries);
}

/**
 * Checks `--slots` and `--label` in the client, since a running daemon never gets them.
 * @throws `bad_argument`
 */
export function checkUpFlags(options: UpOptions): void {
  // This throws for a malformed label.
  labelsOf(options.label ?? []);
  if (options.slots !== undefined && !/^\d+$/.test(options.slots))
    throw new MeshError(
      'bad_argument',
      `--slots ${options.slots}: give a whole number; nothing was started`,
    );
}

export function flagWords({ name, listen, peer, mdns, slots, label }: UpOptions): string[] {
  const words: string[] = [];
  if (name !== undefined) words.push('--name', name);
  if (listen !== undefined) words.push('--listen', listen);
  for (const address of peer ?? []) words.push('--peer', address);
  if (mdns !== undefined) words.push(mdns ? '--mdns' : '--no-mdns');
  if (slots !== undefined) words.push('--slots', slots);
  for (const pair of label ?? []) words.push('--label', pair);
  return words;
}

export const withFlags = (earlier: readonly string[], options: UpOptions): string[] =>
  mergedFlags(withoutPeers(earlier, options.noPeer ?? []), flagWords(options));

export const changesFlags = (options: UpOptions): boolean =>
  flagWords(options).length > 0 || options.noPeer !== undefined;

const isSamePeer = (one: string, other: string): boolean =>
  one === other || `${one}${DEFAULT_PORT}` === other || one === `${other}${DEFAULT_PORT}`;

function withoutPeers(flags: readonly string[], addresses: readonly string[]): string[] {
  const isRemoved = ([flag, value = '']: readonly string[]): boolean =>
    flag === '--peer' && addresses.some((address) => isSamePeer(address, value));
  return optionsIn(flags)
    .filter((option) => !isRemoved(option))
    .flat();
}

/** @throws MeshError `bad_argument` unless the daemon has each of the addresses from `--peer` */
export function requireGivenPeers(
  addresses: readonly string[],
  { flags, peers }: SettingsReport,
): void {
  const other = addresses.find((one) => withoutPeers(flags, [one]).length === flags.length);
  if (other === undefined) return;
  const why = peers.some((peer) => isSamePeer(peer, other))
    ? 'it comes from `peers` in config.toml or from MESHWORK_PEERS, so remove it there'
    : `the daemon has no such peer (it has ${peers.join(', ') || 'none'})`;
  throw nothingChanged('bad_argument', `--no-peer ${other}: ${why}`);
}

const withPort = <T extends string | undefined>(asked: T, listed: readonly string[]): T | string =>
  listed.find((address) => address === `${asked}${DEFAULT_PORT}`) ?? asked;

const onOrOff = (isOn: boolean): string => (isOn ? 'on' : 'off');

/** Names the settings of a running daemon that differ from the flags, such as `slots 4, not 8`. */
export function conflictingFlags(options: UpOptions, running: SettingsReport): string[] {
  const differing: string[] = [];
  const compare = (what: string, asked: string | undefined, actual: string): void => {
    if (asked !== undefined && asked !== actual)
      differing.push(`${what} ${actual === '' ? 'unset' : actual}, not ${asked}`);
  };

  compare('name', options.name, running.name);
  compare('listen', withPort(options.listen, [running.listen]), running.listen);
  compare('slots', options.slots, String(running.slots));
  if (options.mdns !== undefined) compare('mdns', onOrOff(options.mdns), onOrOff(running.mdns));
  for (const peer of options.peer ?? [])
    if (!running.peers.includes(withPort(peer, running.peers)))
      compare('peer', peer, running.peers.join(' '));
  for (const [key, value] of (options.label ?? []).map(splitAtEquals))
    compare(`label ${key}`, value ?? '', running.labels[key] ?? '');
  return differing;
}
