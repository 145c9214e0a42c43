import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { MeshError, withoutMark } from '../../util/index.ts';
import { quoteWord } from '../../commands/rules/package-runner.ts';
import { codexHome } from '../codex-hook.ts';
import { textIfSeen } from '../claude-settings.ts';
import { type AgentClient, TRIAL } from './agent-interface.ts';
import { hookEntry, othersIn, type OwnHook, ownHook } from './hooks-json.ts';
import { whyIgnored } from './json-text.ts';
import { hookState, serverEntry } from './server-table.ts';
import { fileChange } from './settings-file.ts';

/** How long Codex waits for a hook that names no time. */
const CODEX_TIMEOUT_S = 600;
const PROGRAM = 'dist/codex-hook';
const isOurs = (command: string): boolean => command.replace(/'$/, '').endsWith(`/${PROGRAM}`);

/** The setup of Codex. `packageFolder` is a path that an upgrade of the package keeps. */
export function codexClient(env: NodeJS.ProcessEnv, packageFolder: string, serverArgs: readonly string[]): AgentClient {
  const home = codexHome(env);
  const hooksFile = join(home, 'hooks.json');
  const configFile = join(home, 'config.toml');
  const hook = { matcher: '^Bash$', command: quoteWord(join(packageFolder, PROGRAM)) };
  const present = (): OwnHook | null => ownHook(textIfSeen(hooksFile), isOurs);
  return {
    name: 'Codex',
    isSetUp: () => present() !== null,
    plan: (isRemoval) => ({
      changes: [
        fileChange(hooksFile, hookEntry(hook, isOurs), isRemoval),
        fileChange(configFile, serverEntry(serverArgs), isRemoval),
      ].filter((change) => change !== null),
      notices: isRemoval ? [] : othersIn(hooksFile, textIfSeen(hooksFile), isOurs),
    }),
    todo: () =>
      whyIgnored(hooksFile, textIfSeen(hooksFile), 'Codex') ?? whyNotRun(present(), hooksFile, textIfSeen(configFile)),
    takes: async (command) => {
      const folder = mkdtempSync(join(tmpdir(), 'meshwork-hook-'));
      try {
        const record = join(folder, 'record.jsonl');
        writeFileSync(record, TURN);
        const event = { cwd: folder, tool_name: 'Bash', tool_input: { command }, transcript_path: record };
        const inShell = (line: string) =>
          execa(env['SHELL'] ?? '/bin/sh', ['-lc', line], { ...TRIAL, env, cwd: folder, input: JSON.stringify(event) });
        if ((await inShell('command -v meshwork')).exitCode !== 0) {
          const text = 'a login shell, in which Codex runs commands, does not find `meshwork`';
          const remedy = 'add its folder to PATH in the profile of that shell, such as ~/.profile';
          throw new MeshError('refused', `${text}: ${remedy}`);
        }
        const { stdout, stderr, exitCode } = await inShell(present()?.command ?? hook.command);
        if (exitCode !== 0) throw new Error(`it ended with ${exitCode ?? 'no exit code'}: ${stderr.trim()}`);
        return stdout.includes('meshwork run --auto');
      } finally {
        rmSync(folder, { recursive: true, force: true });
      }
    },
  };
}

/** What the user has yet to do before Codex runs the hook; null if nothing. */
function whyNotRun(hook: OwnHook | null, hooksFile: string, config: string): string | null {
  const key = [hooksFile, 'pre_tool_use', ...(hook?.place ?? [])].join(':');
  const { trusted_hash: trusted, enabled } = hookState(withoutMark(config), key);
  if (hook === null || trusted === undefined)
    return 'Codex runs a new hook only once you trust it: type `/hooks` there';
  if (trusted !== hashOf(hook)) return 'Codex runs a changed hook only once you trust it again: type `/hooks` there';
  return enabled === false ? 'the hook is switched off in Codex: type `/hooks` there to switch it on' : null;
}

/** The hash by which Codex recognises a hook: that of its JSON with sorted keys and with the defaults filled in. */
function hashOf({ async, command, matcher, statusMessage, timeout }: OwnHook): string {
  const handler = {
    async: async ?? false,
    command,
    statusMessage,
    timeout: timeout ?? CODEX_TIMEOUT_S,
    type: 'command',
  };
  const text = JSON.stringify({ event_name: 'pre_tool_use', hooks: [handler], matcher });
  return `sha256:${createHash('sha256').update(text).digest('hex')}`;
}

/** What Codex writes into the record of a session when a turn begins. */
const TURN = `${JSON.stringify({ type: 'turn_context', payload: { sandbox_policy: { type: 'danger-full-access' } } })}\n`;
