import { escapeControls, MeshError } from '../../util/index.ts';
import { withDaemon, type CliContext } from '../connect.ts';
import type { AddOptions } from '../add/install-steps.ts';
import { onSignal, signalExitCode } from '../run/exit-code.ts';
import { reportFailure } from '../run/run-report.ts';
import { type CliCommand, repeat } from '../command-context.ts';
import { nameAndId, printAnswer } from '../output.ts';

export function addAddCommand(program: CliCommand): void {
  program
    .subcommand(
      'add',
      'make a machine that ssh reaches a node of this mesh: install, start, pair and link it; update one that is a node',
    )
    .argument('<[user@]host>', 'as ssh takes it, or ssh://[USER@]HOST[:PORT]')
    .option('--name <name>', "the new node's name; default: its host's")
    .option(
      '--link-key',
      'give the daemon a key of its own for links through ssh, which may do nothing else there: for one that starts without your ssh agent',
    )
    .option('--ssh-option <word>', 'a word for ssh before the host, such as -p2222; may be repeated', repeat)
    .example('meshwork add ada@tower')
    .runs(addCommand);
}

/** `add`: makes a machine a node over ssh. After Ctrl-C all steps are undone, and the exit code is the signal's. */
async function addCommand(context: CliContext, host: string, options: AddOptions): Promise<number> {
  const { addMachine } = await import('../add/add-machine.ts');
  const say = (text: string): void => void process.stderr.write(`${escapeControls(text)}\n`);
  const stop = new AbortController();
  let stoppedBy = (): string | null => null;
  let added;
  try {
    added = await withDaemon(context, (api) => {
      stoppedBy = onSignal((signal) => {
        stop.abort(new MeshError('cancelled', `ended by ${signal}`));
      });
      const { cliPath, home } = context;
      return addMachine(host, options, { api, cliPath, sshKey: home.sshKey, say, stop: stop.signal });
    });
  } catch (error) {
    const signal = stoppedBy();
    if (signal === null) throw error;
    reportFailure(error, context.json);
    return signalExitCode(signal);
  }
  const who = nameAndId(added.name, added.node);
  const done = {
    added: `added ${who}`,
    updated: `updated ${who}: it runs the meshwork of this machine`,
    none: `${who} is in this mesh already, and runs the meshwork of this machine: nothing was changed`,
  };
  printAnswer(context, added, [done[added.change], ...added.notices]);
  return 0;
}
