// Fills in Spring's placeholders with a default, as in `${DB_HOST:localhost}:${DB_PORT:5432}`.
import type { Variables } from '../../../util/index.ts';

/** A default may hold further placeholders. The forms of a shell, such as `${X:-a}`, don't match. */
const PLACEHOLDER = /\$\{([\w.-]+):(?![-=?+])((?:[^{}\n]|\{[^{}\n]*\}){0,512})\}/g;
/** A file may use a long variable many times, and a host and port stand near its beginning. */
const VALUE_CHARS_MAX = 256;

export const hasPlaceholders = (text: string): boolean => text.search(PLACEHOLDER) !== -1;

/** The application listens on this port itself, so a tunnel must not take it. */
const namesOwnPort = (name: string, text: string): boolean =>
  /^server[._]port$/i.test(name) || (name === 'PORT' && text.includes('http://localhost:${PORT:'));

/** A variable that is set wins over the default. Spring also takes `DB_HOST` for `db.host`. */
export function fillPlaceholders(text: string, variables: Variables): string {
  return text.replaceAll(PLACEHOLDER, (whole, name: string, fallback: string) => {
    if (namesOwnPort(name, text)) return whole;
    const spellings = [name, name.toUpperCase().replaceAll(/[.-]/g, '_')];
    const set = spellings.find((one) => Object.hasOwn(variables, one));
    const value = set === undefined ? undefined : variables[set];
    return value?.slice(0, VALUE_CHARS_MAX) ?? fillPlaceholders(fallback, variables);
  });
}
