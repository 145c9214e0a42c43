import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runsDaemon } from './cli/first-word.ts';
import type { EntryPoints } from './cli/command-context.ts';
import { lastingProgramPath } from './platform/service/lasting-path.ts';
import { keepFlagsOfSharedStreams } from './platform/shared-streams.ts';

const answerHook: EntryPoints['answerHook'] = async (agent) =>
  (await import('./agents/hooks.ts')).answerHook(agent);

/**
 * The composition root: the only place that knows every part. Parts that a command does not need
 * are not loaded.
 */
function entryPointsOf(realCliPath: string): EntryPoints {
  const cliPath = lastingProgramPath(realCliPath, process.argv[1] ?? realCliPath);
  // A process loads the files of its own build, also once `cliPath` leads to a later one.
  const beside = (name: string): string => join(dirname(realCliPath), name);
  const examine: EntryPoints['examine'] = async (home, trial) =>
    (await import('./daemon/doctor/doctor.ts')).examine(
      home,
      async (hasDaemon) => {
        const { agentFindings } = await import('./agents/setup/setup.ts');
        const packageFolder = dirname(dirname(cliPath));
        return agentFindings({ env: process.env, packageFolder }, hasDaemon);
      },
      trial,
    );
  return {
    cliPath,
    runDaemon: async (home, flags) => {
      const { runDaemon } = await import('./daemon/daemon.ts');
      const { daemonFlagsOf, flagWords } = await import('./cli/mesh/up-flags.ts');
      return runDaemon({
        home,
        flags: daemonFlagsOf(flags),
        flagWords: flagWords(flags),
        runnerPath: beside('runner.js'),
        mdnsWorkerUrl: pathToFileURL(beside('mdns-worker.js')),
        workspaceWorkerUrl: pathToFileURL(beside('workspace-worker.js')),
      });
    },
    examine,
    startUi: async ({ home, connect }, port) => {
      const { startUi } = await import('./web/start-ui.ts');
      return startUi({ folder: beside('web'), port, connect, examine: () => examine(home, null) });
    },
    runMcp: async (home) => (await import('./mcp/server.ts')).runMcpServer({ home, cliPath }),
    answerHook,
  };
}

/**
 * Runs the command that the words name.
 * @param realCliPath the path of this build's dist/cli.js, with links resolved
 * @returns the exit code
 */
export async function main(words: readonly string[], realCliPath: string): Promise<number> {
  const mayWaitForStderr = !runsDaemon(words);
  keepFlagsOfSharedStreams(mayWaitForStderr);
  // A coding agent waits for its hook at every tool call, so the usual hook commands skip loading
  // the argument parser.
  const [command = '', agent = '', ...others] = words;
  if (command === 'hook' && others.length === 0 && (agent === 'claude' || agent === 'codex'))
    return answerHook(agent);
  // Only the plugin for Claude Code calls this.
  if (command === 'claude-news')
    return (await import('./agents/job-news.ts')).reportEndedJobs(process.env);
  // Only the shims call this.
  if (command === 'shim-locks')
    return (await import('./agents/shims/note-locks.ts')).noteLocksCommand(words.slice(1));
  // Only the catchers of a split run call this.
  if (command === 'split-call')
    return (await import('./cli/run/split-call.ts')).splitCallCommand(words.slice(1));
  // Only the catcher that counts skipped tests calls this.
  if (command === 'counted-call')
    return (await import('./cli/run/counted-call.ts')).countedCallCommand(words.slice(1));
  return (await import('./cli/program.ts')).runCli(words, entryPointsOf(realCliPath));
}
