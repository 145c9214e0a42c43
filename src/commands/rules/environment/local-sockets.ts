// Finds addresses that mean a server behind a Unix socket of this machine: those with a socket's
// path, and those of databases without a host. On another node they mean that node's server, and no
// tunnel leads them back.
import type { Variables } from '../../../util/index.ts';
import { settingIn, settingLinesOf } from './local-ports.ts';
import { describesMachine } from './variable-tables.ts';

export interface NamedSocket {
  /** The variable, program or file that names it. */
  readonly by: string;
  /** Present if the address counts only while this path exists. */
  readonly onlyIfThere?: string;
}

// The schemes that mean a socket if the URL has no host. The clients of others take localhost, or
// mean a file as `sqlite:` does.
const POSTGRES = /^(?:postgres(?:ql)?|postgis|pgsql)$/i;
const MYSQL = /^(?:mysql2?|mariadb|trilogy)$/i;
/** Each part has a length limit, because a long value would otherwise take quadratic time. */
const URL_PARTS =
  /(?<![a-z0-9+])([a-z][a-z0-9]{0,15})(\+[a-z0-9]{1,15})?:\/\/(?:[^\s/@"']{0,256}@)?([^\s/?"']{0,256})([^\s"']{0,1024})/gi;
const BEGINS_WITH_PATH = /^(?:\/|%2F)/i;
const HOST_IN_QUERY = /[?&]host(?:addr)?=([^&]+)/;
/** As in `?unix_socket=/x`, `mysql:unix_socket=/x`, `dbname=app host=/x` and Go's `@unix(/x)`. */
const SOCKET_OPTION =
  /(?:unix_sock(?:et)?=|[?&]socket(?:Path)?=|(?:^|[\s"';]|--)host='?|@unix\()(?:\/|%2F)/;
/** libpq's other form of an address, which is a list such as `dbname=app user=ada`. */
const DATABASE_KEYWORD = /(?:^|[\s"'=]|pgsql:)dbname=\w/;
const HOST_KEYWORD = /\b(?:host(?:addr)?|service)=/;
/** Desktops and editors also keep sockets in variables, so the name has to be that of a service. */
const NAMES_SOCKET =
  /host$|^MYSQL_UNIX_PORT$|(?:^|(?:db|database|mysql|mariadb|redis|pg|postgres|unix)[_.]?)socket(?:_?path)?$/i;
/** Each node's containers run in its own engine. Commands that use one have a class of their own. */
const OF_CONTAINERS = /^(?:DOCKER|CONTAINER|BUILDKIT)_HOST$|\b(?:docker|podman|containerd)\.sock/;

/** @param around the other variables of the command, of which PGHOST may supply the host */
export function socketsNamedBy(variables: Variables, around: Variables = {}): NamedSocket[] {
  const allVariables = { ...around, ...variables };
  return Object.entries(variables)
    .filter(([name]) => !describesMachine(name))
    .filter(
      ([name, value]) =>
        isSocketSetting(name, value, allVariables) || hasSocketAddress(name, value, allVariables),
    )
    .map(([by]) => ({ by }));
}

export const socketsInWords = (
  program: string,
  words: readonly string[],
  around: Variables,
): NamedSocket[] =>
  words.some((word) => hasSocketAddress('', word, around)) ? [{ by: program }] : [];

const MAY_NAME_SOCKET = /:\/\/|sock|host|dbname|PGDATABASE|unix/i;
const PATH_IN_UNIX_URL = /(?<![\w+])unix:\/\/(\/[^\s"'?,]+)/;

/**
 * Finds sockets in a file, whose lines count as variables. Manifests of other machines and the data
 * of tests are full of `unix://`, so that counts only for a path of this machine.
 */
export function socketsInFile(file: string, text: string): NamedSocket[] {
  const lines = settingLinesOf(text).filter((line) => MAY_NAME_SOCKET.test(line));
  const settings = lines.map(settingIn);
  const allVariables = Object.fromEntries(settings);
  return lines.flatMap((line, at): NamedSocket[] => {
    const [name = '', value = ''] = settings[at] ?? [];
    if (!isSocketSetting(name, value, allVariables) && !hasSocketAddress(name, line, allVariables))
      return [];
    const path = PATH_IN_UNIX_URL.exec(line)?.[1];
    return [path === undefined ? { by: file } : { by: file, onlyIfThere: path }];
  });
}

export const hasPostgresHost = ({ PGHOST, PGHOSTADDR, PGSERVICE }: Variables): boolean =>
  Boolean(PGHOST || PGHOSTADDR || PGSERVICE);

function isSocketSetting(name: string, value: string, allVariables: Variables): boolean {
  if (name === 'PGDATABASE') return value !== '' && !hasPostgresHost(allVariables);
  return NAMES_SOCKET.test(name) && value.startsWith('/') && !OF_CONTAINERS.test(value);
}

function hasSocketAddress(name: string, text: string, allVariables: Variables): boolean {
  if (OF_CONTAINERS.test(name) || OF_CONTAINERS.test(text)) return false;
  if (SOCKET_OPTION.test(text)) return true;
  if (DATABASE_KEYWORD.test(text) && !HOST_KEYWORD.test(text) && !hasPostgresHost(allVariables))
    return true;
  return (
    text.includes('://') &&
    [...text.matchAll(URL_PARTS)].some((url) => isSocketUrl(url, allVariables))
  );
}

function isSocketUrl(url: RegExpMatchArray, allVariables: Variables): boolean {
  const [, scheme = '', driver = '', authority = '', rest = ''] = url;
  const host = HOST_IN_QUERY.exec(rest)?.[1] ?? authority.replace(/:\d*$/, '');
  if (scheme === 'unix' || /^\+(?:unix|socket)$/.test(driver)) return host !== '' || rest !== '';
  if (BEGINS_WITH_PATH.test(host)) return true;

  // A scheme with nothing after it is mostly a piece of text that code looks for.
  const lacksHost = host === '' && rest !== '';
  return (
    lacksHost && (MYSQL.test(scheme) || (POSTGRES.test(scheme) && !hasPostgresHost(allVariables)))
  );
}
