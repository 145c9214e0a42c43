import type { ClientEnvironment } from '../../../protocol/jobs/job-spec.ts';
import type { DatabaseServer } from '../../../toolchains/forms/server-clients.ts';
import { describesMachine } from './variable-tables.ts';

/**
 * A port of this machine that a command names. On another node something else listens there, or
 * nothing.
 */
export interface NamedPort {
  /** The variable, program or file that names it. */
  readonly by: string;
  readonly port: number;
  /**
   * False for an address such as 127.0.0.2, at which a port that is opened on localhost can't be
   * reached.
   */
  readonly isUsual: boolean;
  /** It is no database's usual port, but a scheme or a variable's name says that it is one's. */
  readonly isOfDatabase?: true;
}

const FOUND_MAX = 64;
const LOCALHOST = String.raw`(?:localhost|127(?:\.\d{1,3}){3}|0\.0\.0\.0|\[::1?\])`;
/**
 * As in `localhost:80`, `localhost 80`, `-h localhost -p 80`, `host=localhost port=80`,
 * `"localhost", "port": 80`.
 */
const BEFORE_PORT = String.raw`(?::| (?:-p ?)?|["',; -]{1,4}port["' =:]{1,4})`;
const WITH_PORT = new RegExp(String.raw`(?<![\w-])${LOCALHOST}${BEFORE_PORT}(\d{1,5})(?!\d)`, 'gi');
const MENTIONS_LOCALHOST = new RegExp(`${LOCALHOST}|::1`, 'i');
/**
 * Each part of this pattern has a length limit, because matching a long value would otherwise take
 * quadratic time.
 */
const WITH_SCHEME = new RegExp(
  String.raw`(?<![a-z0-9])([a-z][a-z0-9]{0,15})(?:\+[a-z0-9]{1,15})?:\/\/(?:[^\s/@]{0,256}@)?${LOCALHOST}(?![\w.:-])`,
  'gi',
);
const OTHER_LOOPBACK = /\b127\.(?!0\.0\.1\b)\d+\.\d+\.\d/;
const ONLY_HOST = new RegExp(String.raw`^(?:${LOCALHOST}|::1)$`, 'i');

export const isLocalhost = (host: string): boolean =>
  ONLY_HOST.test(host) || host.endsWith('.localhost');

/** The names are those with which schemes of URLs and names of variables begin. */
const DATABASES: Readonly<Record<DatabaseServer, { names: string; port: number }>> = {
  postgres: { names: 'pg|postgres', port: 5432 },
  mysql: { names: 'mysql|mariadb', port: 3306 },
  redis: { names: 'redis|valkey', port: 6379 },
  mongo: { names: 'mongo', port: 27_017 },
};
export const DATABASE_SERVERS = Object.keys(DATABASES) as DatabaseServer[];
export const usualPortOf = (server: DatabaseServer): number => DATABASES[server].port;
const USUAL_DATABASE_PORTS = new Set(DATABASE_SERVERS.map(usualPortOf));

export const isDatabasePort = ({ port, isOfDatabase }: NamedPort): boolean =>
  isOfDatabase === true || USUAL_DATABASE_PORTS.has(port);

const ANY_DATABASE = DATABASE_SERVERS.map((server) => DATABASES[server].names).join('|');
const DATABASE_VARIABLE = new RegExp(`(?<![a-z])(?:${ANY_DATABASE}|db_|database_)`, 'i');

/** Follows a scheme's start. A placeholder is no host. */
const REST_OF_URL = String.raw`[\w+]{0,24}:\/\/(?:[^\s/@]{0,256}@)?(?![^\s/@]{0,256}@)[\w[/]`;
const DATABASE_URL = new RegExp(`(?<![a-z])(?:${ANY_DATABASE})${REST_OF_URL}`, 'i');

