// `meshwork ports`: lists the TCP ports that are forwarded for this node's jobs, or closes one.
import type { Command } from 'commander';
import { JOB_ID_CHARS } from '../util/ids.ts';
import { PORT_MAX } from '../util/units.ts';
import { MeshError } from '../util/errors.ts';
import { escapeControls } from '../util/escape.ts';
import type { ListedPort } from '../client/types.ts';
import { type CliContext, withApi } from './connect.ts';
import { colourWanted, printAnswer, printJson, printLine, terminalColumns } from './output.ts';
import { cutToWidth, headerOf, painter, textTable, widthOf } from './text-table.ts';
import { example, type Wiring } from './command-context.ts';

const COMMAND_CELLS_MIN = 12;

export function addPortsCommand(program: Command, { context, act }: Wiring): void {
  const ports = example(
    program.command('ports').description('list or close the TCP ports that lead to your jobs on other nodes, and back'),
    'meshwork ports',
  );
  example(ports.command('ls', { isDefault: true }).description('list these ports'), 'meshwork ports ls --json').action(
    act(() => listPorts(context())),
  );
  example(
    ports
      .command('close')
      .argument('<port>', 'its number on this machine')
      .description('close a port and its connections; the job goes on'),
    'meshwork ports close 5173',
  ).action(act((port: string) => closePort(context(), port)));
}

async function listPorts({ connect, json }: CliContext): Promise<number> {
  const report = await withApi(connect, (api) => api.call('ports', {}));
  if (json) printJson(report);
  else if (report.ports.length > 0) printLine(portsView(report.ports));
  else printLine('no ports: one opens here when a job of yours listens on another node');
  return 0;
}

async function closePort(context: CliContext, typed: string): Promise<number> {
  const port = Number(/^(?:(?:https?:\/\/)?(?:localhost|127\.0\.0\.1)?:)?(\d{1,5})\/?$/.exec(typed)?.[1] ?? 0);
  if (port < 1 || port > PORT_MAX)
    throw new MeshError('bad_argument', `${typed} is no port: give a number from 1 to ${PORT_MAX}; nothing was closed`);
  const report = await withApi(context.connect, (api) => api.call('ports', { close: port }));
  const lines = (report.closed ?? []).map((one) => `closed ${endsOf(one).join(' → ')}; job ${one.job} goes on`);
  printAnswer(context, report, lines);
  return 0;
}

/** Returns the address to which a program connects, then the address of the server that it reaches. */
function endsOf({ port, port_there: there, node, leads }: ListedPort): readonly string[] {
  const ends = [`localhost:${port}`, `${escapeControls(node)}:${there}`];
  return leads === 'there' ? ends : ends.toReversed();
}

function portsView(ports: readonly ListedPort[]): string {
  const header = headerOf(['PORT', 'LEADS TO', 'JOB', 'COMMAND'], []);
  const starts = ports.map((one) => [...endsOf(one), one.job.slice(0, JOB_ID_CHARS)].map((text) => ({ text })));
  const widthLeft = Math.max(COMMAND_CELLS_MIN, (terminalColumns() ?? Infinity) - widthOf(starts) - 2);
  const commands = ports.map(({ command }) => ({ text: cutToWidth(escapeControls(command), widthLeft, 'start') }));
  return textTable(
    [header, ...starts.map((cells, at) => [...cells, ...commands.slice(at, at + 1)])],
    painter(colourWanted()),
  );
}
