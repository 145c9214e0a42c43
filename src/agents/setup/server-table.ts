import { isDeepStrictEqual } from 'node:util';
import { parse, TomlError } from 'smol-toml';
import { err, ok, type Result } from '../../util/index.ts';
import type { Entry } from './settings-file.ts';

const TABLE = 'mcp_servers.meshwork';
/** This line marks the table as written by setup. A table that the user wrote is left alone. */
const NOTE = '# Added by `meshwork setup codex`; `meshwork setup codex --remove` takes it out.';

interface HookState {
  readonly trusted_hash?: string;
  readonly enabled?: boolean;
}

interface Settings {
  readonly mcp_servers?: Readonly<Record<string, unknown>>;
  readonly hooks?: { readonly state?: Readonly<Record<string, HookState>> };
}

/** The table of meshwork's server in Codex's `config.toml`, to add or take out. The rest stays as it is written. */
export function serverEntry(args: readonly string[]): Entry {
  const lines = [NOTE, `[${TABLE}]`, 'command = "meshwork"', `args = ${JSON.stringify(args)}`, ''];
  return {
    add: (text) => {
      const read = readToml(text);
      if (!read.ok || read.value.mcp_servers?.['meshwork'] !== undefined) return read.ok ? ok(text) : read;
      const eol = text.includes('\r\n') ? '\r\n' : '\n';
      const gap = text === '' ? '' : text.endsWith('\n') ? eol : eol + eol;
      const added = `${text}${gap}${lines.join(eol)}`;
      return readToml(added).ok ? ok(added) : err(`has \`mcp_servers\` in one line, which takes no [${TABLE}]`);
    },
    remove: (text) => {
      const read = readToml(text);
      if (!read.ok || !text.includes(NOTE)) return read.ok ? ok(text) : read;
      const rest = withoutTable(text);
      const left = readToml(rest);
      const isExact = left.ok && isDeepStrictEqual(withoutOurServer(left.value), withoutOurServer(read.value));
      return isExact ? ok(rest) : err(`has [${TABLE}] in a form that can't be taken out without harm to the rest`);
    },
  };
}

/** What the user has decided about a hook. @param key its file, event and place, as Codex writes them */
export function hookState(configText: string, key: string): HookState {
  const read = readToml(configText);
  return (read.ok ? read.value.hooks?.state?.[key] : undefined) ?? {};
}

function readToml(text: string): Result<Settings, string> {
  try {
    return ok(parse(text) as Settings);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    return err(`is no TOML: line ${error.line}, column ${error.column}: ${error.message.split('\n')[0] ?? ''}`);
  }
}

function withoutOurServer({ mcp_servers: servers = {}, ...rest }: Settings): object {
  const { meshwork: _, ...others } = servers;
  return { ...rest, others };
}

/** Leaves out the table and those below it. Comments behind its last key belong to what follows. */
function withoutTable(text: string): string {
  const kept: string[] = [];
  let isInside = false;
  let behind: string[] = [];
  for (const line of text.split('\n')) {
    const header = /^\s*\[+\s*([^\]]+?)\s*\]/.exec(line)?.[1];
    if (line.trim() === NOTE) {
      // The empty line above was added together with the table.
      if (kept.at(-1)?.trim() === '') kept.pop();
      continue;
    }
    if (header !== undefined) {
      const isOurs = header === TABLE || header.startsWith(`${TABLE}.`);
      if (isInside && !isOurs) kept.push(...behind);
      isInside = isOurs;
      behind = [];
    }
    if (!isInside) kept.push(line);
    else if (/^\s*(?:#|$)/.test(line)) behind.push(line);
    else behind = [];
  }
  return [...kept, ...behind].join('\n');
}