/** Finds a URL, and settings such as `REDIS_HOST=cache` and `PGPORT=5433` that replace a default. */
const ADDRESSES = Object.values(DATABASES).map(({ names, port }) => {
  const value = String.raw`(?:=|: )["']?(?!(?:${LOCALHOST}|${port})["']?$)[\w./:-]+["']?$`;
  const setting = String.raw`[a-z]{0,2}[_.]?(?:host|port|addr)${value}`;
  return { port, address: new RegExp(`(?<![a-z])(?:${names})(?:${REST_OF_URL}|${setting})`, 'im') };
});

/** The usual ports of the databases of which a text has an address, on whichever host. */
export const databasesAddressedIn = (text: string): number[] =>
  ADDRESSES.filter(({ address }) => address.test(text))
    .filter(({ address }) => settingLinesOf(text).some((line) => address.test(line)))
    .map(({ port }) => port);

/** As in `mysql://ada@db/app` and `dbname=app host=db`. What follows `sqlite://` is a file. */
const HOST_IN_ADDRESS =
  /(?:(?<!sqlite[\w+]{0,16}|file):\/\/(?:[^\s/@]{0,256}@)?(?![^\s/@]{0,256}@)|\bhost=)(\w[\w.-]*)/i;
const HOST_VARIABLE = /(?:host(?:name)?|addr)$/i;

/** Whether a variable names a database on a host other than this machine. */
export function namesRemoteDatabase(name: string, value: string): boolean {
  if (!DATABASE_VARIABLE.test(name) && !DATABASE_URL.test(value)) return false;
  const bareHost = HOST_VARIABLE.test(name) ? /^\w[\w.-]*/.exec(value)?.[0] : undefined;
  const host = HOST_IN_ADDRESS.exec(value)?.[1] ?? bareHost;
  return host !== undefined && !isLocalhost(host);
}

/**
 * Default ports of services, by URL scheme or by the beginning of a variable's name such as
 * `PGHOST`.
 */
const DEFAULT_PORTS: readonly (readonly [RegExp, number])[] = [
  ...Object.values(DATABASES).map(
    ({ names, port }) => [new RegExp(`^(?:${names})`, 'i'), port] as const,
  ),
  [/^amqp/i, 5672],
  [/^nats/i, 4222],
  [/^mqtt/i, 1883],
  [/^memcache/i, 11_211],
  [/^https/i, 443],
  [/^http/i, 80],
];

export const isProxy = (name: string): boolean => /^(?:https?|ftp|all)_proxy$/i.test(name);
export const isNoProxy = (name: string): boolean => /^no_proxy$/i.test(name);

/**
 * Whether a variable names a proxy on localhost. That is useless to another node, which has its own
 * network access.
 */
export const isProxyOnThisMachine = (name: string, value: string): boolean =>
  isProxy(name) && localPortsIn(value).length > 0;

/**
 * Ports of this machine in variables such as `PGHOST=localhost`, where a service may listen that
 * the job needs.
 */
export function localPortsNamedBy(variables: ClientEnvironment): NamedPort[] {
  const found = Object.entries(variables).flatMap(([name, value]) => {
    if (describesMachine(name) || isProxy(name) || isNoProxy(name)) return [];
    const ports = ONLY_HOST.test(value) ? portOfHost(name, variables) : localPortsIn(value);
    return namedBy(name, value, ports);
  });
  return found.slice(0, FOUND_MAX);
}

const LISTEN_OPTION = String.raw`--?(?:bind|listen)[\w-]{0,16}`;
const ONLY_LISTEN_OPTION = new RegExp(`^${LISTEN_OPTION}$`);
/** Matches arguments that give the address on which the program itself listens. */
const TO_LISTEN = new RegExp(
  String.raw`(?:^| )(?:${LISTEN_OPTION}[ =]\S+|(?:--\w+=)?0\.0\.0\.0\b)`,
  'g',
);

/**
 * Finds local ports in a program's arguments.
 * @param isServer if so, only URLs count, since a bare address is one on which it listens
 */
