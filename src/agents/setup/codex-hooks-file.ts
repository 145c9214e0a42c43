import { hash } from 'node:crypto';
import type { JSONPath } from 'jsonc-parser';
import { err, isTable, ok, type Result } from '../../util/index.ts';
import type { Entry } from './settings-file.ts';
import { readObject, withoutValue, withValue } from './json-text.ts';

/** Codex's default timeout for a hook. */
const CODEX_TIMEOUT_S = 600;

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

export const HOOK_PROGRAM = 'dist/codex-hook';

/**
 * Tells the command of a hook of any installation of meshwork from those of others. It ends with a
 * quote if the program's path needs quotes.
 */
const isOurs = (command: string): boolean => command.replace(/'$/, '').endsWith(`/${HOOK_PROGRAM}`);

/**
 * Adds or removes our `PreToolUse` hook in hooks.json. Hooks of other installations (see `isOurs`)
 * are replaced.
 */
export function hookEntry(command: string): Entry {
  return {
    add: (text) => {
      if (ownHook(text)?.command === command) return ok(text);

      const rest = withoutOwnHooks(text);
      if (!rest.ok) return rest;
      const group = { matcher: '^Bash$', hooks: [{ type: 'command', command }] };
      return ok(withValue(rest.value, [...HOOKS_PATH, -1], group));
    },
    remove: withoutOwnHooks,
  };
}

function withoutOwnHooks(text: string): Result<string, string> {
  let rest = text;
  for (;;) {
    const read = readHooks(rest);
    if (!read.ok) return read;
    const path = pathToRemove(read.value);
    if (path === null) return ok(rest);
    rest = withoutValue(rest, path);
  }
}

export interface OwnHook extends Handler {
  readonly command: string;
  readonly matcher: string | undefined;
  /** The index of its group, and its index within that group. */
  readonly place: readonly number[];
}

export function ownHook(text: string): OwnHook | null {
  const handlers = groupsIn(text).flatMap(({ hooks = [], matcher }, groupIndex) =>
    hooks.map((handler, at) => ({ command: '', ...handler, matcher, place: [groupIndex, at] })),
  );
  return handlers.find(({ command }) => isOurs(command)) ?? null;
}

/**
 * Codex recognises a hook by the hash of its JSON, with the keys sorted and the defaults filled in.
 */
export function hashOf({ async, command, matcher, statusMessage, timeout }: OwnHook): string {
  const seconds = timeout ?? CODEX_TIMEOUT_S;
  const handler = {
    async: async ?? false,
    command,
    statusMessage,
    timeout: seconds,
    type: 'command',
  };
  const text = JSON.stringify({ event_name: 'pre_tool_use', hooks: [handler], matcher });
  return `sha256:${hash('sha256', text, 'hex')}`;
}

/**
 * Notices about other hooks for Bash calls, since two hooks that change a call interfere with each
 * other.
 */
export function otherHookNotices(file: string, text: string): string[] {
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
function pathToRemove(file: HooksFile): JSONPath | null {
  const groups = file.hooks?.PreToolUse ?? [];
  for (const [groupIndex, { hooks = [] }] of groups.entries()) {
    const handlerIndex = hooks.findIndex(({ command = '' }) => isOurs(command));
    if (handlerIndex === -1) continue;
    if (hooks.length > 1) return [...HOOKS_PATH, groupIndex, 'hooks', handlerIndex];
    if (groups.length > 1) return [...HOOKS_PATH, groupIndex];
    return Object.keys(file.hooks ?? {}).length > 1 ? [...HOOKS_PATH] : ['hooks'];
  }
  return null;
}

function readHooks(text: string): Result<HooksFile, string> {
  const read = readObject(text);
  if (!read.ok) return read;

  const file = read.value as HooksFile;
  const { hooks = {} } = file;
  const groups: unknown = isTable(hooks) ? (hooks.PreToolUse ?? []) : null;
  if (Array.isArray(groups) && groups.every(isTable)) return ok(file);
  return err('has `hooks` of another shape than this version of meshwork knows');
}
