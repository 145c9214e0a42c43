import { connect } from 'node:net';
import { once } from 'node:events';
import { MeshError, messageOf, ownCommand } from '../../util/index.ts';
import { type CliContext, askDaemon } from '../connect.ts';
import type { CliCommand } from '../command-context.ts';

export function addLinkCommand(program: CliCommand): void {
  program
    .subcommand(
      'link',
      "connect stdin and stdout to this node's daemon; other nodes run this through ssh if their peer is ssh://…",
    )
    .example('ssh desk meshwork link')
    .runs(linkCommand);
}

/** `link`: relays bytes between stdio and the daemon's port, for links through ssh. The two daemons encrypt them. */
async function linkCommand(context: CliContext): Promise<void> {
  if (process.stdin.isTTY) {
    const use = 'other nodes run `meshwork link` through ssh, and it has no use at a terminal';
    const instead = `To pair machines, run \`${ownCommand('invite')}\` here and \`meshwork join\` there, or \`${ownCommand('add USER@HOST')}\``;
    throw new MeshError('bad_argument', `${use}; nothing was changed. ${instead}`);
  }
  const status = await askDaemon(context.connect, 'status', {});
  const [address = ''] = status.nodes.find(({ id }) => id === status.local_node)?.addresses ?? [];
  const { hostname, port } = new URL(`tcp://${address}`);
  // The daemon drops a silent connection soon, so connect only once the other node has begun to talk.
  const first = await new Promise<Buffer | null>((resolve) => {
    process.stdin.once('data', (bytes: Buffer) => {
      process.stdin.pause();
      resolve(bytes);
    });
    process.stdin.once('end', () => resolve(null));
  });
  if (first === null) return;
  const socket = connect({ host: hostname.replaceAll(/[[\]]/g, ''), port: Number(port) });
  socket.write(first);
  process.stdin.pipe(socket).pipe(process.stdout);
  await once(socket, 'close').catch((error: unknown) => {
    throw new MeshError('io', `the connection to this node's daemon at ${address} ended: ${messageOf(error)}`);
  });
  process.stdin.destroy();
}
