// What the readers of this folder share. Each finds the shell lines behind the tasks of one tool,
// in the plain data of a project. It may find more than will run, but never less.
//
// These tools gain keys, options and templates with each release, and any of them may skip a
// command, run a further one, or send output elsewhere. A list of harmful ones would always be
// behind. So each reader lists those that it knows, and a task with any other one is unread.
import { join } from 'node:path';
import { parse as parseJsonc, type ParseError } from 'jsonc-parser';
import { parse as parseToml, TomlError } from 'smol-toml';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import {
  divideArguments,
  holdsPath,
  isTable,
  quoteWord,
  RecentMap,
  type Variables,
} from '../../util/index.ts';
import { DOTENV_LINE } from '../rules/environment/dotenv.ts';
import { choosesEngine } from '../rules/environment/variable-tables.ts';
import { UNREAD_VALUES } from '../rules/classes/task-tools.ts';
import type { Invocation } from '../rules/shell/command-walk.ts';
import { unlessTooDeep } from '../rules/shell/shell-line.ts';

export interface TaskCall {
  readonly program: string;
  readonly invocation: Invocation;
  /** Its arguments before `--`, with `--option=value` as two words. */
  readonly words: readonly string[];
  /** Its arguments after `--`. */
  readonly passedOn: readonly string[];
  /** The absolute path of the folder in which it is started. */
  readonly folder: string;
  readonly reader: SmallFileReader;
  readonly env: Variables;
}

export interface TaskStep {
  readonly name: string;
  readonly folder: string;
  readonly lines: readonly string[];
  /** What the task's file sets in the environment of its lines. */
  readonly variables?: Variables;
  readonly isPackageScript?: boolean;
  /**
   * The task has something that its reader does not know. Its lines can still keep it here, but
   * they are no evidence for sending it, and it is not sure to run them.
   */
  readonly isUnread?: boolean;
  /** Its lines are known, but they get values that are not, as from a dotenv file. */
  readonly hasUnknownValues?: boolean;
  /** The call may not run it, as with a filter that can't be resolved. */
  readonly isGuess?: boolean;
}

/** Gives no step if the call is not understood. */
export type StepReader = (call: TaskCall) => Promise<readonly TaskStep[]>;

/** Stands for what is no shell line, such as a plugin's code, and counts as an unknown program. */
export const UNREAD = 'unread-task';

/** Stands for a key, option or template that a reader does not know, and counts likewise. */
export const UNREAD_KEYS = 'unread-keys';

/** Stands for the value of a template that is not known. A step that has it is unread. */
export const UNKNOWN = '$UNKNOWN';

/** A reader has put these words in the place of what it does not know, so they tell a user nothing. */
export const isStandIn = (words: string): boolean =>
  [UNREAD, UNREAD_KEYS, UNREAD_VALUES, UNKNOWN].some((standIn) => words.startsWith(standIn));

/** Stands for a value that is not known either, but is taken for a plain word, such as a tag. */
export const UNKNOWN_WORD = `${UNKNOWN}_WORD`;

