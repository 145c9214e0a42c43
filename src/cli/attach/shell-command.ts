import { homedir } from 'node:os';
import { basename } from 'node:path';
import type { Command } from 'commander';
import { MeshError, cliCommand } from '../../util/index.ts';
import type { ApiClient, NodeReport, StatusReport } from '../../client/types.ts';
import { type CliCommand, type CliContext, collect, withApi } from '../command-context.ts';
import { printError } from '../output/print.ts';
import type { JobOptions } from '../job-options.ts';
import { runCommand } from '../run/run-command.ts';
import { jobSpecOf } from '../job-spec.ts';

/**
 * The name of the user's shell is put into a shell line unquoted, so it is used only if it matches
 * this.
 */
const SHELL_NAME = /^\w[\w.+-]*$/;

export function addShellCommand(program: CliCommand): void {
  program
    .subcommand(
      'shell',
      'open your shell on another node, in this folder of your project, even if its slots are taken',
    )
    .argument('[node]', 'its name, or the start of its id; default: the best other node')
    .option(
      '--env <name[=value]>',
      'set a variable; without a value, to the one it has here; may be repeated',
      collect,
    )
    .option(
      '--need <capability>',
      'as for `run`; with tool:sudo the shell can use sudo; may be repeated',
      collect,
    )
    .option(
      '--no-record',
      'keep none of its output; otherwise every node of the mesh can read it with `logs`',
    )
    .option('--no-ports', 'forward no TCP ports between it and this machine')
    .option('--no-sync', 'send no files, and open the shell in the home of that node')
    .allowExcessArguments()
    .example('meshwork shell laptop', "echo 'uname -a' | meshwork shell")
    .runs(async (context, node: string | undefined, options: JobOptions, { args }: Command) => {
      if (args.length <= 1) return shellCommand(context, node, options);
      // Users of ssh expect to put a command after the node.
      const remedy = `\`${cliCommand(`run --on ${node} -- COMMAND`)}\` runs one`;
      throw new MeshError('bad_argument', `shell takes no command, so nothing was run: ${remedy}`);
    });
}

/**
 * `shell`: runs the user's shell as a job. Without a terminal the shell reads its commands from
 * stdin.
 */
async function shellCommand(
  context: CliContext,
  node: string | undefined,
  typedOptions: JobOptions,
): Promise<number> {
  if (node === '')
    throw new MeshError('bad_argument', 'the name of the node is empty; no shell was opened');

  const words = ['sh', '-c', shellLine(process.env['SHELL'])];
  // A shell without files starts in the home of its node, whatever its `cwd`. So the job names this
  // machine's home, and does not depend on the current folder.
  const options = {
    ...typedOptions,
    isShell: true,
    ...(typedOptions.sync === false ? { cwd: homedir() } : {}),
  };
  const { id: on, name } =
    node !== undefined
      ? { id: node, name: node }
      : await withApi(context.connect, (api) => bestOtherNode(api, words, options));

  const recordingNote =
    typedOptions.record === false
      ? ''
      : '; it is recorded, and every node can read that (see --no-record)';
  const wasChosenForUser = node === undefined;
  if (wasChosenForUser || process.stderr.isTTY)
    printError(`opening a shell on ${name}${recordingNote}`);
  return runCommand({ ...context, words, options: { ...options, on } });
}

/**
 * Makes a line that starts the same shell as the user has here, or if the node lacks it, that
 * account's shell.
 */
function shellLine(shellHere = ''): string {
  const name = basename(shellHere);
  const useSameShell = SHELL_NAME.test(name)
    ? `s=$(command -v ${name}) && export SHELL="$s"; `
    : '';
  return `${useSameShell}exec "\${SHELL:-sh}"`;
}

async function bestOtherNode(api: ApiClient, words: readonly string[], options: JobOptions) {
  const others = otherNodesBestFirst(await api.call('status', {}));
  if (others.length === 0) {
    const remedy = `pair one with \`${cliCommand('invite')}\` or \`${cliCommand('add USER@HOST')}\``;
    throw new MeshError(
      'no_capable_node',
      `this mesh has no other node, so no shell was opened: ${remedy}`,
    );
  }

  const sendsStdin = true;
  const refusals: string[] = [];
  for (const { id, name } of others) {
    const report = await api.call('explain', {
      spec: jobSpecOf(words, { ...options, on: id }, sendsStdin),
    });
    if (report.would_run_on_id === id) return { id, name };

    const reasons = report.rejected.find((one) => one.id === id)?.reasons.map(({ text }) => text);
    refusals.push(`  ${name}: ${reasons?.join('; ') ?? report.error?.message ?? report.route}`);
  }
  throw new MeshError(
    'no_capable_node',
    `no other node can open a shell now:\n${refusals.join('\n')}`,
  );
}

function otherNodesBestFirst({ nodes, local_node: self }: StatusReport): NodeReport[] {
  const here = nodes.find(({ id }) => id === self);
  const isUnlike = ({ os, arch }: NodeReport): boolean => os !== here?.os || arch !== here.arch;
  const loadOf = (node: NodeReport): number => node.cpu_percent ?? Infinity;

  return nodes
    .filter(({ id, state }) => id !== self && state !== 'left')
    .toSorted((a, b) => Number(isUnlike(a)) - Number(isUnlike(b)) || loadOf(a) - loadOf(b));
}
