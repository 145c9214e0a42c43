import type { ExplainReport, NodeReport, StatusReport } from '../../client/types.ts';
import { REPORTED_LOAD_NAMES } from '../../protocol/mesh/load-fields.ts';
import { withCdAsCwd } from './cd-as-cwd.ts';
import { allowedCommand, requestedJob, shellLineOf } from './requested-job.ts';
import { bashArguments, noArguments } from './run-arguments.ts';
import { defineTool } from '../tool.ts';
import { withoutMinorTools } from '../results/minor-tools.ts';
import { explainSchema, statusSchema } from '../results/result-schemas.ts';
import { charsMaxOf } from '../results/short-errors.ts';
import { asManyAsFit, briefNotices, ERROR_CHARS_MAX, briefError } from '../results/brief-fields.ts';
import {
  withToolArgs,
  jsonChars,
  escaped,
  escapeDeep,
  type JsonDocument,
} from '../results/shown-text.ts';

/** With more nodes, their capabilities are left out: they would bury what a model looks for. */
const NODES_WITH_CAPABILITIES_MAX = 10;
const NEARBY_MAX = 50;

export const clusterStatus = defineTool({
  name: 'cluster_status',
  title: 'Machines of the mesh and their load',
  description: `Lists the user's machines with their platform, load, free slots and main tools. cluster_bash chooses without it.`,
  arguments: noArguments,
  outputSchema: statusSchema,
  readOnly: true,
  emptyResult: {
    mesh_id: null,
    local_node: null,
    daemon_pid: null,
    notices: [],
    nodes: [],
    nearby: [],
  },
  answer: async (_, { connection, client }) => {
    const report = await connection.ask(({ api }) => api.call('status', {}));
    const shown = client.showsResultsToModel ? withoutMinorTools(report) : report;
    const document = statusDocument(shown, client.resultCharsMax);
    return { document, summary: withoutRepeats(document) };
  },
});

export const explainRoute = defineTool({
  name: 'explain_route',
  title: 'Where would this command run, and why',
  description: `Says where cluster_bash would run a command with these arguments, and why not on each other machine. Runs nothing.`,
  arguments: bashArguments,
  outputSchema: explainSchema,
  readOnly: true,
  emptyResult: {
    notices: [],
    class: null,
    class_reason: '',
    tools: [],
    would_run_on: null,
    would_run_on_id: null,
    route: '',
    expected: null,
    candidates: [],
    rejected: [],
  },
  answer: ({ auto_route, ...given }, call) => {
    // Checked first, so that a bad command is refused before any directory is looked at.
    shellLineOf(given.command);
    return call.connection.ask(async ({ api, settings }) => {
      // The kind `bash` lets the daemon choose the node as for cluster_bash: commands that are not
      // heavy stay here.
      const target = { kind: auto_route ? 'bash' : 'local' } as const;
      const { command: line, ...placement } = await withCdAsCwd(given, call);
      const template = await requestedJob(placement, target, call, settings);
      const command = allowedCommand(line, template, settings);

      const report = await api.call('explain', { spec: { command, ...template } });
      const isError = report.error !== undefined;
      return { document: explainDocument(report, charsMaxOf(call.client, isError)), isError };
    });
  },
});

/**
 * The result of `cluster_status`. Machines that are not joined have only an address: a name could
 * mislead a model.
 */
export function statusDocument(report: StatusReport, charsMax: number): JsonDocument {
  const { nodes, nearby, notices, ...rest } = report;
  const document = (shownNodes: readonly Partial<NodeReport>[]): JsonDocument => ({
    ...rest,
    notices: briefNotices(notices),
    nodes: shownNodes.map((node) =>
      escapeDeep(node.reachable === true ? node : asUnreachable(node)),
    ),
    ...leftOut('nodes_left_out', nodes.length - shownNodes.length),
    nearby: nearby.slice(0, NEARBY_MAX).map(({ address }) => escapeDeep({ address })),
    ...leftOut('nearby_left_out', nearby.length - NEARBY_MAX),
  });

  const areMany = nodes.length > NODES_WITH_CAPABILITIES_MAX;
  const whole = document(areMany ? nodes.map((node) => without(node, ['capabilities'])) : nodes);
  if (jsonChars(whole) <= charsMax) return whole;

  // If not all nodes fit, this one and the reachable ones come first.
  const rank = (node: NodeReport): number => {
    if (node.id === report.local_node) return 0;
    return node.reachable ? 1 : 2;
  };
  const short = nodes
    .toSorted((a, b) => rank(a) - rank(b))
    .map((node) => without(node, ['capabilities', 'labels', 'addresses']));
  return asManyAsFit(short, charsMax, document);
}

/** The daemon keeps a node's last load and status, which a model would take for the present ones. */
function asUnreachable(node: Partial<NodeReport>): JsonDocument {
  const noLoad = Object.fromEntries(REPORTED_LOAD_NAMES.map((name) => [name, null]));
  return { ...node, ...noLoad, status: 'unreachable' };
}

/**
 * Shortens a status: capabilities that all nodes share go to `all_have`, and each node's others to
 * `also_has`.
 */
function withoutRepeats(document: JsonDocument): JsonDocument {
  const nodes = document['nodes'] as readonly Partial<NodeReport>[];
  const common = commonCapabilities(nodes);
  return {
    ...document,
    nodes: nodes.map(({ capabilities = [], ...node }) => ({
      ...node,
      also_has: capabilities.filter((name) => !common.has(name)),
    })),
    all_have: [...common],
  };
}

function commonCapabilities(nodes: readonly Partial<NodeReport>[]): Set<string> {
  const setsOfNodes = nodes
    .map(({ capabilities }) => new Set(capabilities))
    .filter(({ size }) => size > 0);
  const [first = []] = setsOfNodes;
  return new Set([...first].filter((name) => setsOfNodes.every((ofNode) => ofNode.has(name))));
}

function without(node: NodeReport, keys: readonly (keyof NodeReport)[]): Partial<NodeReport> {
  return Object.fromEntries(
    Object.entries(node).filter(([key]) => !keys.some((omitted) => omitted === key)),
  );
}

export function explainDocument(report: ExplainReport, charsMax: number): JsonDocument {
  const {
    candidates,
    rejected,
    error,
    notices,
    kept_here_by: _keptHereBy,
    steps: _steps,
    installs: _installs,
    ...rest
  } = report;
  return asManyAsFit([...candidates, ...rejected], charsMax, ({ length: shownCount }) => {
    const candidatesShown = candidates.slice(0, shownCount);
    const rejectedShown = rejected.slice(0, shownCount - candidatesShown.length);
    return {
      notices: briefNotices(notices),
      ...(escapeDeep(rest) as JsonDocument),
      route: escaped(withToolArgs(rest.route)),
      candidates: escapeDeep(candidatesShown),
      ...leftOut('candidates_left_out', candidates.length - candidatesShown.length),
      rejected: escapeDeep(rejectedShown),
      ...leftOut('rejected_left_out', rejected.length - rejectedShown.length),
      ...briefError(error, ERROR_CHARS_MAX),
    };
  });
}

const leftOut = (key: string, count: number): JsonDocument => (count > 0 ? { [key]: count } : {});
