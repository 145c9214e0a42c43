import { isDeepStrictEqual } from 'node:util';
import { parse, TomlError } from 'smol-toml';
import { err, ok, type Result, withoutBom } from '../../util/index.ts';
import type { EnvironmentPolicy } from './codex-variables.ts';
import type { Entry } from './settings-file.ts';

export const TABLE = 'mcp_servers.meshwork';
/** This line marks the table as written by setup. A table that the user wrote is left alone. */
const NOTE = '# Added by `meshwork setup codex`; `meshwork setup codex --remove` takes it out.';
/** This comment marks a name in `env_vars` as listed by setup. The user's own names have none. */
const EXPORTED = '# exported';
const EXPORTED_LINE = new RegExp(String.raw`^ *"\w+", ${EXPORTED}\r?\n`, 'gm');
const LIST_START = /^([ \t]*env_vars[ \t]*=[ \t]*\[)(?:\r?\n)?/m;
const ARGS_LINE = /^args = .*\]\r?\n/m;
const EMPTY_LIST = /^env_vars = \[\r?\n\]\r?\n/m;
const TABLE_HEADER = /^\s*\[+\s*([^\]]+?)\s*\]/;
const COMMENT_OR_BLANK = /^\s*(?:#|$)/;

interface HookState {
  readonly trusted_hash?: string;
  readonly enabled?: boolean;
}

interface Server {
  readonly enabled?: boolean;
  /** Names of variables, or tables with such a name. */
  readonly env_vars?: unknown;
  readonly default_tools_approval_mode?: string;
  readonly tools?: Readonly<Record<string, { readonly approval_mode?: string }>>;
}

export interface CodexSettings {
  readonly sandbox_mode?: string;
  readonly default_permissions?: string;
  readonly approval_policy?: unknown;
  readonly shell_environment_policy?: EnvironmentPolicy;
  readonly mcp_servers?: Readonly<Record<string, Server>>;
  readonly hooks?: { readonly state?: Readonly<Record<string, HookState>> };
}

/** The settings in the text of a `config.toml`; none if it is malformed. */
export function codexSettings(text: string): CodexSettings {
  const read = readToml(withoutBom(text));
  return read.ok ? read.value : {};
}

export function unlistedNames(settings: CodexSettings, names: readonly string[]): string[] {
  const list = settings.mcp_servers?.['meshwork']?.env_vars;
  const entries = (Array.isArray(list) ? list : []) as (string | { readonly name?: string })[];
  const listed = new Set(entries.map((entry) => (typeof entry === 'string' ? entry : entry.name)));
  return names.filter((name) => !listed.has(name));
}

/**
 * Adds or removes the table of meshwork's server. The rest of the text is not changed.
 * @param variables the names of the variables that Codex is to pass to the server. They replace
 *   those that an earlier setup has listed.
 */
export function serverEntry(args: readonly string[], variables: readonly string[]): Entry {
  return {
    add: (text) => {
      const added = withTable(withoutExported(text), args);
      return added.ok ? ok(withExported(added.value, variables)) : added;
    },
    remove: (text) => {
      const read = readToml(text);
      if (!read.ok) return read;
      if (!text.includes(NOTE)) return ok(text);

      const rest = withoutTable(text);
      const reread = readToml(rest);
      const keepsAllElse =
        reread.ok &&
        isDeepStrictEqual(withoutOurServer(reread.value), withoutOurServer(read.value));
      return keepsAllElse
        ? ok(rest)
        : err(`has [${TABLE}] in a form that can't be taken out without harm to the rest`);
    },
    withoutRenewed: withoutExported,
  };
}

function withTable(text: string, args: readonly string[]): Result<string, string> {
  const read = readToml(text);
  if (!read.ok) return read;
  if (read.value.mcp_servers?.['meshwork'] !== undefined) return ok(text);

  const lines = [NOTE, `[${TABLE}]`, 'command = "meshwork"', `args = ${JSON.stringify(args)}`, ''];
  const eol = lineEndOf(text);
  const added = `${text}${blankLineAfter(text, eol)}${lines.join(eol)}`;
  return readToml(added).ok
    ? ok(added)
    : err(`has \`mcp_servers\` in one line, which takes no [${TABLE}]`);
}

const lineEndOf = (text: string): string => (text.includes('\r\n') ? '\r\n' : '\n');

function blankLineAfter(text: string, eol: string): string {
  if (text === '') return '';
  return text.endsWith('\n') ? eol : eol + eol;
}

function editingKeys(text: string, edit: (keys: string) => string): string {
  const header = `${NOTE}${lineEndOf(text)}[${TABLE}]${lineEndOf(text)}`;
  if (!text.includes(header)) return text;

  const start = text.indexOf(header) + header.length;
  const toNextTable = text.slice(start).search(/^[ \t]*\[/m);
  const end = toNextTable === -1 ? text.length : start + toNextTable;
  return text.slice(0, start) + edit(text.slice(start, end)) + text.slice(end);
}

const withoutExported = (text: string): string =>
  editingKeys(text, (keys) => keys.replaceAll(EXPORTED_LINE, '').replace(EMPTY_LIST, ''));

/** Puts the names at the start of `env_vars`, so that the user's part of the list keeps its text. */
function withExported(text: string, names: readonly string[]): string {
  const eol = lineEndOf(text);
  const lines = unlistedNames(codexSettings(text), names)
    .map((name) => `  "${name}", ${EXPORTED}${eol}`)
    .join('');
  if (lines === '') return text;

  const edited = editingKeys(text, (keys) =>
    LIST_START.test(keys)
      ? keys.replace(LIST_START, `$1${eol}${lines}`)
      : keys.replace(ARGS_LINE, `$&env_vars = [${eol}${lines}]${eol}`),
  );
  // A list in another form stays as it is. Setup then tells the user which names it lacks.
  return readToml(edited).ok ? edited : text;
}

function readToml(text: string): Result<CodexSettings, string> {
  try {
    return ok(parse(text) as CodexSettings);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    return err(
      `is no TOML: line ${error.line}, column ${error.column}: ${error.message.split('\n')[0] ?? ''}`,
    );
  }
}

function withoutOurServer({ mcp_servers: servers = {}, ...rest }: CodexSettings): object {
  const { meshwork: _, ...others } = servers;
  return { ...rest, others };
}

/**
 * Removes our TOML table and its subtables. Comments after its last key stay: they belong to the
 * next table.
 */
function withoutTable(text: string): string {
  const kept: string[] = [];
  let isInside = false;
  let trailingComments: string[] = [];

  for (const line of text.split('\n')) {
    const header = TABLE_HEADER.exec(line)?.[1];
    if (line.trim() === NOTE) {
      // The empty line above was added together with the table.
      if (kept.at(-1)?.trim() === '') kept.pop();
      continue;
    }

    if (header !== undefined) {
      const isOurs = header === TABLE || header.startsWith(`${TABLE}.`);
      if (isInside && !isOurs) kept.push(...trailingComments);
      isInside = isOurs;
      trailingComments = [];
    }

    if (!isInside) kept.push(line);
    else if (COMMENT_OR_BLANK.test(line)) trailingComments.push(line);
    else trailingComments = [];
  }
  return [...kept, ...trailingComments].join('\n');
}
