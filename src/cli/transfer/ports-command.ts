// `meshwork ports`: lists the TCP ports that are forwarded for this node's jobs, and opens or
// closes one. A port that the user opens is held by a job that only sleeps, and that outlives this
// process.
import { escapeControls, JOB_ID_CHARS, MeshError, cliCommand, PORT_MAX } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import { SLEEP_ARGV } from '../../commands/rules/own-scripts.ts';
import { requireNode } from '../../client/nodes.ts';
import type { ApiClient, ListedPort } from '../../client/types.ts';
import type { PortOfOtherNode } from '../../protocol/control-reports.ts';
import { askDaemon, type CliCommand, type CliContext, withApi } from '../command-context.ts';
import {
  colourWanted,
  printAnswer,
  printJson,
  printLine,
  terminalColumns,
} from '../output/print.ts';
import { fitted, headerOf, painter, textTable } from '../output/text-table.ts';
import { helperJobSpec } from '../job-spec.ts';

const COMMAND_COLUMN = { charsMin: 12, kept: 'start' } as const;

const OPEN_MS_MAX = 30_000;
const POLL_MS = 100;

export function addPortsCommand(program: CliCommand): void {
  const ports = program
    .subcommand(
      'ports',
      'list, open or close the TCP ports forwarded to and from your jobs on other nodes',
    )
    .example('meshwork ports');
  ports
    .subcommand('ls', 'list these ports, and those that jobs of other nodes hold here', {
      isDefault: true,
    })
    .example('meshwork ports ls --json')
    .runs(listPorts);
  ports
    .subcommand(
      'open',
      'forward a local port to a port of another node until you close it, as `ssh -L` does',
    )
    .argument('<node:port>', 'a port of localhost on that node')
    .argument('[local]', 'its number on this machine; default: the same, or the next free one')
    .example('meshwork ports open tower:5432 15432')
    .runs(openPort);
  ports
    .subcommand('close', 'close a port and its connections; the job goes on')
    .argument('<port>', 'its number on this machine')
    .example('meshwork ports close 5173')
    .runs(closePort);
}

async function listPorts({ connect, json }: CliContext): Promise<void> {
  const report = await askDaemon(connect, 'ports', {});
  if (json) return void printJson(report);

  const { ports, held_by_others: ofOthers = [] } = report;
  const views = [portsView(ports), othersView(ofOthers)].filter((view) => view !== null);
  if (views.length > 0) printLine(views.join('\n\n'));
  else printLine('no ports: one opens here when a job of yours listens on another node');
}

/** A port's number, alone or in an address as users copy it, such as `http://localhost:5173/`. */
const PORT = /^(?:(?:https?:\/\/)?(?:localhost|127\.0\.0\.1)?:)?(\d{1,5})\/?$/;

/** @param verb what was not done if the port is wrong */
function portOf(typed: string, verb: 'opened' | 'closed'): number {
  const port = Number(PORT.exec(typed)?.[1] ?? 0);
  if (port >= 1 && port <= PORT_MAX) return port;
  throw new MeshError(
    'bad_argument',
    `${typed} is no port: give a number from 1 to ${PORT_MAX}; nothing was ${verb}`,
  );
}

async function openPort(
  context: CliContext,
  remote: string,
  local: string | undefined,
): Promise<void> {
  const [, typedNode, typedPort] = /^([^:]+):(.+)$/.exec(remote) ?? [];
  if (typedNode === undefined || typedPort === undefined)
    throw new MeshError(
      'bad_argument',
      `${remote}: give NODE:PORT, such as tower:5432; nothing was opened`,
    );
  const forward = {
    port_there: portOf(typedPort, 'opened'),
    port: local === undefined ? undefined : portOf(local, 'opened'),
  };

  return withApi(context.connect, async (api) => {
    const status = await api.call('status', {});
    const { id, name } = requireNode(typedNode, status);
    if (id === status.local_node)
      throw new MeshError('bad_argument', `${name} is this node; nothing was opened`);

    const spec = {
      ...helperJobSpec(`ports open ${name}:${typedPort}`, id, SLEEP_ARGV, false),
      durable: true,
      forward,
    };
    const job = await api.submit(spec).job;
    const line = await whenOpen(api, job);

    const { ports } = await api.call('ports', {});
    printAnswer(context, { ports, opened: ports.filter((one) => one.job === job) }, [line]);
  });
}

/**
 * Waits for the port of a job of `ports open`, and ends the job if it gets none.
 * @returns the line about the port
 */
async function whenOpen(api: ApiClient, job: string): Promise<string> {
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    const { state, ports = [], port_notice: notice, error } = await api.call('job', { job });
    if (ports.length > 0 && notice !== undefined) return notice;

    if (state === 'finished')
      throw new MeshError('refused', error?.message ?? 'its job has ended; nothing was opened');
    if (notice !== undefined || waitedMs >= OPEN_MS_MAX) {
      await api.call('cancel', { job });
      const why = notice ?? 'that node has not offered the port in time';
      throw new MeshError('refused', `${why}; nothing was opened`);
    }
    await pause(POLL_MS);
  }
}

async function closePort(context: CliContext, typed: string): Promise<void> {
  const port = portOf(typed, 'closed');
  const report = await withApi(context.connect, async (api) => {
    const answer = await api.call('ports', { close: port });
    for (const { job, by_hand: byHand } of answer.closed ?? [])
      if (byHand === true) await api.call('cancel', { job });
    return answer;
  });

  const lines = (report.closed ?? []).map(
    (one) =>
      `closed ${endsOf(one).join(' → ')}${one.by_hand === true ? '' : `; job ${one.job} goes on`}`,
  );
  printAnswer(context, report, lines);
}

/**
 * Returns the address to which a program connects, then the address of the server that it reaches.
 */
function endsOf({ port, port_there: portThere, node, leads }: ListedPort): readonly string[] {
  const ends = [`localhost:${port}`, `${escapeControls(node)}:${portThere}`];
  return leads === 'there' ? ends : ends.toReversed();
}

function portsView(ports: readonly ListedPort[]): string | null {
  const [first] = ports;
  if (first === undefined) return null;

  const header = headerOf(['PORT', 'LEADS TO', 'JOB', 'COMMAND'], []);
  const rows = ports.map((one) =>
    [...endsOf(one), one.job.slice(0, JOB_ID_CHARS), escapeControls(one.command)].map((text) => ({
      text,
    })),
  );
  const table = fitted([header, ...rows], terminalColumns(), COMMAND_COLUMN);
  const hint = `\`${cliCommand(`ports close ${first.port}`)}\` frees a port`;
  return `${textTable(table, painter(colourWanted()))}\n${hint}`;
}

function othersView(ports: readonly PortOfOtherNode[]): string | null {
  if (ports.length === 0) return null;

  const header = headerOf(['PORT', 'LEADS TO', 'JOB'], []);
  const rows = ports.map(({ port, node, job }) =>
    [`localhost:${port}`, `${escapeControls(node)}:${port}`, job.slice(0, JOB_ID_CHARS)].map(
      (text) => ({ text }),
    ),
  );
  const table = textTable([header, ...rows], painter(colourWanted()));
  return `jobs of other nodes hold these ports here, until they end:\n${table}`;
}
