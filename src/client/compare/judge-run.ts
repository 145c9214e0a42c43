// Judges the run of one node by the local run, and has the node avoided if it is the cause.
import { compareRuns, type Difference } from '../../jobs/verdict/compare-runs.ts';
import { isUnchanged } from '../../protocol/sync/changes.ts';
import { cliCommand, namesOf, type NodeId } from '../../util/index.ts';
import type { ApiClient, JobSpec } from '../types.ts';
import { variablesFor } from '../variable-answers.ts';
import { causesOf } from './causes.ts';
import type { ComparedRun, ComparisonOptions } from './comparison.ts';
import { type ComparisonPlan, isOtherPlatform } from './comparison-plan.ts';
import { changedSince, readHead } from './local-sources.ts';
import { toolsLackedBy } from './missing-tools.ts';
import { linesOnlyIn } from './outputs.ts';
import { runOnce, type SingleRun, specOn } from './single-run.ts';

const IN_SNAPSHOT =
  'it ran in a snapshot, since the usual copy of the project is in use, so routing is unchanged';
export const HEAD_MOVED = 'HEAD has changed meanwhile, as by a commit or a switch of branches';

export interface Comparing {
  readonly api: ApiClient;
  readonly spec: JobSpec;
  readonly options: ComparisonOptions;
  readonly plan: ComparisonPlan;
}

interface Judging extends Comparing {
  readonly here: SingleRun;
  readonly isTracked: (path: string) => boolean;
  /** The project's HEAD and its sources when the local run had ended. */
  readonly atEnd: { readonly head: string; readonly sources: SingleRun['sources'] };
}

export const whyEdited = (edited: SingleRun['sources']): string | null =>
  edited.size === 0 ? null : `${namesOf([...edited.keys()])} changed between the runs`;

export async function judge(judging: Judging, there: SingleRun): Promise<ComparedRun> {
  const { here, isTracked } = judging;
  const differences = differencesFrom(judging, there);

  // Nobody can tell an edit from a write of the local run. An untracked file is mostly a report, so it
  // is suspected only of a difference, and not if the node has failed before it could write its own.
  const suspectsUntracked = differences.length > 0 && there.exitCode === 0;
  const maybeEdited = [...here.sources.keys()].filter(
    (path) => !there.sources.has(path) && (isTracked(path) || suspectsUntracked),
  );
  const row =
    differences.length === 0
      ? agreeingRow(judging, there)
      : await differingRow(judging, there, differences);
  if (maybeEdited.length > 0)
    return uncompared(
      row,
      `${namesOf(maybeEdited)} changed only here, which may have been an edit`,
    );

  const untracked = compareRuns(here, there).flatMap((one) =>
    one.kind === 'source' && !isTracked(one.path) ? one.path : [],
  );
  const remark = `untracked files that differ, and don't count: ${namesOf(untracked)}`;
  const shown = untracked.length === 0 ? row : { ...row, causes: [...row.causes, remark] };
  return speaksAgainstNode(differences, here, there) ? confirm(judging, there, shown) : shown;
}

/** Untracked files don't count, since a report such as `junit.xml` differs between any two runs. */
const differencesFrom = ({ here, isTracked }: Judging, there: SingleRun): Difference[] =>
  compareRuns(here, there).filter((one) => one.kind !== 'source' || isTracked(one.path));

function agreeingRow({ here, plan }: Judging, there: SingleRun): ComparedRun {
  if (plan.isBuild && there.exitCode === 0 && isUnchanged(there.job.changes))
    return rowOf(there, 'not compared', 'the build had nothing to do. Clean it, and compare again');

  const row = rowOf(there, 'same', there.isInSnapshot ? IN_SNAPSHOT : null);
  if (hasCounts(here) && hasCounts(there)) return row;

  // Other lines don't speak against the node, since a warm and a cold build print such, too.
  const output = linesThatDiffer(here, there);
  const isEqual = output.here.length === 0 && output.there.length === 0;
  return isEqual ? row : { ...row, verdict: 'exit codes agree', output };
}

const hasCounts = ({ tests }: SingleRun): boolean =>
  (tests?.ran ?? tests?.passed ?? tests?.failed ?? null) !== null;

const linesThatDiffer = (here: SingleRun, there: SingleRun) => ({
  here: linesOnlyIn(here.output, there.output),
  there: linesOnlyIn(there.output, here.output),
});

async function differingRow(
  { api, spec, options, plan, here }: Judging,
  there: SingleRun,
  differences: readonly Difference[],
): Promise<ComparedRun> {
  const lacked = await toolsLackedBy(api, spec, { there, programs: plan.programs }, options);
  return {
    ...rowOf(there, 'differs'),
    differences,
    causes: causesOf(here, there, plan.secrets, lacked).concat(whyUnlearned(plan, there) ?? []),
    output: linesThatDiffer(here, there),
  };
}

/** The row keeps what is known of the node, which helps if there was no edit after all. */
const uncompared = (row: ComparedRun, why: string): ComparedRun => ({
  ...row,
  verdict: 'not compared',
  differences: [],
  causes: [why, ...row.causes],
});

function whyUnlearned({ secrets }: ComparisonPlan, there: SingleRun): string | null {
  if (there.isInSnapshot) return IN_SNAPSHOT;
  // An undecided variable may be the cause of a difference, which a decision would then end.
  return variablesFor(secrets, there.node.id).some(({ decision }) => decision === null)
    ? `routing is unchanged while a secret variable is undecided: see \`${cliCommand('secrets')}\``
    : null;
}

function speaksAgainstNode(
  differences: readonly Difference[],
  here: SingleRun,
  there: SingleRun,
): boolean {
  if (differences.length === 0 || (here.exitCode !== 0 && there.exitCode !== 0)) return false;
  if (differences.some(({ kind }) => kind !== 'tests')) return true;
  // Who lets a command go to another platform accepts that its tests skip themselves there.
  if (isOtherPlatform(there.node, here.node)) return false;
  const hasFewer = (count: 'ran' | 'passed'): boolean =>
    (there.tests?.[count] ?? 0) < (here.tests?.[count] ?? 0);
  return skipsMore(there, here) || hasFewer('ran') || hasFewer('passed');
}

const skipsMore = (there: SingleRun, here: SingleRun): boolean =>
  (there.tests?.skipped ?? 0) > (here.tests?.skipped ?? 0);

/** Has the node avoided, unless a second run shows that a test is flaky. */
async function confirm(judging: Judging, there: SingleRun, row: ComparedRun): Promise<ComparedRun> {
  const { api, spec, options, plan, here, isTracked, atEnd } = judging;
  const { node } = there;
  if (whyUnlearned(plan, there) !== null) return row;

  // Once the local run has changed tracked sources, the same files are not to be had again.
  // And a build would be sent the products of the local run, and pass with nothing to do.
  if (!here.sources.keys().some(isTracked) && !plan.isBuild) {
    const again = await runOnce(api, specOn(spec, node), node, options);
    const ofEdits = whyEdited(await changedSince(plan.root, atEnd.sources));
    const ofProject = (await readHead(plan.root)) === atEnd.head ? ofEdits : HEAD_MOVED;
    if (ofProject !== null) return uncompared(row, ofProject);
    if (again.fault === null && differencesFrom(judging, again).length === 0)
      return { ...row, verdict: 'flaky' };
  }

  const { avoided } = await api.call('node_differs', {
    spec: specOn(spec, node),
    node: node.id as NodeId,
    has_skipped: there.exitCode === 0 && skipsMore(there, here),
  });
  return avoided ? { ...row, avoided } : row;
}

export const rowOf = (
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