export function localPortsInWords(
  program: string,
  words: readonly string[],
  isServer: boolean,
): NamedPort[] {
  const candidates = isServer ? urlsToConnectTo(words) : words;
  const text = candidates.join(' ').replaceAll(TO_LISTEN, '');
  return namedBy(program, text, localPortsIn(text));
}

/** The words with a URL, except one that follows an option such as `--listen`. */
const urlsToConnectTo = (words: readonly string[]): string[] =>
  words.filter((word, at) => word.includes('://') && !ONLY_LISTEN_OPTION.test(words[at - 1] ?? ''));

/** `NAME=value`, `name: value` and `"name": "value",`. */
const SETTING = /^\s*(?:export |- )?["']?([\w.-]+)["']?\s*[=:]\s*["']?([^\s"',]*)/;

/** The name and the value that a line sets; both are empty if it sets nothing. */
export function settingIn(line: string): [name: string, value: string] {
  const [, name = '', value = ''] = SETTING.exec(line) ?? [];
  return [name, value];
}

export const settingLinesOf = (text: string): string[] =>
  text.split('\n').filter((line) => !/^\s*(?:#|\/\/|;|$)/.test(line));

/**
 * Finds local ports in a file, whose lines count as variables. A host pairs with the port that is
 * set next to it.
 */
export function localPortsInFile(file: string, text: string): NamedPort[] {
  if (!MENTIONS_LOCALHOST.test(text)) return [];
  const lines = settingLinesOf(text);
  const settings = lines.map(settingIn);

  const found = lines.flatMap((line, at) => {
    if (!MENTIONS_LOCALHOST.test(line)) return [];
    const [name, value] = settingIn(line);
    const isHostAlone = ONLY_HOST.test(value) && localPortsIn(line).length === 0;
    if (!isHostAlone) return localPortsNamedBy({ [name]: line });

    // The neighbours come last, so that their port wins over one that is set further away.
    const neighbours = [settings[at - 1], settings[at + 1]].filter((one) => one !== undefined);
    const around = Object.fromEntries([...settings, ...neighbours]);
    return namedBy(name, value, portOfHost(name, around));
  });
  return found.slice(0, FOUND_MAX).map((one) => ({ ...one, by: file }));
}

export const localPortOn = (by: string, host: string, port: number): NamedPort[] =>
  namedBy(by, host, ONLY_HOST.test(host) ? [port] : []);

function namedBy(by: string, text: string, ports: readonly number[]): NamedPort[] {
  const isUsual = ports.length === 0 || !OTHER_LOOPBACK.test(text);
  const saysDatabase = (): boolean => DATABASE_VARIABLE.test(by) || DATABASE_URL.test(text);
  return [...new Set(ports)].map((port) => ({
    by,
    port,
    isUsual,
    ...(!USUAL_DATABASE_PORTS.has(port) && saysDatabase() && { isOfDatabase: true }),
  }));
}

const defaultPort = (name: string): number[] =>
  DEFAULT_PORTS.flatMap(([pattern, port]) => (pattern.test(name) ? port : [])).slice(0, 1);

/** Ports of this machine in a value. A URL without a port has the usual one of its scheme. */
function localPortsIn(value: string): number[] {
  const explicit = [...value.matchAll(WITH_PORT)].map(([, port]) => Number(port));
  const ofSchemes = [...value.matchAll(WITH_SCHEME)].flatMap(([, scheme = '']) =>
    defaultPort(scheme),
  );
  return [...explicit, ...ofSchemes];
}

/**
 * For `DB_HOST=localhost`, returns `DB_PORT` or else the service's default port. Empty for names
 * without HOST.
 */
function portOfHost(variable: string, variables: ClientEnvironment): number[] {
  if (!/host$/i.test(variable)) return [];

  const portVariable = variable
    .replace(/HOST$/, 'PORT')
    .replace(/host$/, 'port')
    .replace(/Host$/, 'Port');
  const port = variables[portVariable];
  return port !== undefined && /^\d{1,5}$/.test(port) ? [Number(port)] : defaultPort(variable);
}
