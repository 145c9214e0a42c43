// Adds meshwork's hook to an agent's JSON file of hooks, finds it there, and removes it.
import type { JSONPath } from 'jsonc-parser';
import { err, isTable, ok, type Result } from '../../util/index.ts';
import { readObject, withoutValue, withValue } from './json-text.ts';
import type { Entry } from './settings-file.ts';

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

const PLACE = ['hooks', 'PreToolUse'] as const;

export type IsOurs = (command: string) => boolean;

/** An entry for `PreToolUse` in a JSON file of hooks. It replaces those of other installations that fit `isOurs`. */
export function hookEntry({ matcher, command }: { matcher: string; command: string }, isOurs: IsOurs): Entry {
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
      return ok(withValue(rest.value, [...PLACE, -1], { matcher, hooks: [{ type: 'command', command }] }));
    },
    remove,
  };
}

export interface OwnHook extends Handler {
  readonly command: string;
  readonly matcher: string | undefined;
  /** The index of its group, and its index within that group. */
  readonly place: readonly number[];
}

export function ownHook(text: string, isOurs: IsOurs): OwnHook | null {
  const handlers = groupsIn(text).flatMap(({ hooks = [], matcher }, group) =>
    hooks.map((handler, at) => ({ command: '', ...handler, matcher, place: [group, at] })),
  );
  return handlers.find(({ command }) => isOurs(command)) ?? null;
}

/** Notices about other hooks for Bash calls, since two hooks that change a call interfere with each other. */
export function othersIn(file: string, text: string, isOurs: IsOurs): string[] {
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

/** What to cut out next to remove our hooks: a handler, or the group or object that holds nothing else. */
function placeToRemove(file: HooksFile, isOurs: IsOurs): JSONPath | null {
  const groups = file.hooks?.PreToolUse ?? [];
  for (const [at, { hooks = [] }] of groups.entries()) {
    const handler = hooks.findIndex(({ command = '' }) => isOurs(command));
    if (handler === -1) continue;
    if (hooks.length > 1) return [...PLACE, at, 'hooks', handler];
    if (groups.length > 1) return [...PLACE, at];
    return Object.keys(file.hooks ?? {}).length > 1 ? [...PLACE] : ['hooks'];
  }
  return null;
}

function readHooks(text: string): Result<HooksFile, string> {
  const read = readObject(text);
  if (!read.ok) return read;
  const { hooks = {} } = read.value as HooksFile;
  if (!isTable(hooks) || !Array.isArray(hooks.PreToolUse ?? []) || !(hooks.PreToolUse ?? []).every(isTable)) {
    return err('has `hooks` of another shape than this version of meshwork knows');
  }
  return ok(read.value as HooksFile);
}
