import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { MeshError, quoteWord, withoutBom } from '../../util/index.ts';
import { codexHome } from '../codex-hook.ts';
import { type AgentClient, TRIAL, type Plan } from './agent-interface.ts';
import {
  type CodexSettings,
  codexSettings,
  serverEntry,
  TABLE,
  unlistedNames,
} from './codex-config.ts';
import { namesForShell } from './codex-variables.ts';
import { fileChange } from './settings-file.ts';
import { whyIgnored } from './json-text.ts';
import { textOrEmpty } from '../agent-files.ts';
import {
  hashOf,
  HOOK_PROGRAM,
  hookEntry,
  otherHookNotices,
  type OwnHook,
  ownHook,
} from './codex-hooks-file.ts';

const HOOK_IN_SANDBOX =
  'the hook serves only sessions with `--sandbox danger-full-access`, and only once you trust it: type `/hooks` there';

/** `packageFolder` must be a path that stays valid after an upgrade of the package. */
export function codexClient(
  env: NodeJS.ProcessEnv,
  packageFolder: string,
  serverArgs: readonly string[],
): AgentClient {
  const home = codexHome(env);
  const hooksFile = join(home, 'hooks.json');
  const configFile = join(home, 'config.toml');
  const hookCommand = quoteWord(join(packageFolder, HOOK_PROGRAM));
  const installedHook = (): OwnHook | null => ownHook(textOrEmpty(hooksFile));
  const settings = (): CodexSettings => codexSettings(textOrEmpty(configFile));

  function plan(isRemoval: boolean): Plan {
    const variables = namesForShell(env, settings().shell_environment_policy);
    const server = serverEntry(serverArgs, variables);
    const hook = hookEntry(hookCommand);
    const changes = [
      fileChange(hooksFile, hook, isRemoval),
      fileChange(configFile, server, isRemoval),
    ].filter((change) => change !== null);
    if (isRemoval) return { changes, notices: [] };

    const plannedConfig = server.add(withoutBom(textOrEmpty(configFile)));
    const notices = [
      ...(hasSandbox(settings()) ? [HOOK_IN_SANDBOX] : []),
      ...otherHookNotices(hooksFile, textOrEmpty(hooksFile)),
      ...(plannedConfig.ok
        ? serverNotices(codexSettings(plannedConfig.value), variables, configFile)
        : []),
    ];
    return { changes, notices };
  }

  function todo(): string | null {
    // In a sandbox, heavy commands reach meshwork only through the MCP tools.
    if (hasSandbox(settings())) return whyToolsFail(settings(), configFile);
    const whyFileIsIgnored = whyIgnored(hooksFile, textOrEmpty(hooksFile), 'Codex');
    return whyFileIsIgnored ?? whyNotRun(installedHook(), hooksFile, settings());
  }

  return {
    name: 'Codex',
    isSetUp: () => installedHook() !== null,
    plan,
    sandbox: () => (hasSandbox(settings()) ? { exempt: [] } : null),
    todo,
    intercepts: async (command) => rewrites(installedHook()?.command ?? hookCommand, command, env),
  };
}

/** The line that Codex writes into a session's transcript when a turn without a sandbox begins. */
const TURN_LINE = `${JSON.stringify({ type: 'turn_context', payload: { sandbox_policy: { type: 'danger-full-access' } } })}\n`;

/** Calls the hook as Codex would in a session without a sandbox, and looks at its answer. */
async function rewrites(hook: string, command: string, env: NodeJS.ProcessEnv): Promise<boolean> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'meshwork-hook-'));
  const cwd = folder.path;
  const transcript = join(cwd, 'record.jsonl');
  writeFileSync(transcript, TURN_LINE);
  const event = { cwd, tool_name: 'Bash', tool_input: { command }, transcript_path: transcript };
  const options = { ...TRIAL, env, cwd, input: JSON.stringify(event) };
  const inShell = (line: string) => execa(env['SHELL'] ?? '/bin/sh', ['-lc', line], options);

  if ((await inShell('command -v meshwork')).exitCode !== 0) {
    const text = 'a login shell, in which Codex runs commands, does not find `meshwork`';
    const remedy = 'add its folder to PATH in the profile of that shell, such as ~/.profile';
    throw new MeshError('refused', `${text}: ${remedy}`);
  }

  const { stdout, stderr, exitCode } = await inShell(hook);
  if (exitCode !== 0)
    throw new Error(`it ended with ${exitCode ?? 'no exit code'}: ${stderr.trim()}`);
  return stdout.includes('meshwork run --auto');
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
  const { tools, default_tools_approval_mode: defaultMode } = servers?.['meshwork'] ?? {};
  return (tools?.['cluster_bash']?.approval_mode ?? defaultMode) === 'approve';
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
  const { trusted_hash: trustedHash, enabled } = settings.hooks?.state?.[key] ?? {};
  if (hook === null || trustedHash === undefined)
    return 'Codex runs a new hook only once you trust it: type `/hooks` there';
  if (trustedHash !== hashOf(hook))
    return 'Codex runs a changed hook only once you trust it again: type `/hooks` there';
  return enabled === false
    ? 'the hook is switched off in Codex: type `/hooks` there to switch it on'
    : null;
}
