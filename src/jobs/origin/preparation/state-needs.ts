// Follows the builds and the data of coverage that commands have left on a node, and that are of no
// use elsewhere. Whether a command leaves or reads them, `src/commands/tools/left-state.ts` tells.
import { type StateUse, type StateUser, stateUsesOf } from '../../../commands/index.ts';
import type { WorkspaceTerms } from '../../../commands/rules/placement-request.ts';
import { UNREADABLE, whenThere } from '../../../platform/files/if-there.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { holdsPath, type NodeId } from '../../../util/index.ts';
import type { LeftState } from '../history/track-store.ts';

export interface StateNeed extends StateUse {
  /** What the command reads, as far as its newest version is on another node. */
  readonly elsewhere: readonly LeftState[];
  /** It may not read these, or a run by hand may have replaced them. They only get a notice. */
  readonly perhapsElsewhere: readonly LeftState[];
  /** This machine has its own version of one of `elsewhere`. */
  readonly isAlsoHere: boolean;
}

/** The limit of a build that may have no tests at all. */
export const UNTESTED = 'untested';

/** @param noted the states that the project has on other nodes */
export async function stateNeedsOf(
  user: StateUser,
  noted: readonly LeftState[],
): Promise<StateNeed[]> {
  const needs: StateNeed[] = [];
  for (const use of await stateUsesOf(user)) {
    const elsewhere: LeftState[] = [];
    const perhapsElsewhere: LeftState[] = [];
    for (const state of noted.filter(({ kind }) => kind === use.kind)) {
      const paths = state.kind === 'coverage' ? [state.key, ...state.signs] : [state.key];
      const isRead = paths.some((path) => use.reads.includes(path));
      // Settings may lead a reader of coverage to any folder below it, and a report may join them.
      const mayBeRead = use.folders?.some((folder) =>
        paths.some((path) => holdsPath(folder, path)),
      );
      if (!isRead && mayBeRead !== true) continue;
      const age = await ageOf(state);
      if (age === 'newest' && isRead && (await isWithinLimit(use, state))) elsewhere.push(state);
      else if (age !== 'outdated') perhapsElsewhere.push(state);
    }
    const isAlsoHere = await hasAny(elsewhere.flatMap(({ signs }) => signs));
    needs.push({ ...use, elsewhere, perhapsElsewhere, isAlsoHere });
  }
  return needs;
}

/** A test that was left out there may need this machine, so it runs in the build here, if any. */
async function isWithinLimit(
  { selection, writesReport = false }: StateUse,
  { limit = '', signs }: LeftState,
): Promise<boolean> {
  if (limit === UNTESTED) return false;
  const isCovered = limit === '' || `${selection} `.startsWith(`${limit} `);
  if (isCovered && !writesReport) return true;
  return !(await hasAny(signs));
}

const statsOf = (paths: readonly string[]) =>
  Promise.all(paths.map((path) => whenThere(userFiles.stat(path), UNREADABLE)));

const hasAny = async (paths: readonly string[]): Promise<boolean> =>
  (await statsOf(paths)).some((stat) => stat !== null);

/** Not every command here is a job, so the disk is asked. */
async function ageOf({
  kind,
  signs,
  since_ms: sinceMs,
}: LeftState): Promise<'newest' | 'outdated' | 'unknown'> {
  const stats = await statsOf(signs);
  if (stats.some((stat) => stat !== null && stat.mtimeMs > sinceMs)) return 'outdated';
  // A build stays on its node. Data of coverage comes home, so its right signs exist here.
  const areSignsKnown = kind === 'build' ? signs.length > 0 : stats.some((stat) => stat !== null);
  return areSignsKnown ? 'newest' : 'unknown';
}

/** If so, a run on another machine says nothing about the result on that node. */
export const readsStateOn = (node: NodeId, needs: readonly StateNeed[] = []): boolean =>
  needs.some(({ elsewhere }) => elsewhere.some((state) => state.node === node));

/** A private tree has nothing of earlier commands, and leaves nothing to later ones. */
export const usesSharedTree = ({ sync, avoid }: JobSpec): boolean =>
  sync?.returns === true && !sync.clean && avoid.length === 0;

/** ctest may also go to the node with its build. A reader of coverage follows its data. */
export function termsWithStates(
  terms: WorkspaceTerms,
  needs: readonly StateNeed[],
  { spec, canRunHere }: { readonly spec: JobSpec; readonly canRunHere: boolean },
): WorkspaceTerms {
  const build = needs.find(({ kind, elsewhere }) => kind === 'build' && elsewhere.length > 0);
  const hasBuilds = (node: NodeId): boolean =>
    build?.reads.every((key) =>
      build.elsewhere.some((state) => state.key === key && state.node === node),
    ) === true && !terms.lacksCopy(node);
  const withBuilds: WorkspaceTerms = {
    ...terms,
    whyAvoided: (node) => terms.whyAvoided(node, usesSharedTree(spec) && hasBuilds(node)),
  };

  const coverage = needs.find(({ kind, reads }) => kind === 'coverage' && reads.length > 0);
  const data = coverage?.elsewhere.at(-1);
  if (data !== undefined)
    return { ...withBuilds, productsAt: { node: data.node, what: `coverage on ${data.name}` } };
  if (coverage === undefined || !canRunHere) return withBuilds;
  return { ...withBuilds, needsOwnPath: 'coverage data holds absolute paths' };
}
