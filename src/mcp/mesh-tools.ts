// The MCP tools that describe the mesh: `cluster_status` and `explain_route`.
import type { ExplainReport, NodeReport, StatusReport } from '../client/types.ts';
import { bashArguments, noArguments, requestedJob, shellLineOf, toolOf } from './tool-arguments.ts';
import { explainSchema, statusSchema } from './result-schemas.ts';
import { asManyAsFit, brief, briefNotices, ERROR_CHARS_MAX, RESULT_CHARS_MAX } from './run-report.ts';
import { inToolWords, jsonChars, shown, shownDeep } from './shown-text.ts';
import type { JsonDocument, Tool, ToolParts } from './tool.ts';

/** With more nodes, their capabilities are left out: they would bury what a model looks for. */
const NODES_WITH_CAPABILITIES_MAX = 10;
const NEARBY_MAX = 50;

export function clusterStatus({ connection }: ToolParts): Tool {
  return toolOf({
    name: 'cluster_status',
    title: 'Machines of the mesh and their load',
    description: `Lists the user's machines with their platform, load, free slots and tools. cluster_bash chooses without it.`,
    arguments: noArguments,
    outputSchema: statusSchema,
    readOnly: true,
    alwaysLoad: false,
    none: { mesh_id: null, local_node: null, daemon_pid: null, notices: [], nodes: [], nearby: [] },
    answer: () =>
      connection.ask(async ({ api }) => {
        const document = statusDocument(await api.call('status', {}));
        return { document, summary: withoutRepeats(document), isError: false };
      }),
  });
}

export function explainRoute(parts: ToolParts): Tool {
  return toolOf({
    name: 'explain_route',
    title: 'Where would this command run, and why',
    description: `Says where cluster_bash would run a command with these arguments, and why not on each other machine. Runs nothing.`,
    arguments: bashArguments,
    outputSchema: explainSchema,
    readOnly: true,
    alwaysLoad: false,
    none: NOTHING_EXPLAINED,
    answer: ({ command: line, auto_route, ...placement }) => {
      const command = shellLineOf(line);
      return parts.connection.ask(async ({ api, settings }) => {
        const target = { kind: auto_route ? 'bash' : 'local' } as const;
        const template = await requestedJob(placement, target, { ...parts, settings });
        const report = await api.call('explain', { spec: { command, ...template } });
        return { document: explainDocument(report), isError: report.error !== undefined };
      });
    },
  });
}

const NOTHING_EXPLAINED = {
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
};

/** The result of `cluster_status`. Machines that are not joined have only an address: a name could mislead a model. */
export function statusDocument(report: StatusReport): JsonDocument {
  const { nodes, nearby, notices, ...rest } = report;
  const document = (shownNodes: readonly Partial<NodeReport>[]): JsonDocument => ({
    ...rest,
    notices: briefNotices(notices),
    nodes: shownNodes.map(shownDeep),
    ...(shownNodes.length === nodes.length ? {} : { nodes_left_out: nodes.length - shownNodes.length }),
    nearby: nearby.slice(0, NEARBY_MAX).map(({ address }) => shownDeep({ address })),
    ...(nearby.length > NEARBY_MAX ? { nearby_left_out: nearby.length - NEARBY_MAX } : {}),
  });
  const many = nodes.length > NODES_WITH_CAPABILITIES_MAX;
  const whole = document(nodes.map((node) => (many ? without(node, ['capabilities']) : node)));
  if (jsonChars(whole) <= RESULT_CHARS_MAX) return whole;
  // If not all nodes fit, this one and the reachable ones come first.
  const rank = (node: NodeReport): number => (node.id === report.local_node ? 0 : node.reachable ? 1 : 2);
  const short = [...nodes]
    .sort((a, b) => rank(a) - rank(b))
    .map((node) => without(node, ['capabilities', 'labels', 'addresses']));
  return asManyAsFit(short, document);
}

/** Lists capabilities that all nodes share once; each node has only the others. */
function withoutRepeats(document: JsonDocument): JsonDocument {
  const nodes = document['nodes'] as readonly Partial<NodeReport>[];
  const lists = nodes.flatMap(({ capabilities = [] }) => (capabilities.length === 0 ? [] : [new Set(capabilities)]));
  const common = new Set([...(lists[0] ?? [])].filter((name) => lists.every((list) => list.has(name))));
  return {
    ...document,
    nodes: nodes.map(({ capabilities = [], ...node }) => ({
      ...node,
      also_has: capabilities.filter((name) => !common.has(name)),
    })),
    all_have: [...common],
  };
}

function without(node: NodeReport, keys: readonly (keyof NodeReport)[]): Partial<NodeReport> {
  return Object.fromEntries(Object.entries(node).filter(([key]) => !keys.some((left) => left === key)));
}

/** The result of `explain_route`: every reason of every node, or of as many nodes as fit. */
export function explainDocument(report: ExplainReport): JsonDocument {
  const { candidates, rejected, error, notices, ...rest } = report;
  const all = [
    ...candidates.map((candidate) => ({ candidate, rejection: null })),
    ...rejected.map((rejection) => ({ candidate: null, rejection })),
  ];
  return asManyAsFit(all, (some) => {
    const candidatesShown = some.flatMap(({ candidate }) => (candidate === null ? [] : [candidate]));
    const rejectedShown = some.flatMap(({ rejection }) => (rejection === null ? [] : [rejection]));
    return {
      notices: briefNotices(notices),
      ...(shownDeep(rest) as JsonDocument),
      route: shown(inToolWords(rest.route)),
      candidates: shownDeep(candidatesShown),
      ...leftOut('candidates_left_out', candidates.length - candidatesShown.length),
      rejected: shownDeep(rejectedShown),
      ...leftOut('rejected_left_out', rejected.length - rejectedShown.length),
      ...(error === undefined ? {} : { error: { code: error.code, message: brief(error.message, ERROR_CHARS_MAX) } }),
    };
  });
}

const leftOut = (key: string, count: number): JsonDocument => (count === 0 ? {} : { [key]: count });
