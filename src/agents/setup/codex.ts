// The setup of Codex: meshwork's hook in its `hooks.json`, and the MCP server in its `config.toml`.
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import type { JSONPath } from 'jsonc-parser';
import { isDeepStrictEqual } from 'node:util';
import { parse, TomlError } from 'smol-toml';
import {
  err,
  isTable,
  MeshError,
  ok,
  quoteWord,
  type Result,
  withoutBom,
} from '../../util/index.ts';
import { codexHome } from '../codex-hook.ts';
import { textOrEmpty } from '../claude-settings.ts';
import { type AgentClient, TRIAL } from './agent-interface.ts';
import { type Entry, fileChange } from './settings-file.ts';
import { readObject, whyIgnored, withoutValue, withValue } from './json-text.ts';

/** Codex's default timeout for a hook. */
const CODEX_TIMEOUT_S = 600;
const PROGRAM = 'dist/codex-hook';
const isOwnProgram = (command: string): boolean =>
  command.replace(/'$/, '').endsWith(`/${PROGRAM}`);

/**
 * Sets up Codex. `packageFolder` must be a path that stays valid after an upgrade of the package.
 */
export function codexClient(
  env: NodeJS.ProcessEnv,
  packageFolder: string,
  serverArgs: readonly string[],
): AgentClient {
  const home = codexHome(env);
  const hooksFile = join(home, 'hooks.json');
  const configFile = join(home, 'config.toml');
  const hook = { matcher: '^Bash$', command: quoteWord(join(packageFolder, PROGRAM)) };
  const present = (): OwnHook | null => ownHook(textOrEmpty(hooksFile), isOwnProgram);
  return {
    name: 'Codex',
    isSetUp: () => present() !== null,
    plan: (isRemoval) => ({
      changes: [
        fileChange(hooksFile, hookEntry(hook, isOwnProgram), isRemoval),
        fileChange(configFile, serverEntry(serverArgs), isRemoval),
      ].filter((change) => change !== null),
      notices: isRemoval ? [] : otherHookNotices(hooksFile, textOrEmpty(hooksFile), isOwnProgram),
    }),
    todo: () =>
      whyIgnored(hooksFile, textOrEmpty(hooksFile), 'Codex') ??
      whyNotRun(present(), hooksFile, textOrEmpty(configFile)),
    intercepts: async (command) => {
      const folder = mkdtempSync(join(tmpdir(), 'meshwork-hook-'));
      try {
        const record = join(folder, 'record.jsonl');
        writeFileSync(record, TURN_LINE);
        const event = {
          cwd: folder,
          tool_name: 'Bash',
          tool_input: { command },
          transcript_path: record,
        };
        const inShell = (line: string) =>
          execa(env['SHELL'] ?? '/bin/sh', ['-lc', line], {
            ...TRIAL,
            env,
            cwd: folder,
            input: JSON.stringify(event),
          });
        if ((await inShell('command -v meshwork')).exitCode !== 0) {
          const text = 'a login shell, in which Codex runs commands, does not find `meshwork`';
          const remedy = 'add its folder to PATH in the profile of that shell, such as ~/.profile';
          throw new MeshError('refused', `${text}: ${remedy}`);
        }
        const { stdout, stderr, exitCode } = await inShell(present()?.command ?? hook.command);
        if (exitCode !== 0)
          throw new Error(`it ended with ${exitCode ?? 'no exit code'}: ${stderr.trim()}`);
        return stdout.includes('meshwork run --auto');
      } finally {
        rmSync(folder, { recursive: true, force: true });
      }
    },
  };
}

/** What the user still has to do before Codex runs the hook; null if nothing is left to do. */
function whyNotRun(hook: OwnHook | null, hooksFile: string, config: string): string | null {
  const key = [hooksFile, 'pre_tool_use', ...(hook?.place ?? [])].join(':');
  const { trusted_hash: trusted, enabled } = hookState(withoutBom(config), key);
  if (hook === null || trusted === undefined)
    return 'Codex runs a new hook only once you trust it: type `/hooks` there';
  if (trusted !== hashOf(hook))
    return 'Codex runs a changed hook only once you trust it again: type `/hooks` there';
  return enabled === false
    ? 'the hook is switched off in Codex: type `/hooks` there to switch it on'
    : null;
}

/**
 * Codex recognises a hook by the hash of its JSON, with the keys sorted and the defaults filled in.
 */
function hashOf({ async, command, matcher, statusMessage, timeout }: OwnHook): string {
  const seconds = timeout ?? CODEX_TIMEOUT_S;
  const handler = {
    async: async ?? false,
    command,
    statusMessage,
    timeout: seconds,
    type: 'command',
  };
  const text = JSON.stringify({ event_name: 'pre_tool_use', hooks: [handler], matcher });
  return `sha256:${createHash('sha256').update(text).digest('hex')}`;
}

/** The line that Codex writes into a session's transcript when a turn without a sandbox begins. */
const TURN_LINE = `${JSON.stringify({ type: 'turn_context', payload: { sandbox_policy: { type: 'danger-full-access' } } })}\n`;

interface Handler {
  readonly type?: string;
  readonly command?: string;
  readonly timeout?: number;
  readonly async?: boolean;
  readonly statusMessage?: string;
}
interface Group {
  readonly matcher?: string;
  readonly hooks?: readonly Handler[];
}
interface HooksFile {
  readonly hooks?: { readonly PreToolUse?: readonly Group[] };
}

const HOOKS_PATH = ['hooks', 'PreToolUse'] as const;

type IsOurs = (command: string) => boolean;

/**
 * Adds or removes our `PreToolUse` hook in hooks.json. Hooks of other installations (see `isOurs`)
 * are replaced.
 */
export function hookEntry(
  { matcher, command }: { matcher: string; command: string },
  isOurs: IsOurs,
): Entry {
  const remove: Entry['remove'] = (text) => {
    let rest = text;
    for (;;) {
      const read = readHooks(rest);
      if (!read.ok) return read;
      const place = placeToRemove(read.value, isOurs);
      if (place === null) return ok(rest);
      rest = withoutValue(rest, place);
    }
  };
  return {
    add: (text) => {
      const present = ownHook(text, isOurs);
      const rest = present?.command === command ? null : remove(text);
      if (rest === null || !rest.ok) return rest ?? ok(text);
      return ok(
        withValue(rest.value, [...HOOKS_PATH, -1], {
          matcher,
          hooks: [{ type: 'command', command }],
        }),
      );
    },
    remove,
  };
}

interface OwnHook extends Handler {
  readonly command: string;
  readonly matcher: string | undefined;
  /** The index of its group, and its index within that group. */
  readonly place: readonly number[];
}

function ownHook(text: string, isOurs: IsOurs): OwnHook | null {
  const handlers = groupsIn(text).flatMap(({ hooks = [], matcher }, group) =>
    hooks.map((handler, at) => ({ command: '', ...handler, matcher, place: [group, at] })),
  );
  return handlers.find(({ command }) => isOurs(command)) ?? null;
}

/**
 * Notices about other hooks for Bash calls, since two hooks that change a call interfere with each
 * other.
 */
export function otherHookNotices(file: string, text: string, isOurs: IsOurs): string[] {
  return groupsIn(text)
    .filter(({ matcher = '' }) => matcher === '' || matcher === '*' || matcher.includes('Bash'))
    .flatMap(({ hooks = [] }) => hooks.flatMap(({ type, command }) => command ?? type ?? []))
    .filter((hook) => !isOurs(hook))
    .map((hook) => {
      const what = `${file} has another hook for Bash, \`${hook}\``;
      return `${what}: if it changes commands, too, Codex takes the change of the one that ends last`;
    });
}

function groupsIn(text: string): readonly Group[] {
  const read = readHooks(text);
  return (read.ok ? read.value.hooks?.PreToolUse : undefined) ?? [];
}

/**
 * What to cut out next to remove our hooks: a handler, or the group or object that holds nothing
 * else.
 */
function placeToRemove(file: HooksFile, isOurs: IsOurs): JSONPath | null {
  const groups = file.hooks?.PreToolUse ?? [];
  for (const [at, { hooks = [] }] of groups.entries()) {
    const handler = hooks.findIndex(({ command = '' }) => isOurs(command));
    if (handler === -1) continue;
    if (hooks.length > 1) return [...HOOKS_PATH, at, 'hooks', handler];
    if (groups.length > 1) return [...HOOKS_PATH, at];
    return Object.keys(file.hooks ?? {}).length > 1 ? [...HOOKS_PATH] : ['hooks'];
  }
  return null;
}

function readHooks(text: string): Result<HooksFile, string> {
  const read = readObject(text);
  if (!read.ok) return read;
  const { hooks = {} } = read.value as HooksFile;
  if (
    !isTable(hooks) ||
    !Array.isArray(hooks.PreToolUse ?? []) ||
    !(hooks.PreToolUse ?? []).every(isTable)
  ) {
    return err('has `hooks` of another shape than this version of meshwork knows');
  }
  return ok(read.value as HooksFile);
}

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

/** The line ends that put a blank line between `text` and what is appended to it. */
function blankLineAfter(text: string, eol: string): string {
  if (text === '') return '';
  return text.endsWith('\n') ? eol : eol + eol;
}

/**
 * Adds or removes the table of meshwork's server in Codex's `config.toml`. The rest of the text is
 * not changed.
 */
export function serverEntry(args: readonly string[]): Entry {
  const lines = [NOTE, `[${TABLE}]`, 'command = "meshwork"', `args = ${JSON.stringify(args)}`, ''];
  return {
    add: (text) => {
      const read = readToml(text);
      if (!read.ok || read.value.mcp_servers?.['meshwork'] !== undefined)
        return read.ok ? ok(text) : read;
      const eol = text.includes('\r\n') ? '\r\n' : '\n';
      const gap = blankLineAfter(text, eol);
      const added = `${text}${gap}${lines.join(eol)}`;
      return readToml(added).ok
        ? ok(added)
        : err(`has \`mcp_servers\` in one line, which takes no [${TABLE}]`);
    },
    remove: (text) => {
      const read = readToml(text);
      if (!read.ok || !text.includes(NOTE)) return read.ok ? ok(text) : read;
      const rest = withoutTable(text);
      const left = readToml(rest);
      const isExact =
        left.ok && isDeepStrictEqual(withoutOurServer(left.value), withoutOurServer(read.value));
      return isExact
        ? ok(rest)
        : err(`has [${TABLE}] in a form that can't be taken out without harm to the rest`);
    },
  };
}

/**
 * Whether the user has trusted and enabled a hook.
 * @param key the hook's file, event and indexes, joined by colons
 */
function hookState(configText: string, key: string): HookState {
  const read = readToml(configText);
  return (read.ok ? read.value.hooks?.state?.[key] : undefined) ?? {};
}

function readToml(text: string): Result<Settings, string> {
  try {
    return ok(parse(text) as Settings);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    return err(
      `is no TOML: line ${error.line}, column ${error.column}: ${error.message.split('\n')[0] ?? ''}`,
    );
  }
}

function withoutOurServer({ mcp_servers: servers = {}, ...rest }: Settings): object {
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
