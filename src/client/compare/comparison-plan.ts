import { homedir } from 'node:os';
import { nothingRun } from '../../util/index.ts';
import { requireNode } from '../nodes.ts';
import { projectRootAround } from '../project-root.ts';
import type { ApiClient, JobSpec, NodeReport, SecretsReport } from '../types.ts';
import { firstSentSecret } from '../variable-answers.ts';
import type { ComparisonOptions, LeftOutNode } from './comparison.ts';
import { specOn } from './single-run.ts';

export interface ComparisonPlan {
  readonly root: string;
  readonly self: NodeReport;
  readonly nodes: readonly NodeReport[];
  readonly leftOut: readonly LeftOutNode[];
  readonly secrets: SecretsReport;
  readonly isBuild: boolean;
  /** The nodes run one after the other, since they might meet in a database or a lock. */
  readonly takesTurns: boolean;
  readonly programs: readonly string[];
}

/** @throws MeshError `refused` */
export async function planComparison(
  api: ApiClient,
  spec: JobSpec,
  { nodes: named = [], consent }: ComparisonOptions,
): Promise<ComparisonPlan> {
  // Without a tree of its own, a node would run the command in a real folder.
  const root = spec.sync === null ? null : projectRootAround(spec.cwd, homedir());
  if (root === null)
    throw nothingRun('refused', 'a comparison needs a project: run it in a git work tree');

  const asRouted: JobSpec = { ...localSpecOf(spec), target: { kind: 'bash' }, compared: true };
  const terms = await api.call('comparison_terms', { spec: asRouted });
  if (terms.refusal !== null)
    throw nothingRun('refused', `the command is not compared, since ${terms.refusal}`);

  const status = await api.call('status', {});
  const self = requireNode(status.local_node, status);
  const isNamed = named.length > 0;
  const wanted = new Set(isNamed ? named.map((one) => requireNode(one, status)) : status.nodes);
  const others = [...wanted].filter(({ id, state }) => id !== self.id && state !== 'left');
  if (isNamed && others.length === 0)
    throw nothingRun('bad_argument', 'the command runs here in any case: name another node');

  const nodes: NodeReport[] = [];
  const leftOut: LeftOutNode[] = [];
  for (const node of others) {
    const isUnasked = !isNamed && spec.requires.os === null && isOtherPlatform(node, self);
    const reasons = isUnasked
      ? [`is ${node.os}/${node.arch}: \`--os any\` compares it, too`]
      : await reasonsAgainst(api, spec, node);
    if (reasons.length === 0) nodes.push(node);
    else leftOut.push({ node: node.name, node_id: node.id, reasons });
  }

  const secrets = await api.call('secrets', { cwd: spec.cwd, decision: 'ask', files: [] });
  // With a secret, each run may act on a real service.
  const ids = nodes.map(({ id }) => id);
  const sent = firstSentSecret(secrets, ids);
  const why = terms.why_local ?? (sent === undefined ? null : `each run gets the secret ${sent}`);
  if (nodes.length > 0 && why !== null && !(await consent({ why, runs: nodes.length + 1 })))
    throw nothingRun('refused', 'the comparison was declined');

  // What needs consent may act on anything.
  const takesTurns = terms.may_meet || why !== null;
  const { is_build: isBuild, programs } = terms;
  return { root, self, nodes, leftOut, secrets, isBuild, takesTurns, programs };
}

/** `--os` chooses the other nodes, and does not rule this one out. */
export const localSpecOf = (spec: JobSpec): JobSpec => ({
  ...spec,
  target: { kind: 'local' },
  compared_here: true,
  requires: { ...spec.requires, os: null, arch: null },
});

export const isOtherPlatform = (node: NodeReport, self: NodeReport): boolean =>
  node.os !== null && (node.os !== self.os || node.arch !== self.arch);

async function reasonsAgainst(api: ApiClient, spec: JobSpec, node: NodeReport): Promise<string[]> {
  const { error, rejected } = await api.call('explain', { spec: specOn(spec, node) });
  if (error === undefined) return [];
  const reasons = rejected.find(({ id }) => id === node.id)?.reasons ?? [];
  return reasons.length === 0 ? [error.message] : reasons.map(({ text }) => text);
}
