// Finds secrets in a text of any format. Every repetition in a pattern is bounded, or ends at the
// first character of the next match, so that no text takes long.
import { isNamedLikeSecret } from '../environment/variable-tables.ts';

/** Why a file counts as a secret: by its name, its mode, or what it holds. */
export type SecretKind = 'name' | 'private mode' | 'private key' | 'url password' | 'named value';

const joined = (...parts: readonly RegExp[]): string => parts.map(({ source }) => source).join('');
const anyOf = (...choices: readonly RegExp[]): RegExp =>
  new RegExp(`(?:${choices.map(({ source }) => source).join('|')})`);

const PRIVATE_KEY = /-----BEGIN [A-Z0-9 ]{0,32}PRIVATE KEY|^PuTTY-User-Key-File-|^AGE-SECRET-KEY-/m;

/** The last part of a path names a file, and no setting. */
const NAME = /(?<![\w.-]|\w\\?\/)-{0,2}(?<name>[A-Za-z_][\w.-]{0,63})/;
/** As in `key="Name" value="…"`, and in `"name": "Name", "value": "…"`. */
const FIELD_OF_VALUE = /(?:["'],?\s{1,20}"?value)?/;
const ASSIGNMENT = anyOf(
  // NAME = …, "name": …, ['name'] => …
  /["']?\]?[ \t]{0,40}(?:=>|:=|:(?!:)|=)[ \t]{0,40}/,
  // define('NAME', '…') and "--name", "…", but no other neighbours in a list
  /(?=["'],)(?<=(?:[({]\s{0,20}["']|["']-)[\w.-]{1,65})["'],\s{0,20}(?=["'])/,
  // #define NAME "…"
  /[ \t]{1,40}(?=["'])/,
  // <name>…</name>
  />/,
);
/** This only looks ahead, since a value may hold the next setting, as in `"user=a&password=…"`. */
const VALUE = /(?=(?<quote>["'`]?)(?:Bearer |Basic )?(?<value>[^\s"'`;,<]{8,200}))/;
const SETTING = new RegExp(joined(NAME, FIELD_OF_VALUE, ASSIGNMENT, VALUE), 'g');

/** A password may have a slash, unless that follows a port. A long name without one is a token. */
const URL_LOGIN =
  /:\/\/(?:[^\s/:@]{0,128}:(?!\d{1,5}\/)(?<password>[^\s@"']{8,256})|(?<token>[^\s/:@]{16,256}))@/g;

/** Such as `${TOKEN}`, `{{ token }}` and `%TOKEN%`. */
const PLACEHOLDER = /^[$<%{[]/;
/** A key may have slashes, but it does not end like the name of a file. */
const PATH_OF_FILE = /^[\w.~/-]{0,200}\/[\w.-]{1,64}\.[a-z]{1,5}$/;
/** A word or a number. */
const RUN = /[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+/g;
const RUNS_MIN = 4;
/** The runs of a text that is made of words are at least this long on average. */
const WORD_CHARS_MIN = 3.5;
const UNBROKEN_STRETCH = /[A-Za-z\d]{16,}/g;
/** The name of a key to look something up, such as `CACHE_KEY`, has no word of credentials. */
const NAME_OF_LOOKUP_KEY = /^(?!.*(?:api|secret|pass|token|auth|private|access)).*key$/i;
/** The value of such a key is made of short words, as in `user:v2:id` or `user.${id}.name`. */
const PHRASE = /^(?=.*[:{])(?:(?:[a-z]+\d{0,2}|\d{1,4}|\$?\{\w*\})(?:[:._/-]|$)){3,}$/;
const DIGITS_AROUND_LETTERS = /\d[A-Za-z]+\d/;

/** Why a text counts as a secret; null if it does not. A password that a person chose is not found. */
export function secretIn(text: string): SecretKind | null {
  if (PRIVATE_KEY.test(text)) return 'private key';
  if (hasRandomLogin(text)) return 'url password';
  return hasRandomSetting(text) ? 'named value' : null;
}

/** A setting or URL with a password. Templates have those too, so this alone makes no secret. */
export const ANY_PASSWORD =
  /pass(?:word|wd|phrase)["']?[ \t]{0,40}[:=>]|:\/\/[^\s/:@]{0,128}:[^\s/@]{1,256}@/i;

function hasRandomLogin(text: string): boolean {
  for (const { groups = {} } of text.matchAll(URL_LOGIN))
    if (looksRandom(groups['password'] ?? groups['token'] ?? '')) return true;
  return false;
}

function hasRandomSetting(text: string): boolean {
  for (const { groups = {} } of text.matchAll(SETTING)) {
    const { name = '', quote = '', value = '' } = groups;
    const isCode = quote === '' && /[([]/.test(value);
    // The value is judged first, since that is quicker for the many numbers in a file of results.
    if (isCode || !looksRandom(value)) continue;

    const isLookupKey = NAME_OF_LOOKUP_KEY.test(name) && PHRASE.test(value);
    if (!isLookupKey && namesSecret(name)) return true;
  }
  return false;
}

/** The names are those of variables, in any spelling. But in a file, a bare `key` is mostly an id. */
function namesSecret(name: string): boolean {
  const asVariable = name
    .replaceAll(/([a-z\d])([A-Z])/g, '$1_$2')
    .replaceAll(/\W/g, '_')
    .toUpperCase();
  return asVariable === 'AUTHORIZATION' || (asVariable !== 'KEY' && isNamedLikeSecret(asVariable));
}

function looksRandom(value: string): boolean {
  if (PLACEHOLDER.test(value) || PATH_OF_FILE.test(value) || !/[A-Za-z]/.test(value)) return false;

  const runs = value.match(RUN) ?? [];
  if (runs.length >= RUNS_MIN && runs.join('').length < WORD_CHARS_MIN * runs.length) return true;

  // A key whose letters have only one case has longer runs.
  const stretches = value.match(UNBROKEN_STRETCH) ?? [];
  return stretches.some((stretch) => DIGITS_AROUND_LETTERS.test(stretch));
}
