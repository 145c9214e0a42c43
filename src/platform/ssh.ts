import { existsSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { stripVTControlCharacters } from 'node:util';
import { err, ok, PORT_MAX, type Result } from '../util/index.ts';
import { RUN_AT_LOGIN } from './at-login.ts';

export interface SshDestination {
  /** `[USER@]HOST`, as ssh takes it. HOST may be an alias from the user's ssh config. */
  readonly host: string;
  /** 0: as the user's ssh settings say. */
  readonly port: number;
}

const SCHEME = 'ssh://';
const CHARS_MAX = 255;
/**
 * A name that is no option and has no special character: ssh puts names into shell commands, such
 * as ProxyCommand.
 */
const safeName = (alsoForbidden: string): string =>
  String.raw`(?!-)[^\s\p{Cc}\p{Cf}'"\x60$\\;&<>|(){}*?!#/\[\]${alsoForbidden}]+`;
const USER = `(?:(?<user>${safeName('')})@)?`;
const PLAIN_FORM = new RegExp(`^${USER}(?<host>${safeName('@')})$`, 'u');
const URL_FORM = new RegExp(
  `^${SCHEME}${USER}(?:\\[(?<ipv6>${safeName('@')})\\]|(?<host>${safeName('@:')}))(?::(?<port>\\d{1,5}))?/?$`,
  'u',
);

export const isSshUrl = (text: string): boolean => text.startsWith(SCHEME);

/** Reads `[USER@]HOST` or `ssh://[USER@]HOST[:PORT]`. The error says what is accepted. */
export function parseSshDestination(text: string): Result<SshDestination, string> {
  const groups = (isSshUrl(text) ? URL_FORM : PLAIN_FORM).exec(text)?.groups ?? {};
  const { user, ipv6 } = groups;
  const host = groups['host'] ?? ipv6;
  const port = Number(groups['port'] ?? 0);

  const hasBadAddress = ipv6 !== undefined && !isIPv6(ipv6);
  if (host === undefined || hasBadAddress || text.length > CHARS_MAX || port > PORT_MAX) {
    return err(
      `${JSON.stringify(text)} names no machine for ssh: give [USER@]HOST or ${SCHEME}[USER@]HOST[:PORT]`,
    );
  }
  return ok({ host: user === undefined ? host : `${user}@${host}`, port });
}

export function formatSshUrl({ host, port }: SshDestination): string {
  const nameStart = host.lastIndexOf('@') + 1;
  const name = host.slice(nameStart);
  const place = name.includes(':') ? `[${name}]` : name;
  return `${SCHEME}${host.slice(0, nameStart)}${place}${port === 0 ? '' : `:${port}`}`;
}

export const destinationWords = ({ host, port }: SshDestination): string[] =>
  port === 0 ? ['--', host] : ['-p', String(port), '--', host];

const CONNECT_S_MAX = 10;

export const sshOptions = (...settings: string[]): string[] =>
  settings.flatMap((setting) => ['-o', setting]);

/** Options for every non-interactive call of ssh. They override the user's ssh settings. */
export const BASE_SSH_OPTIONS: readonly string[] = [
  '-T',
  '-a',
  '-x',
  ...sshOptions(
    'LogLevel=ERROR',
    `ConnectTimeout=${CONNECT_S_MAX}`,
    'ServerAliveInterval=5',
    'ServerAliveCountMax=3',
    'ClearAllForwardings=yes',
    'PermitLocalCommand=no',
    'RemoteCommand=none',
    'EscapeChar=none',
  ),
];

/**
 * Options for the daemon: no prompts, and no shared connection (ControlMaster), which ends with a
 * user's session.
 */
export const UNATTENDED_OPTIONS: readonly string[] = [
  ...BASE_SSH_OPTIONS,
  ...sshOptions('BatchMode=yes', 'ControlMaster=no', 'ControlPath=none'),
];

/**
 * Arguments that make ssh offer this key, if the file exists, besides those that the user's
 * settings name.
 */
export const keyWords = (key: string | undefined): string[] =>
  key !== undefined && existsSync(key) ? ['-i', key] : [];

/** ssh's own exit code where it could not connect or log in. */
export const SSH_FAILED = 255;

export type SshFault = 'host_unknown' | 'refused_login' | 'unreachable' | 'other';

const HOST_UNKNOWN =
  /Host key verification failed|REMOTE HOST IDENTIFICATION HAS CHANGED|host key is known/i;
const REFUSED_LOGIN =
  /Permission denied|Too many authentication failures|no more authentication methods/i;
const UNREACHABLE =
  /Could not resolve|Connection (refused|timed out|closed|reset)|No route to host|Network is unreachable|port \d+: /i;

/** Finds out why ssh failed, by its error messages, which are the same in all languages. */
export function sshFaultOf(stderr: string): SshFault {
  if (HOST_UNKNOWN.test(stderr)) return 'host_unknown';
  if (REFUSED_LOGIN.test(stderr)) return 'refused_login';
  return UNREACHABLE.test(stderr) ? 'unreachable' : 'other';
}

/** How much of what another machine has printed is kept for a message. */
export const PRINTED_CHARS_MAX = 2000;

/** The end of what another machine has printed, without colours. */
export const shownOutput = (printed: string): string =>
  stripVTControlCharacters(printed).replaceAll('\r', '').trim().slice(-PRINTED_CHARS_MAX);

/**
 * The command that ssh runs on the other machine. Its login shell may be fish or tcsh, so the quotes
 * hold no quote, backslash, newline or `!`. `meshwork add` installs meshwork in ~/.local/bin. If only
 * a login finds it, the link's bytes pass the profile by descriptors of their own.
 */
export const REMOTE_LINK = [
  `sh -c 'PATH="$HOME/.local/bin:$PATH:/usr/local/bin:/opt/homebrew/bin"`,
  'command -v meshwork >/dev/null && exec meshwork link',
  'LOGIN_SCRIPT="exec meshwork link <&3 >&4"',
  'exec 3<&0 4>&1 >/dev/null',
  `${RUN_AT_LOGIN}'`,
].join('; ');
