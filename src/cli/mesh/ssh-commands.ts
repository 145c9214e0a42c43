import { connect } from 'node:net';
import { once } from 'node:events';
import {
  escapeControls,
  MeshError,
  messageOf,
  cliCommand,
  nothingChanged,
} from '../../util/index.ts';
import {
  askDaemon,
  type CliCommand,
  type CliContext,
  collect,
  withDaemon,
} from '../command-context.ts';
import { onSignal } from '../run/exit-code.ts';
import { reportFailure } from '../run/own-failures.ts';
import { nameAndId, printAnswer } from '../output/print.ts';
import { canAsk, saysYes, UNWATCHED_MS_MAX } from '../output/questions.ts';
import {
  settleVariables,
  type VariablesFlag,
  variablesOption,
} from '../project/variable-answers.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import type { AddOptions, AddResult } from '../add/shared-steps.ts';
import { offerOtherPlatforms } from './platform-offer.ts';

export function addAddCommand(program: CliCommand): void {
  program
    .subcommand(
      'add',
      'make a machine that ssh reaches a node of this mesh: install, start, pair and link it; update one that is a node',
    )
    .argument('<[user@]host>', 'as ssh takes it, or ssh://[USER@]HOST[:PORT]')
    .option('--name <name>', "the new node's name; default: its host's")
    .option(
      '--service',
      'install the service that starts the node with its machine; default: ask at a terminal',
    )
    .option('--no-service', 'do not install that service, and do not ask')
    .option(
      '--link-key',
      'give the daemon a key of its own for links through ssh, which may do nothing else there: for one that starts without your ssh agent',
    )
    .option(
      '--ssh-option <word>',
      'an ssh argument before the host, such as -p2222; may be repeated',
      collect,
    )
    .addOption(variablesOption('that node'))
    .example('meshwork add --service ada@tower')
    .runs(addCommand);
}

/** After Ctrl-C all steps are undone, and the exit code is the signal's. */
async function addCommand(
  context: CliContext,
  host: string,
  options: AddOptions & VariablesFlag,
): Promise<number> {
  const { addMachine } = await import('../add/add-machine.ts');
  const say = (text: string): void => void process.stderr.write(`${escapeControls(text)}\n`);
  const ask = async (question: string): Promise<boolean> =>
    canAsk(context.json) && saysYes(question, AbortSignal.timeout(UNWATCHED_MS_MAX));
  const stop = new AbortController();
  const { cliPath, home } = context;

  let stoppedBy = (): string | null => null;
  let added: AddResult;
  try {
    added = await withDaemon(context, (api) => {
      stoppedBy = onSignal((signal) =>
        stop.abort(new MeshError('cancelled', `ended by ${signal}`)),
      );
      const caller = { api, cliPath, sshKey: home.sshKey, say, ask, stop: stop.signal };
      return addMachine(host, options, caller);
    });
  } catch (error) {
    const signal = stoppedBy();
    if (signal === null) throw error;
    reportFailure(error, context.json);
    return signalExitCode(signal);
  }

  printAnswer(context, added, [addedText(added), ...added.notices]);
  if (added.change === 'added') await offerOtherPlatforms(context, added.node);
  return settleVariables(context, options, [added.node]);
}

function addedText({ change, name, node, installed_service: hasNewService }: AddResult): string {
  const who = nameAndId(name, node);
  if (change === 'added') return `added ${who}`;
  if (change === 'updated') return `updated ${who}: it runs the meshwork of this machine`;
  const changed = hasNewService ? 'it has got its service' : 'nothing was changed';
  return `${who} is in this mesh already, and runs the meshwork of this machine: ${changed}`;
}

export function addLinkCommand(program: CliCommand): void {
  program
    .subcommand(
      'link',
      "connect stdin and stdout to this node's daemon; other nodes run this through ssh if their peer is ssh://…",
    )
    .example('ssh desk meshwork link')
    .runs(linkCommand);
}

/**
 * `link`: relays bytes between stdio and the daemon's port, for links through ssh. The two daemons
 * encrypt them.
 */
async function linkCommand(context: CliContext): Promise<void> {
  if (process.stdin.isTTY) {
    const use = 'other nodes run `meshwork link` through ssh, and it has no use at a terminal';
    const instead = `To pair machines, run \`${cliCommand('invite')}\` here and \`meshwork join\` there, or \`${cliCommand('add USER@HOST')}\``;
    throw nothingChanged('bad_argument', use, instead);
  }

  const status = await askDaemon(context.connect, 'status', {});
  const [address = ''] = status.nodes.find(({ id }) => id === status.local_node)?.addresses ?? [];
  const { hostname, port } = new URL(`tcp://${address}`);

  // The daemon drops a silent connection soon, so connect only once the other node has begun to
  // talk.
  const first = await firstBytesOfStdin();
  if (first === null) return;

  const hostWithoutBrackets = hostname.replaceAll(/[[\]]/g, '');
  const socket = connect({ host: hostWithoutBrackets, port: Number(port) });
  socket.write(first);
  process.stdin.pipe(socket).pipe(process.stdout);
  await once(socket, 'close').catch((error: unknown) => {
    throw new MeshError(
      'io',
      `the connection to this node's daemon at ${address} ended: ${messageOf(error)}`,
    );
  });
  process.stdin.destroy();
}

/** Null if stdin ends without any. Stdin is paused afterwards, so that nothing of it is lost. */
function firstBytesOfStdin(): Promise<Buffer | null> {
  return new Promise((resolve) => {
    process.stdin.once('data', (bytes: Buffer) => {
      process.stdin.pause();
      resolve(bytes);
    });
    process.stdin.once('end', () => resolve(null));
  });
}
