// The setup of Codex: meshwork's hook in its `hooks.json`, and the MCP server in its `config.toml`.
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import type { JSONPath } from 'jsonc-parser';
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
import {
  type CodexSettings,
  codexSettings,
  serverEntry,
  TABLE,
  unlistedNames,
} from './codex-config.ts';
import { namesForShell } from './codex-variables.ts';
import { type Entry, fileChange } from './settings-file.ts';
import { readObject, whyIgnored, withoutValue, withValue } from './json-text.ts';

/** Codex's default timeout for a hook. */
const CODEX_TIMEOUT_S = 600;
const PROGRAM = 'dist/codex-hook';
const HOOK_IN_SANDBOX =
  'the hook serves only sessions with `--sandbox danger-full-access`, and only once you trust it: type `/hooks` there';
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
  const settings = (): CodexSettings => codexSettings(textOrEmpty(configFile));
  return {
    name: 'Codex',
    isSetUp: () => present() !== null,
    plan: (isRemoval) => {
      const variables = namesForShell(env, settings().shell_environment_policy);
      const server = serverEntry(serverArgs, variables);
      const changes = [
        fileChange(hooksFile, hookEntry(hook, isOwnProgram), isRemoval),
        fileChange(configFile, server, isRemoval),
      ].filter((change) => change !== null);
      if (isRemoval) return { changes, notices: [] };

      const planned = server.add(withoutBom(textOrEmpty(configFile)));
      const notices = [
        ...(hasSandbox(settings()) ? [HOOK_IN_SANDBOX] : []),
        ...otherHookNotices(hooksFile, textOrEmpty(hooksFile), isOwnProgram),
        ...(planned.ok ? serverNotices(codexSettings(planned.value), variables, configFile) : []),
      ];
      return { changes, notices };
    },
    sandbox: () => (hasSandbox(settings()) ? { exempt: [] } : null),
    todo: () =>
      hasSandbox(settings())
        ? whyToolsFail(settings(), configFile)
        : (whyIgnored(hooksFile, textOrEmpty(hooksFile), 'Codex') ??
          whyNotRun(present(), hooksFile, settings())),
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

/** Whether a session has a sandbox unless its options say otherwise. By default it has. */
function hasSandbox({ sandbox_mode: mode, default_permissions: profile }: CodexSettings): boolean {
  if (profile !== undefined) return profile !== ':danger-full-access';
  return mode !== 'danger-full-access';
}

/** Setup never writes this line, since it lets the model run any command outside of the sandbox. */
const approvalAdvice = (configFile: string): string =>
  `To let it run any command outside of the sandbox unasked, add \`default_tools_approval_mode = "approve"\` to [${TABLE}] in ${configFile}`;

function isApproved({ mcp_servers: servers }: CodexSettings): boolean {
  const { tools, default_tools_approval_mode: usual } = servers?.['meshwork'] ?? {};
  return (tools?.['cluster_bash']?.approval_mode ?? usual) === 'approve';
}

/** What keeps a session in the sandbox from calling cluster_bash; null if nothing does. */
function whyToolsFail(settings: CodexSettings, configFile: string): string | null {
  const server = settings.mcp_servers?.['meshwork'];
  if (server === undefined)
    return `${configFile} has no [${TABLE}]: \`meshwork setup codex\` adds it`;
  if (server.enabled === false)
    return `the MCP server is switched off: take \`enabled = false\` out of [${TABLE}] in ${configFile}`;
  return settings.approval_policy === 'never' && !isApproved(settings)
    ? `Codex refuses cluster_bash, since \`approval_policy = "never"\` keeps it from asking you. ${approvalAdvice(configFile)}`
    : null;
}

/** What the user should know about the MCP tools under these settings. */
function serverNotices(
  settings: CodexSettings,
  variables: readonly string[],
  configFile: string,
): string[] {
  const notices: string[] = [];
  if (hasSandbox(settings) && settings.approval_policy !== 'never' && !isApproved(settings))
    notices.push(
      `Codex asks you before it calls cluster_bash, and \`codex exec\` refuses the call. ${approvalAdvice(configFile)}`,
    );

  const unlisted = unlistedNames(settings, variables);
  if (unlisted.length > 0)
    notices.push(
      `you wrote or changed [${TABLE}] in ${configFile}, so it stays as it is. Commands of the MCP tools get your variables if its \`env_vars\` names them: ${JSON.stringify(unlisted)}`,
    );
  return notices;
}

/** What the user still has to do before Codex runs the hook; null if nothing is left to do. */
function whyNotRun(
  hook: OwnHook | null,
  hooksFile: string,
  settings: CodexSettings,
): string | null {
  const key = [hooksFile, 'pre_tool_use', ...(hook?.place ?? [])].join(':');
  const { trusted_hash: trusted, enabled } = settings.hooks?.state?.[key] ?? {};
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
