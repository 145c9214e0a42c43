import { readFileSync, rmSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join, basename } from 'node:path';
import { execa } from 'execa';
import { isShimFolder, MeshError, quoteWord } from '../../util/index.ts';
import { homeAt, removeFolderForPath } from '../../client/home-paths.ts';
import { TRIAL } from './agent-interface.ts';

/**
 * Prints $MESHWORK and $PATH on a line with a prefix that tells it apart from the output of startup
 * files.
 */
const PRINT_ENV = String.raw`printf '\nplanted %s %s\n' "$MESHWORK" "$PATH"`;

const PRINTED_LINE = /^planted (\S*) (.*)$/gm;

/**
 * Tests the shims as Claude Code would use them: runs the plugin's hook, then a login shell that
 * reads the user's start file and what the hook wrote. The program is a stand-in and the home is
 * empty, so no job is started.
 * @param config Claude Code's settings folder. The test's files go there, since /tmp may forbid
 *   running programs.
 * @returns whether the command reached its program through a shim
 */
export async function hitsShim(
  command: string,
  plugin: string,
  config: string,
  userEnv: NodeJS.ProcessEnv,
): Promise<boolean> {
  const hook = sessionStartHook(plugin);
  const folder = mkdtempSync(join(config, 'meshwork-trial-'));
  try {
    const envFile = join(folder, 'session.sh');
    writeFileSync(envFile, '');
    const standIn = join(folder, command.split(' ')[0] ?? '');
    writeFileSync(standIn, `#!/bin/sh\n${PRINT_ENV}\n`, { mode: 0o700 });

    const env = {
      ...userEnv,
      PATH: `${folder}:${userEnv['PATH']}`,
      MESHWORK_HOME: folder,
      MESHWORK_JOB_ID: undefined,
      CLAUDE_PLUGIN_ROOT: plugin,
      CLAUDE_ENV_FILE: envFile,
    };
    await runHook(hook, env, folder);

    const shell = shellOfClaude(userEnv);
    const script = sessionScript(shell, command, { folder, envFile });
    const options = { ...TRIAL, env, cwd: folder, stdin: 'ignore' } as const;
    const { stdout = '' } = await execa(shell, ['-lc', script], options);
    return wentThroughShim(stdout, shell);
  } finally {
    // If the path of this folder needs quotes, its shims lie outside of it.
    removeFolderForPath(homeAt(folder));
    rmSync(folder, { recursive: true, force: true });
  }
}

function sessionStartHook(plugin: string): string {
  const { hooks } = JSON.parse(readFileSync(join(plugin, 'hooks/hooks.json'), 'utf8')) as {
    hooks: { SessionStart?: [{ hooks: [{ command: string }] }] };
  };
  const hook = hooks.SessionStart?.[0].hooks[0].command;
  if (hook === undefined) throw new Error(`${plugin} has no hook for the start of a session`);
  return hook;
}

async function runHook(hook: string, env: NodeJS.ProcessEnv, cwd: string): Promise<void> {
  const input = JSON.stringify({ hook_event_name: 'SessionStart', cwd });
  const { exitCode, stderr } = await execa('/bin/sh', ['-c', hook], { ...TRIAL, env, cwd, input });
  if (exitCode === 0) return;
  throw new MeshError('refused', `it ended with ${exitCode ?? 'no exit code'}: ${stderr.trim()}`);
}

/** Claude Code uses only bash and zsh. */
function shellOfClaude(env: NodeJS.ProcessEnv): string {
  const wished = [env['CLAUDE_CODE_SHELL'], env['SHELL']];
  return wished.find((path) => /(?:ba|z)sh$/.test(path ?? '')) ?? 'bash';
}

function sessionScript(
  shell: string,
  command: string,
  { folder, envFile }: { readonly folder: string; readonly envFile: string },
): string {
  const startFile = basename(shell).endsWith('zsh') ? '"${ZDOTDIR:-$HOME}/.zshrc"' : '~/.bashrc';
  return [
    `[ ! -f ${startFile} ] || . ${startFile}`,
    `PATH=${quoteWord(folder)}:$PATH`,
    `. ${quoteWord(envFile)}`,
    PRINT_ENV,
    command,
  ].join('\n');
}

function wentThroughShim(output: string, shell: string): boolean {
  const [inShell, inProgram] = [...output.matchAll(PRINTED_LINE)].map(
    ([, meshwork, path = '']) => ({ meshwork, path }),
  );
  if (inShell === undefined || inProgram === undefined) return false;
  if (inProgram.meshwork === 'off')
    throw new MeshError('refused', `MESHWORK=off is set in ${shell}, or in its start files`);

  // A shim removes its folder from the PATH, and nothing else does. `isShimFolder` finds such a
  // folder anywhere in a whole PATH.
  return isShimFolder(inShell.path) && !isShimFolder(inProgram.path);
}