/** Matches a path that leads out of the folder, and what a shell may make one of. */
export const MAY_LEAD_OUT = /\$(?!UNKNOWN_WORD|COMPUTED)|~|\.\.\/|(?:^|[\s:=,"'])\/(?!\/\w)/;

export const unreadUnless = (isKnown: boolean, steps: readonly TaskStep[]): readonly TaskStep[] =>
  isKnown ? steps : steps.map((step) => ({ ...step, isUnread: true }));

export type Table = Readonly<Record<string, unknown>>;

/** The value at a path of keys; undefined if there is none. */
export const valueAt = (data: unknown, ...keys: readonly string[]): unknown =>
  keys.reduce((at, key) => (isTable(at) && Object.hasOwn(at, key) ? at[key] : undefined), data);
export const tableOf = (value: unknown): Table => (isTable(value) ? value : {});
export const listOf = (value: unknown): readonly unknown[] => [value ?? []].flat();
export const textsOf = (value: unknown): string[] =>
  listOf(value).filter((item) => typeof item === 'string');

/** A key that is switched off, as in `watch: false`, does nothing. */
export const hasOnlyKeys = (known: ReadonlySet<string>, data: unknown): boolean =>
  Object.entries(tableOf(data)).every(([key, value]) => known.has(key) || value === false);

export const hasOnlyOptions = (known: ReadonlySet<string>, words: readonly string[]): boolean =>
  words.every((word) => !word.startsWith('-') || known.has(word));

/** A table or a list in the place of a value says how to compute it. */
export const textOfValue = (value: unknown): string =>
  typeof value === 'object' || value === undefined ? UNKNOWN : String(value as string);

export const variablesOf = (table: unknown, filled = (text: string) => text): Variables =>
  Object.fromEntries(
    Object.entries(tableOf(table)).map(([name, value]) => [name, filled(textOfValue(value))]),
  );

export const withWords = (line: string, words: readonly string[]): string =>
  [line.trimEnd(), ...words.map(quoteWord)].join(' ');

/** A shell fills in a part of this word. */
export const isComputed = (word: string): boolean => /[$`]/.test(word);

export function splitArguments({ args }: Invocation): Pick<TaskCall, 'words' | 'passedOn'> {
  const { own, rest } = divideArguments(args.map(({ text }) => text));
  return {
    words: own.flatMap((word) => /^(--?[\w-]+)=(.*)/.exec(word)?.slice(1) ?? word),
    passedOn: rest.slice(1),
  };
}

export const valuesAfter = (option: RegExp, words: readonly string[]): string[] =>
  words.filter((_, at) => option.test(words[at - 1] ?? ''));

export const hasWord = (word: RegExp, words: readonly string[]): boolean =>
  words.some((one) => word.test(one));

/** The data of a JSON, TOML or YAML file. Null if it is missing, and empty if it has a fault. */
export async function readData(path: string, reader: SmallFileReader): Promise<Table | null> {
  const text = await reader.text(path);
  if (text === null) return null;
  if (/\.ya?ml$/.test(path)) return tableOf(await yamlOf(text));
  return path.endsWith('.toml') ? tomlOf(text) : jsonOf(text);
}

export function jsonOf(text: string): Table {
  const faults: ParseError[] = [];
  const data = unlessTooDeep((): unknown =>
    parseJsonc(text.replace(/^\uFEFF/, ''), faults, { allowTrailingComma: true }),
  );
  return faults.length === 0 ? tableOf(data) : {};
}

/** Parsing blocks the daemon, and YAML is slow to parse. */
const YAML_CHARS_MAX = 128 * 1024;
const YAML_TEXTS_KEPT_MAX = 16;

/** By their texts. A Taskfile is asked for each task that another one calls. */
const parsedYaml = new RecentMap<string, Promise<unknown>>(YAML_TEXTS_KEPT_MAX);

export const yamlOf = async (text: string): Promise<unknown> =>
  text.length > YAML_CHARS_MAX ? null : parsedYaml.getOrCreate(text, () => parseYaml(text));

async function parseYaml(text: string): Promise<unknown> {
  const { parseDocument } = await import('yaml');
  const document = parseDocument(text, { merge: true, logLevel: 'silent' });
  try {
    return document.errors.length === 0 ? document.toJS() : null;
  } catch {
    // An alias or a merge leads nowhere, or to too much. The tool itself will say so.
    return null;
  }
}

/** Empty if the text is not valid TOML, which its tool will report. */
export function tomlOf(text: string): Table {
  try {
    return parseToml(text);
  } catch (error) {
    if (error instanceof TomlError) return {};
    throw error;
  }
}

/**
 * The variables of dotenv files. Null if a file can't go along to another node, or if it chooses an
 * engine: where that file is skipped, the task would act on the node's own engine instead.
 */
export async function readDotenvs(
  paths: readonly string[],
  root: string,
  { reader }: TaskCall,
): Promise<Variables | null> {
  if (paths.some((path) => /[$~]/.test(path) || !holdsPath(root, path))) return null;
  const texts = await Promise.all(paths.map((path) => reader.text(path)));
  const lines = [...texts.toReversed().join('\n').matchAll(DOTENV_LINE)];
  const variables = Object.fromEntries(lines.map(([, name = '', value = '']) => [name, value]));
  return Object.keys(variables).some(choosesEngine) ? null : variables;
}

export async function findAbove(
  { folder, reader }: Pick<TaskCall, 'folder' | 'reader'>,
  names: readonly string[],
): Promise<string | null> {
  for (const path of withParents(folder).flatMap((here) => names.map((name) => join(here, name))))
    if (await reader.exists(path)) return path;
  return null;
}
