import type { ApiClient, JobSpec, NodeReport } from '../types.ts';
import type { ComparedRun, Comparison, ComparisonOptions } from './comparison.ts';
import { localSpecOf, planComparison } from './comparison-plan.ts';
import { type Comparing, HEAD_MOVED, judge, rowOf, whyEdited } from './judge-run.ts';
import { changedSince, readHead, readSources, readTracked } from './local-sources.ts';
import { runOnce, type SingleRun, specOn, throwIfStopped } from './single-run.ts';

/**
 * Only the changes of the local run reach the project.
 * @param asked its target is ignored
 * @throws MeshError `refused` before anything has run, or `cancelled`
 */
export async function compareOnNodes(
  api: ApiClient,
  asked: JobSpec,
  options: ComparisonOptions,
): Promise<Comparison> {
  const plain: JobSpec = { ...asked, merge: true, stdin: false, terminal: null, durable: false };
  const plan = await planComparison(api, plain, options);
  // The daemon does not read all recipes of a job whose node is named, so it might not see go.
  const spec: JobSpec = plan.programs.includes('go') ? { ...plain, counts_skips: true } : plain;
  const { root, self, nodes, leftOut } = plan;
  throwIfStopped(options);
  if (nodes.length === 0) return comparisonOf([], leftOut);

  const head = await readHead(root);
  const isTracked = await readTracked(root);
  const atStart = await readSources(root);
  const comparing = { api, spec, options, plan };
  const ofNodes = await runOnNodes(comparing);
  await options.beforeLocalRun?.(ofNodes.map((run) => rowOf(run, 'not compared', run.fault)));

  const changedThere = ofNodes.flatMap(({ sources }) => [...sources.keys()]);
  const before = await readSources(root, changedThere);
  const ofEdits = whyEdited(await changedSince(root, atStart));
  const ran = await runOnce(api, localSpecOf(spec), self, options);
  const here = { ...ran, sources: await changedSince(root, before) };
  const atEnd = { head: await readHead(root), sources: await readSources(root) };

  const ofProject = atEnd.head === head ? ofEdits : HEAD_MOVED;
  const judging = { ...comparing, here, isTracked, atEnd };
  const runs = [rowOf(here, 'local', here.fault)];
  for (const there of ofNodes) {
    const fault = there.fault ?? (here.fault && 'the local run has no result') ?? ofProject;
    runs.push(fault === null ? await judge(judging, there) : rowOf(there, 'not compared', fault));
  }
  return comparisonOf(runs, leftOut);
}

async function runOnNodes({ api, spec, options, plan }: Comparing): Promise<SingleRun[]> {
  const runOn = (node: NodeReport) => runOnce(api, specOn(spec, node), node, options);
  if (plan.takesTurns) return Array.fromAsync(plan.nodes, runOn);

  const runs = plan.nodes.map(runOn);
  // No job is left running when one has thrown.
  await Promise.allSettled(runs);
  return Promise.all(runs);
}

function comparisonOf(runs: readonly ComparedRun[], leftOut: Comparison['left_out']): Comparison {
  const compared = runs.filter(({ verdict }) => verdict !== 'not compared');
  const hasPair = compared.length > 1;
  const agree = hasPair && compared.every(({ differences }) => differences.length === 0);
  const haveAllFailed = compared.every(({ return_code: code }) => code !== 0);

  const ifAnyPass = agree ? 'all pass' : 'differ';
  const outcome = haveAllFailed ? 'all fail' : ifAnyPass;
  return { agree, outcome: hasPair ? outcome : 'not compared', runs, left_out: leftOut };
}
