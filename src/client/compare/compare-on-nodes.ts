import { compareRuns, type Difference } from '../../jobs/verdict/compare-runs.ts';
import { isUnchanged } from '../../protocol/sync/changes.ts';
import { namesOf, type NodeId } from '../../util/index.ts';
import type { ApiClient, JobSpec, NodeReport } from '../types.ts';
import { choiceOfAnswers, variablesFor } from '../variable-answers.ts';
import { causesOf } from './causes.ts';
import type { ComparedRun, Comparison, ComparisonOptions } from './comparison.ts';
import {
  type ComparisonPlan,
  isOtherPlatform,
  localSpecOf,
  planComparison,
} from './comparison-plan.ts';
import { changedSince, readSources } from './local-sources.ts';
import { toolsLackedBy } from './missing-tools.ts';
import { linesOnlyIn } from './outputs.ts';
import { runOnce, type SingleRun, specOn, throwIfStopped } from './single-run.ts';

const IN_SNAPSHOT =
  'it ran in a snapshot, since the usual copy of the project is in use, so routing is unchanged';

interface Comparing {
  readonly api: ApiClient;
  readonly spec: JobSpec;
  readonly options: ComparisonOptions;
  readonly plan: ComparisonPlan;
}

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

  const atStart = await readSources(root);
  const comparing = { api, spec, options, plan };
  const ofNodes = await runOnNodes(comparing);
  await options.beforeLocalRun?.(ofNodes.map((run) => rowOf(run, 'not compared', run.fault)));

  const edited = [...(await changedSince(root, atStart)).keys()];
  const changedThere = ofNodes.flatMap(({ sources }) => [...sources.keys()]);
  const before = await readSources(root, changedThere);
  const ran = await runOnce(api, localSpecOf(spec), self, options);
  const here = { ...ran, sources: await changedSince(root, before) };

  const ofEdits = edited.length === 0 ? null : `${namesOf(edited)} changed between the runs`;
  const runs = [rowOf(here, 'local', here.fault)];
  for (const there of ofNodes) {
    const fault = there.fault ?? (here.fault && 'the local run has no result') ?? ofEdits;
    runs.push(
      fault === null ? await judge(comparing, here, there) : rowOf(there, 'not compared', fault),
    );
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

async function judge(
  comparing: Comparing,
  here: SingleRun,
  there: SingleRun,
): Promise<ComparedRun> {
  const { api, spec, options, plan } = comparing;
  const ofSnapshot = there.isInSnapshot ? IN_SNAPSHOT : null;
  const differences = compareRuns(here, there);
  if (differences.length === 0) {
    const hadNothingToDo = plan.isBuild && there.exitCode === 0 && isUnchanged(there.job.changes);
    return hadNothingToDo
      ? rowOf(there, 'not compared', 'the build had nothing to do. Clean it, and compare again')
      : rowOf(there, 'same', ofSnapshot);
  }

  const lacked = await toolsLackedBy(api, spec, { there, programs: plan.programs }, options);
  const whyUnlearned = ofSnapshot ?? whyUndecided(plan, there.node);
  const mayAvoid = whyUnlearned === null && speaksAgainstNode(differences, here, there);
  return {
    ...rowOf(there, 'differs'),
    differences,
    causes: causesOf(here, there, plan.secrets, lacked).concat(whyUnlearned ?? []),
    output: {
      here: linesOnlyIn(here.output, there.output),
      there: linesOnlyIn(there.output, here.output),
    },
    ...(mayAvoid && (await confirm(comparing, here, there))),
  };
}

/** An undecided variable may be the cause of a difference, which a decision would then end. */
function whyUndecided({ secrets }: ComparisonPlan, node: NodeReport): string | null {
  const undecided = variablesFor(secrets, node.id).filter(({ decision }) => decision === null);
  if (undecided.length === 0) return null;

  const names = namesOf(undecided.map(({ name }) => name));
  const choice = undecided.some((one) => one.by_answer) ? `. ${choiceOfAnswers()}` : '';
  return `routing is unchanged, since you have not decided about ${names}${choice}`;
}

function speaksAgainstNode(
  differences: readonly Difference[],
  here: SingleRun,
  there: SingleRun,
): boolean {
  if (here.exitCode !== 0 && there.exitCode !== 0) return false;
  if (differences.some(({ kind }) => kind !== 'tests')) return true;
  // Who lets a command go to another platform accepts that its tests skip themselves there.
  if (isOtherPlatform(there.node, here.node)) return false;
  return skipsMore(there, here) || (there.tests?.passed ?? 0) < (here.tests?.passed ?? 0);
}

const skipsMore = (there: SingleRun, here: SingleRun): boolean =>
  (there.tests?.skipped ?? 0) > (here.tests?.skipped ?? 0);

/** Has the node avoided, unless a second run shows that a test is flaky. */
async function confirm(
  { api, spec, options, plan }: Comparing,
  here: SingleRun,
  there: SingleRun,
): Promise<Partial<ComparedRun>> {
  const { node } = there;
  // Once the local run has changed sources, the same files are not to be had again.
  // And a build would be sent the products of the local run, and pass with nothing to do.
  if (here.sources.size === 0 && !plan.isBuild) {
    const again = await runOnce(api, specOn(spec, node), node, options);
    if (again.fault === null && compareRuns(here, again).length === 0) return { verdict: 'flaky' };
  }

  const { avoided } = await api.call('node_differs', {
    spec: specOn(spec, node),
    node: node.id as NodeId,
    has_skipped: there.exitCode === 0 && skipsMore(there, here),
  });
  return avoided ? { avoided } : {};
}

const rowOf = (
  { node, job, exitCode, tests, sources }: SingleRun,
  verdict: ComparedRun['verdict'],
  cause: string | null = null,
): ComparedRun => ({
  node: node.name,
  node_id: node.id,
  job_id: job.job_id,
  return_code: exitCode,
  tests: tests ?? null,
  changed: [...sources.keys()],
  duration_ms: job.duration_ms,
  verdict,
  differences: [],
  causes: cause === null ? [] : [cause],
});

function comparisonOf(runs: readonly ComparedRun[], leftOut: Comparison['left_out']): Comparison {
  const compared = runs.filter(({ verdict }) => verdict !== 'not compared');
  const hasPair = compared.length > 1;
  const agree = hasPair && compared.every(({ differences }) => differences.length === 0);
  const haveAllFailed = compared.every(({ return_code: code }) => code !== 0);

  const ifAnyPass = agree ? 'all pass' : 'differ';
  const outcome = haveAllFailed ? 'all fail' : ifAnyPass;
  return { agree, outcome: hasPair ? outcome : 'not compared', runs, left_out: leftOut };
}
