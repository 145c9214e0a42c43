import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { execa } from 'execa';
import { isShimFolder, MeshError } from '../../util/index.ts';
import { quoteWord } from '../../commands/rules/package-runner.ts';
import { TRIAL } from './agent-interface.ts';

/** Prints the PATH and the switch as a program gets them, on a line that differs from what start files print. */
const TELL = String.raw`printf '\nplanted %s %s\n' "$MESHWORK" "$PATH"`;
const PLANTED_LINE = /^planted (\S*) (.*)$/gm;

/**
 * Tests the shims as Claude Code would use them: runs the plugin's hook, then a login shell that reads the user's start
 * file and what the hook wrote. The program is a stand-in and the home is empty, so no job is started.
 * @param config the folder of Claude Code's settings. The test lies there, since programs may not run from /tmp.
 * @returns whether the command reached its program through a shim
 */
export async function meetsShim(
  command: string,
  plugin: string,
  config: string,
  given: NodeJS.ProcessEnv,
): Promise<boolean> {
  const { hooks } = JSON.parse(readFileSync(join(plugin, 'hooks/hooks.json'), 'utf8')) as {
    hooks: { SessionStart?: [{ hooks: [{ command: string }] }] };
  };
  const hook = hooks.SessionStart?.[0].hooks[0].command;
  if (hook === undefined) throw new Error(`${plugin} is the plugin of an older meshwork`);
  const folder = mkdtempSync(join(config, 'meshwork-trial-'));
  try {
    const written = join(folder, 'session.sh');
    writeFileSync(written, '');
    writeFileSync(join(folder, command.split(' ')[0] ?? ''), `#!/bin/sh\n${TELL}\n`, { mode: 0o700 });
    const env = {
      ...given,
      PATH: `${folder}:${given['PATH']}`,
      MESHWORK_HOME: folder,
      MESHWORK_JOB_ID: undefined,
      CLAUDE_PLUGIN_ROOT: plugin,
      CLAUDE_ENV_FILE: written,
    };
    const options = { ...TRIAL, env, cwd: folder, stdin: 'ignore' } as const;
    const { exitCode, stderr } = await execa('/bin/sh', ['-c', hook], options);
    if (exitCode !== 0) throw new MeshError('refused', `it ended with ${exitCode ?? 'no exit code'}: ${stderr.trim()}`);
    const shell = [given['CLAUDE_CODE_SHELL'], given['SHELL']].find((path) => /(?:ba|z)sh$/.test(path ?? '')) ?? 'bash';
    const start = basename(shell).endsWith('zsh') ? '"${ZDOTDIR:-$HOME}/.zshrc"' : '~/.bashrc';
    const lines = [`[ ! -f ${start} ] || . ${start}`, `PATH=${quoteWord(folder)}:$PATH`, `. ${quoteWord(written)}`];
    const { stdout = '' } = await execa(shell, ['-lc', [...lines, TELL, command].join('\n')], options);
    const [before, within] = stdout.matchAll(PLANTED_LINE);
    if (within?.[1] === 'off') throw new MeshError('refused', `MESHWORK=off is set in ${shell}, or in its start files`);
    // Only a shim takes its own folder out of the PATH.
    return isShimFolder(before?.[2] ?? '') && within !== undefined && !isShimFolder(within[2] ?? '');
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
