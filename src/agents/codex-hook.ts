import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseJson } from '../util/index.ts';
import { ifThere, namesIn, NO_ACCESS } from '../platform/files/if-there.ts';
import { withParents } from '../platform/files/with-parents.ts';
import { resolveHome } from '../client/home-paths.ts';
import { allowChanged, hookCommand } from './hook-command.ts';
import { rewriteLine } from './shell-call.ts';
import { readSessionShell, textOrEmpty } from './agent-files.ts';

/**
 * A line that begins so bypasses meshwork, unless it has just failed on another node: see
 * `hasFailedThere`.
 */
const OFF = 'MESHWORK=off ';

export const codexHome = (env: NodeJS.ProcessEnv): string =>
  env['CODEX_HOME'] || join(env['HOME'] ?? '/', '.codex');

/**
 * Answers Codex's `PreToolUse` hook for shell commands. Commands are rewritten only if Codex has no
 * sandbox: a sandboxed command can't reach the daemon, and if it could, it would escape from the
 * sandbox.
 */
export function answerCodex(
  event: unknown,
  env: NodeJS.ProcessEnv,
  onUnknown: (field: string) => void,
): string {
  const {
    cwd,
    transcript_path: transcript,
    tool_input: input,
  } = (event ?? {}) as Readonly<Record<string, unknown>>;
  const { command } = (input ?? {}) as { readonly command?: unknown };
  if (typeof command !== 'string' || typeof cwd !== 'string') {
    onUnknown(typeof cwd === 'string' ? 'tool_input' : 'cwd');
    return '';
  }

  const home = codexHome(env);
  const offPrefix =
    command.startsWith(OFF) && hasFailedThere(command.slice(OFF.length), env) ? OFF : '';
  const rewritten = rewriteLine(command.slice(offPrefix.length), cwd, () =>
    readSessionShell(join(home, 'shell_snapshots'), env['SHELL'] ?? ''),
  );
  if (rewritten === null) return '';

  const settingsFolders = [home, ...withParents(cwd).map((folder) => join(folder, '.codex'))];
  if (hasUserRule(rewritten.call.names, settingsFolders)) return '';

  // Some sessions have no transcript file. Then it is unknown whether there is a sandbox, so
  // nothing is rewritten.
  if (typeof transcript !== 'string') return '';
  const isUnsandboxed = hasFullAccess(transcript);
  if (isUnsandboxed === null) onUnknown('transcript_path');
  return isUnsandboxed === true ? allowChanged({ command: offPrefix + rewritten.command }) : '';
}

/**
 * The entry point for codex-main.ts: `meshwork hook codex` without the rest of meshwork.
 * @returns the exit code
 */
export const answerCodexHook = (): Promise<number> => hookCommand('codex', answerCodex);

/**
 * Whether the daemon waits to learn if this line, which has failed on another node, passes here.
 */
function hasFailedThere(line: string, env: NodeJS.ProcessEnv): boolean {
  // Each line of that file has a folder, a blank and a command.
  return textOrEmpty(join(resolveHome(undefined, env).shims, 'failed')).includes(` ${line}\n`);
}

/**
 * Whether the user has a Codex rule for one of these programs. The rule would not match a rewritten
 * command.
 */
function hasUserRule(names: readonly string[], folders: readonly string[]): boolean {
  const filesIn = (folder: string): string[] =>
    namesIn(folder, NO_ACCESS).map((name) => join(folder, name));
  const texts = folders.flatMap((folder) => filesIn(join(folder, 'rules'))).map(textOrEmpty);
  return names.some((name) => texts.some((text) => text.includes(`"${name}"`)));
}

interface TurnContext {
  readonly payload?: Readonly<Record<string, { readonly type?: string } | null>>;
}

/** Codex describes its sandbox in two fields. These are their types if there is no sandbox. */
const NO_SANDBOX = { sandbox_policy: 'danger-full-access', permission_profile: 'disabled' };

/**
 * Whether the session's transcript shows that its latest turn has no sandbox; null if it does not
 * say.
 */
function hasFullAccess(transcriptPath: string): boolean | null {
  const line = lastTurnContext(transcriptPath);
  if (line === null) return null;

  // Codex may be writing this line, so it need not be whole.
  const { payload } = (parseJson(line) ?? {}) as TurnContext;
  const reported = Object.entries(NO_SANDBOX).filter(
    ([field]) => (payload?.[field] ?? null) !== null,
  );
  if (reported.length === 0) return null;
  return reported.every(([field, type]) => payload?.[field]?.type === type);
}

/** The last line of a transcript that describes a turn; null if it has none. */
function lastTurnContext(transcriptPath: string): string | null {
  const bytes = ifThere(() => readFileSync(transcriptPath), NO_ACCESS) ?? Buffer.alloc(0);
  // Text of the conversation can't match this string, since its quotes are escaped in the JSON.
  const at = bytes.lastIndexOf('"type":"turn_context"');
  if (at === -1) return null;

  const start = bytes.lastIndexOf('\n', at) + 1;
  const end = bytes.indexOf('\n', at);
  return bytes.toString('utf8', start, end === -1 ? bytes.length : end);
}
