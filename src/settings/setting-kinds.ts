// The kinds of settings: numbers, flags, texts, lists and choices. Each function here makes a schema,
// and notes what it accepts and how it is read from a text.
import { z } from 'zod';
import { DAY_MS, durationMs, MS_PER_SECOND, parseSize, splitAtEquals } from '../util/index.ts';

/**
 * What messages say about a setting, and how a text, such as that of an environment variable,
 * becomes its value.
 */
export interface SettingNote {
  /** Completes the sentence "must be …" with type, unit and range. */
  readonly accepts: string;
  readonly fromText: (text: string) => unknown;
}

const notes = new Map<z.ZodType, SettingNote>();

export function withNote<Schema extends z.ZodType>(schema: Schema, note: SettingNote): Schema {
  notes.set(schema, note);
  return schema;
}

export const noteOf = (schema: z.ZodType): SettingNote =>
  notes.get(schema) ?? { accepts: '', fromText: asText };

export const asText = (text: string): unknown => text;
/** Keeps a text that is no number as it is, so that the schema refuses it. */
export const asNumber = (text: string): unknown => {
  const value = text.trim() === '' ? Number.NaN : Number(text);
  return Number.isNaN(value) ? text : value;
};
const asFlag = (text: string): unknown => {
  if (['true', '1', 'yes', 'on'].includes(text.toLowerCase())) return true;
  return ['false', '0', 'no', 'off'].includes(text.toLowerCase()) ? false : text;
};
export const asList = (text: string): string[] =>
  text.split(',').flatMap((item) => item.trim() || []);
/** Reads `KEY=VALUE,KEY=VALUE`. An entry without `=` gets an empty value. */
export function asTable(text: string): unknown {
  const pairs = asList(text).map(splitAtEquals);
  return Object.fromEntries(pairs.map(([key, value = '']) => [key.trim(), value.trim()]));
}

/** A unit of a setting's number. People may write the value in another one, such as `"10min"`. */
interface Unit {
  readonly example: string;
  /** Null if the text is no amount of this kind. */
  readonly read: (text: string) => number | null;
}

const UNITS = {
  bytes: { example: '"2GB"', read: bytesIn },
  seconds: { example: '"10min"', read: (text) => durationIn(text, MS_PER_SECOND) },
  days: { example: '"2d"', read: (text) => durationIn(text, DAY_MS) },
} satisfies Record<string, Unit>;

function bytesIn(text: string): number | null {
  const size = parseSize(text);
  return size.ok ? size.value : null;
}

function durationIn(text: string, unitMs: number): number | null {
  const ms = durationMs(text);
  return ms === null ? null : ms / unitMs;
}

interface NumberRange {
  readonly min: number;
  readonly max: number;
  readonly fallback: number;
  readonly unit?: keyof typeof UNITS;
  /** What the number counts, for messages. Without it, they name the unit. */
  readonly what?: string;
}

function numberNote(kind: string, range: NumberRange): SettingNote {
  const { min, max, what = range.unit } = range;
  const accepts = `${kind} from ${min} to ${max} (${what})`;
  if (range.unit === undefined) return { accepts, fromText: asNumber };

  const { example, read } = UNITS[range.unit];
  return {
    accepts: `${accepts}, or a text such as ${example}`,
    fromText: (text) => {
      const value = asNumber(text);
      return typeof value === 'number' ? value : (read(text) ?? text);
    },
  };
}

export function integer(range: NumberRange) {
  const schema = z.int().min(range.min).max(range.max).default(range.fallback);
  return withNote(schema, numberNote('a whole number', range));
}

export function decimal(range: NumberRange) {
  const schema = z.number().min(range.min).max(range.max).default(range.fallback);
  return withNote(schema, numberNote('a number', range));
}

export const flag = (fallback: boolean) =>
  withNote(z.boolean().default(fallback), { accepts: 'true or false', fromText: asFlag });
export const flagOr = <const Word extends string>(words: readonly Word[], fallback: boolean) =>
  withNote(z.union([z.boolean(), z.literal(words)]).default(fallback), {
    accepts: `true, false, ${words.map((word) => `"${word}"`).join(' or ')}`,
    fromText: asFlag,
  });
export const optionalText = (schema: z.ZodString, accepts: string) =>
  withNote(schema.default(''), { accepts, fromText: asText });

export const list = <T>(
  item: z.ZodType<T, string>,
  max: number,
  what: string,
  fallback: T[] = [],
) =>
  withNote(z.array(item).max(max).default(fallback), {
    accepts: `a list of at most ${max} ${what}`,
    fromText: asList,
  });

export function choice<const T extends readonly [string, ...string[]]>(
  values: T,
  fallback: T[number],
) {
  const accepts = `one of ${values.map((value) => `"${value}"`).join(', ')}`;
  const schema = z.enum(values);
  return withNote(schema.default(schema.parse(fallback)), {
    accepts,
    fromText: asText,
  });
}
