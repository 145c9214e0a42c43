// Clients and models often send an argument in another form than its schema asks for: a number as
// text, or a blank for what they leave out. Where only one meaning is possible, it gets that form
// here. All else stays as it is, for the check that follows to refuse.
import type { z } from 'zod';
import { isTable, parseJson } from '../util/index.ts';

type Schema = z.core.JSONSchema.JSONSchema;

/** An empty id may be a slip, after which `job_undo` would take back another job than was meant. */
const NEVER_BLANK = 'job_id';

/** @param schema the tool's JSON Schema, as clients get it */
export function fittedArguments(args: unknown, { properties = {} }: Schema): unknown {
  if (!isTable(args)) return args;

  const entries = Object.entries(args).flatMap(([name, value]) => {
    const forms = formsOf(properties[name]);
    const isBlank = value === '' && name !== NEVER_BLANK && forms.some(isNonEmptyText);
    if (value === null || isBlank) return [];

    const read = typeof value === 'string' ? fromJsonText(value, forms) : value;
    return [[name, isTable(read) && forms.some(isTableOfTexts) ? withTextValues(read) : read]];
  });
  return Object.fromEntries(entries);
}

/** The alternatives of a union, or the schema alone. An unknown argument has none. */
function formsOf(schema: Schema | boolean | undefined): readonly Schema[] {
  return typeof schema === 'object' ? (schema.anyOf ?? [schema]) : [];
}

const isNonEmptyText = ({ type, minLength, pattern, enum: choices }: Schema): boolean =>
  type === 'string' && (minLength ?? pattern ?? choices) !== undefined;

const isTableOfTexts = ({ additionalProperties: values }: Schema): boolean =>
  formsOf(values).some(({ type }) => type === 'string');

/** What the text says as JSON, if the argument takes that. Otherwise it is the text itself. */
function fromJsonText(text: string, forms: readonly Schema[]): unknown {
  const types = forms.flatMap(({ type }) => type ?? []);
  const value = parseJson(text);
  if (Array.isArray(value)) return types.includes('array') ? value : text;
  if (isTable(value)) return types.includes('object') ? value : text;

  if (types.includes('string')) return text;
  if (typeof value === 'boolean') return types.includes('boolean') ? value : text;
  const takesNumber = types.includes('number') || types.includes('integer');
  return typeof value === 'number' && takesNumber ? value : text;
}

function withTextValues(table: object): object {
  const entries = Object.entries(table).map(([name, value]: [string, unknown]) => {
    // A larger number has lost digits on its way here.
    const isExact = typeof value === 'number' && Math.abs(value) <= Number.MAX_SAFE_INTEGER;
    return [name, isExact || typeof value === 'boolean' ? String(value) : value];
  });
  return Object.fromEntries(entries);
}
