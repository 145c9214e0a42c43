// Fills in Spring's placeholders with a default, as in `${DB_HOST:localhost}:${DB_PORT:5432}`.
import type { Variables } from '../../../util/index.ts';

/**
 * Matches `${NAME:default}`, whose default may hold further placeholders. The forms of other tools,
 * such as `${X:-a}` and `${env:X}`, don't match.
 */
const PLACEHOLDER = /\$\{(?!env:)([\w.-]+):(?![-=?+])((?:[^{}\n]|\{[^{}\n]*\}){0,512})\}/g;
/** A file may use a long variable many times, and a host and port stand near its beginning. */
const VALUE_CHARS_MAX = 256;
const SPRINGS_PORT = 8080;

export const hasPlaceholders = (text: string): boolean => text.search(PLACEHOLDER) !== -1;

/** A variable that is set wins over the default. Spring also takes `DB_HOST` for `db.host`. */
export function fillPlaceholders(text: string, variables: Variables): string {
  return text.replaceAll(PLACEHOLDER, (_, name: string, fallback: string) => {
    const spellings = [name, name.toUpperCase().replaceAll(/[.-]/g, '_')];
    const set = spellings.find((one) => Object.hasOwn(variables, one));
    const value = set === undefined ? undefined : variables[set];
    return value?.slice(0, VALUE_CHARS_MAX) ?? fillPlaceholders(fallback, variables);
  });
}

/** The port on which an application with these filled settings listens itself. */
export function ownPortIn(text: string): number {
  const ofYaml = /^server:.*((?:\r?\n(?:[ \t#].*)?)+)/m.exec(text)?.[1] ?? '';
  const found = /^server\.port[ =:"']+(\d+)/m.exec(text) ?? /^ +port:[ "']+(\d+)/m.exec(ofYaml);
  return found === null ? SPRINGS_PORT : Number(found[1]);
}
