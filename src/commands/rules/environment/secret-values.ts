// Tells from its value whether a variable may be a secret, although it is not named like one.
import { RecentMap } from '../../../util/index.ts';
import { secretIn } from '../secrets/secret-contents.ts';
import { isLocalhost } from './local-ports.ts';
import {
  hasKnownToken,
  isNamedLikeSecret,
  isReadByBundlers,
  looksSecret,
} from './variable-tables.ts';

/** A shorter value is a switch, a port or a plain word. */
const SECRET_CHARS_MIN = 8;
/** Matches a URL's user, its password, its host, and the rest up to the next URL. */
const URL_PARTS =
  /:\/\/(?:([^\s/:]*)(?::([^\s/]*))?@)?(\[[\w:]*\]|[^\s/:?;,"']*)((?:(?!:\/\/)\S)*)/g;
/** JDBC and libpq also take a login as parameters. */
const PARAMETER = /[?&;](\w+)=([^&;]*)/g;
const SCHEME = /^[a-z][\w+.:-]*:\/\//i;
/** A password or a key of such a database would stand before an `@`, or among the parameters. */
const URL_OF_FILE =
  /^(?:jdbc:)?(?:sqlite3?(?:\+\w+)?|file):(?!.*(?:key|pass|token|secret))[^\s@]*$/i;

/** The variables for bundles are public, and one such as `RAILS_ENV` only chooses a mode. */
export const mayBeSecret = (name: string, value: string): boolean =>
  value.length >= SECRET_CHARS_MIN &&
  !URL_OF_FILE.test(value) &&
  !name.endsWith('_ENV') &&
  !isReadByBundlers(name);

interface Login {
  readonly host: string;
  readonly user: string;
  /** Empty if the URL has none. */
  readonly password: string;
}

function loginsIn(value: string): Login[] {
  return [...value.matchAll(URL_PARTS)].map(([, user, password, host = '', rest = '']) => {
    const parameters = [...rest.matchAll(PARAMETER)];
    const parameter = (fits: (name: string) => boolean): string =>
      parameters.find(([, name = '']) => fits(name))?.[2] ?? '';
    return {
      host,
      user: user ?? parameter((name) => name === 'user'),
      password: password ?? parameter(isNamedLikeSecret),
    };
  });
}

/** A password that equals its user name, as in `postgres:postgres@db`, is a well-known default. */
const isPrivate = ({ host, user, password }: Login): boolean =>
  password !== '' && password !== user && !isLocalhost(host);

export const hasUrlWithPassword = (value: string): boolean => loginsIn(value).some(isPrivate);

/** Whether a value is a URL of localhost without a password, or a list of such. */
export const isOpenLocalUrl = (value: string): boolean =>
  value
    .trim()
    .split(/[\s,]+/)
    .every((entry) => SCHEME.test(entry)) &&
  loginsIn(value).every(({ host, password }) => password === '' && isLocalhost(host));

/** Package managers copy these from package.json, which is sent anyway. */
const OF_PACKAGE_JSON = /^npm_(?:package_|lifecycle_)/;

const PLAIN_KEPT_MAX = 1024;
/** By name, the last value without a secret. Each job has the same variables judged several times. */
const plainValues = new RecentMap<string, string>(PLAIN_KEPT_MAX);

/** Whether the value of a variable holds a secret, whatever the variable is called. */
export function holdsSecret(name: string, value: string): boolean {
  if (plainValues.get(name) === value) return false;
  if (showsSecret(name, value)) return true;
  plainValues.set(name, value);
  return false;
}

function showsSecret(name: string, value: string): boolean {
  if (hasKnownToken(value)) return true;
  if (OF_PACKAGE_JSON.test(name)) return false;
  if (hasLoginBeforeAt(value)) return true;

  const text = withoutOpenPasswords(withoutAddresses(value));
  if (text.match(PASSWORD_SETTING) !== null) return true;
  // The keys in a bundle are public.
  if (isReadByBundlers(name)) return false;

  const hasKey = KEY_SETTING.test(text) || secretIn(text) !== null;
  return hasKey || hasUrlWithPassword(value) || isWebhook(name, value) || hasRandomRun(name, text);
}

/** Whether a variable is a secret by its name or by its value. */
export const isSecretVariable = (name: string, value: string): boolean =>
  looksSecret(name, value) || holdsSecret(name, value);

/** An address of mail or a package's version has the same form as a login. */
const USER_AND_PASSWORD = String.raw`(?<![^\s"'=,;])(?!mailto:|npm:)([\w.@-]{1,64}):([^\s/:]{1,256})@`;
const NO_VERSION = String.raw`(?!sha\d+:|\d+(?:\.\d+){0,2}(?![\d.]))`;
/** Matches the user, the password and the host of `ada:…@db` and of Go's `ada:…@tcp(db)/app`. */
const LOGIN_WITHOUT_SCHEME = new RegExp(
  String.raw`${USER_AND_PASSWORD}${NO_VERSION}(?:(?:tcp)?\()?(\[[\w:]*\]|[\w.-]+)`,
  'g',
);

const hasLoginBeforeAt = (value: string): boolean =>
  [...value.matchAll(URL_PARTS), ...value.matchAll(LOGIN_WITHOUT_SCHEME)].some(
    ([, user = '', password = '', host = '']) => isPrivate({ host, user, password }),
  );

/** Leaves of each URL what may be a key: its user, and its path unless that is one of localhost. */
const withoutAddresses = (value: string): string =>
  value
    .replaceAll(URL_PARTS, (_url, user: string = '', _password, host: string, rest: string) => {
      const isOpen = host === '' || isLocalhost(host);
      return ` ${user} ${rest.replace(isOpen ? /^[^"',]*/ : /^[:\d]*\/*/, '')}`;
    })
    .replaceAll(LOGIN_WITHOUT_SCHEME, ' ');

/** As in `name=…`, `name: …`, `"name":"…"` and `--name …`. A bare colon is part of an address. */
const ASSIGNMENT = String.raw`(?:\\?["'] ?:|: | ?=|(?<=--[\w-]{1,40}) (?!-))[ \\"']{0,8}`;
/** A switch, a level of logging, a colour as in LS_COLORS, a path or a placeholder. */
const NO_SECRET = String.raw`(?:true|false|yes|no|on|off|none|null|trace|debug|info|warn|error|\d{1,3})(?![^\s"',;&}])|[~.]*/|\$[{(\w]|\{[{"]`;

/** Matches a setting whose name ends in one of the given ways, and captures its value. */
const settingNamed = (endings: string, flags = 'i'): RegExp =>
  new RegExp(String.raw`(?:${endings})${ASSIGNMENT}(?!${NO_SECRET})([^\s\\"',;&]+)`, flags);

const PASSWORD_SETTING = settingNamed('pass(?:word|wd|phrase)|(?<![a-z])(?:pass|pwd)', 'gi');
const USER_SETTING = settingNamed(String.raw`\b(?:user(?: ?id|name)?|uid)`);
const HOST_SETTING = settingNamed(String.raw`\b(?:host|server|data source)`);
const KEY_SETTING = settingNamed(
  'secret|token|authorization|auth(?=")|cookie|(?:api|access|account|secret|private|license)[_.-]?key',
);

/** Drops the password of a connection string if it is for localhost or equals the user. */
function withoutOpenPasswords(text: string): string {
  const user = USER_SETTING.exec(text)?.[1] ?? '';
  const host = HOST_SETTING.exec(text)?.[1]?.replace(/:\d+$/, '') ?? '';
  const isLocal = isLocalhost(host);
  return text.replaceAll(PASSWORD_SETTING, (setting, password: string) =>
    isLocal || password === user ? '' : setting,
  );
}

const ID_IN_PATH = /\/(?=[\w-]{6})[\w-]*\d/;

/** Whoever knows the URL of a webhook may post to it, even if its id is short or a UUID. */
const isWebhook = (name: string, value: string): boolean =>
  [...value.matchAll(URL_PARTS)].some(
    ([, , , host = '', path = '']) =>
      /hook/i.test(name + host + path) && !isLocalhost(host) && ID_IN_PATH.test(path),
  );

const WORD_FOR_ID = String.raw`(?<![a-z])(?:(?:uu|gu)?id|sha\d*|hash|digest|checksum|commit|rev(?:ision)?|version|trace(?:parent)?|address)`;
/** Tools keep their own state under names that begin with an underscore. */
const NAME_OF_ID = new RegExp(`^_|${WORD_FOR_ID}$`, 'i');
/** What is random, but no secret. */
const PLAIN_PARTS = [
  // A path, which may have spaces and may follow a flag.
  /(?<![\w+/-])(?:-[a-z]{1,12})?[~.]{0,2}\/(?:[^\s:;,"']| (?!-))*/gi,
  // The name of a host.
  /(?<![\w.-])(?:[a-z\d-]{1,63}\.){2,8}[a-z]{2,8}(?![\w.-])/g,
  // A UUID, and the hash of a commit.
  /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|(?<![\da-f])[\da-f]{40}(?![^\W_])/gi,
  // What is called an id or a hash, as in `trace_id=…` and `sha256:…`.
  new RegExp(String.raw`${WORD_FOR_ID}["']?[:=-][ "']{0,2}[\w+/-]+`, 'gi'),
];
/** Keys are written in hex or in one of the alphabets of base64. */
const RUN = /[\w+/-]+/g;
const STRETCH = /[A-Za-z\d]{8,}/g;
/** The random ends of the names of pods, builds and temporary files are shorter. */
const RANDOM_CHARS_MIN = 20;

function hasRandomRun(name: string, text: string): boolean {
  if (NAME_OF_ID.test(name)) return false;
  const rest = PLAIN_PARTS.reduce((left, part) => left.replaceAll(part, ' '), text);
  return (rest.match(RUN) ?? []).some(isRandom);
}

/** Without a digit, a run of short words such as `TestGetByIdIsNotOk` could not be told from a key. */
function isRandom(run: string): boolean {
  const stretches = (run.match(STRETCH) ?? []).filter((one) => secretIn(`token=${one}`) !== null);
  const random = stretches.join('');
  return random.length >= RANDOM_CHARS_MIN && /\d/.test(random);
}
