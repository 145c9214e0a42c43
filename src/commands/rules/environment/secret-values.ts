// Tells from its value whether a variable may be a secret, although it is not named like one.
import { isLocalhost } from './local-ports.ts';
import { isNamedLikeSecret, isReadByBundlers } from './variable-tables.ts';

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

interface UrlLogin {
  readonly host: string;
  readonly user: string;
  /** Empty if the URL has none. */
  readonly password: string;
}

function loginsIn(value: string): UrlLogin[] {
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
export const hasUrlWithPassword = (value: string): boolean =>
  loginsIn(value).some(
    ({ host, user, password }) => password !== '' && password !== user && !isLocalhost(host),
  );

/** Whether a value is a URL of localhost without a password, or a list of such. */
export const isOpenLocalUrl = (value: string): boolean =>
  value
    .trim()
    .split(/[\s,]+/)
    .every((entry) => SCHEME.test(entry)) &&
  loginsIn(value).every(({ host, password }) => password === '' && isLocalhost(host));

/** How the tokens of Stripe, GitHub, GitLab, Slack, npm, PyPI and AI services begin. */
const TOKEN_PREFIXES = String.raw`[sr]k_(?:live|test)_|gh[pousr]_|github_pat_|glpat-|xox[abprs]-|sk-(?:ant|proj)-|pypi-Ag`;
const TOKEN = new RegExp(String.raw`\b(?:(?:${TOKEN_PREFIXES})[\w-]{8}|(?:npm|hf)_[A-Za-z\d]{30})`);

/** Whether the value of a variable holds a secret, whatever the variable is called. */
export function holdsSecret(name: string, value: string): boolean {
  return TOKEN.test(value) || (mayBeSecret(name, value) && hasUrlWithPassword(value));
}
