// Settles the paths that both endpoints have changed. Texts are merged where that is possible, and
// otherwise one side wins.
import type { FileEntry } from '../../../protocol/sync/file-entry.ts';
import { bytesOfText } from '../../../util/index.ts';
import { otherNamesOnBothSides } from '../../rules/round/hard-links.ts';
import type { HeldChanges } from '../../rules/round/held-changes.ts';
import { type PrevailingProducts, prevailingProducts } from '../../rules/round/job-products.ts';
import { countOfEqualLines, mergeKindOf, type Writing } from '../../rules/round/merge-kinds.ts';
import {
  type AtomicUnits,
  type EndpointName,
  filesOf,
  hasSameContent,
  isLog,
  isSource,
  withWholeUnits,
} from '../../rules/round/path-states.ts';
import {
  type Loser,
  reconcile,
  type Reconciled,
  type ReconcileRules,
} from '../../rules/round/reconcile.ts';
import { readHead } from '../../scan/file-entries.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Fetcher } from '../contents/fetcher.ts';
import { mergeFile } from '../contents/merge-texts.ts';
import type { Round } from '../running-round.ts';
import { type Compared, firstStartMs, provenanceOf, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { appendedAlike, reportEqualLines } from './equal-lines.ts';
import { noteRedone, redoneAmong } from './redone-here.ts';

interface Merges {
  /** The merged texts. The fetcher has their contents. */
  readonly merged: ReadonlyMap<string, FileEntry>;
  /** The files that were to be merged, but have changed since the scan. */
  readonly changedSinceScan: ReadonlySet<string>;
}

type MergedPlan = Reconciled & Merges & Pick<PrevailingProducts, 'editedSources'>;

const NO_MERGES: Merges = { merged: new Map(), changedSinceScan: new Set() };

/**
 * A local edit always wins, and so does a batch's second copy of a slow job.
 * @returns null if the later change wins
 */
export function winnerOfConflict(
  request: RoundRequest,
  store: ProjectStore,
  states: Compared,
  path: string,
): EndpointName | null {
  const provenance = provenanceOf(store, states, path);
  const isLocalEdit = provenance === undefined;
  if (isLocalEdit || provenance.isSecondCopy === true) return 'here';
  return request.isSecondCopy ? 'there' : null;
}

/** The user's deletion of a source wins. What a round has deleted since the jobs began does not. */
function deletionsThatWin(
  { shelf }: ProjectStore,
  { states, jobs }: Situation,
): (path: string) => boolean {
  let deletedByRounds: ReadonlySet<string> | undefined;
  return (path) => {
    if (!isSource(states, path) || isLog(path)) return false;

    deletedByRounds ??= new Set(
      shelf.all
        .flatMap(([, set]) =>
          set.why === 'came home' && set.atMs > firstStartMs(jobs) ? set.files : [],
        )
        .filter(({ after, isApplied }) => isApplied && after === undefined)
        .map((file) => file.path),
    );
    return !deletedByRounds.has(path);
  };
}

/** No products prevail of a live job, of one that was cut off, or of one that runs here again. */
function productsThatPrevail(
  { request: { kind, isSecondCopy }, store }: Pick<Round, 'request' | 'store'>,
  { states, jobs }: Situation,
  units: AtomicUnits,
  redone: ReadonlySet<string>,
): PrevailingProducts {
  const makers = jobs.filter(
    ({ purpose, stage, isLive, isFailedTry = false }) =>
      purpose !== undefined && stage !== 'interrupted' && !isLive && !isFailedTry,
  );
  if (kind !== 'full' || isSecondCopy || makers.length === 0)
    return { paths: new Set(), editedSources: [] };

  const root = bytesOfText(store.project.root);
  return prevailingProducts(states, units, {
    sinceUs: firstStartMs(makers) * 1000,
    hasBuildPassed: makers.some(({ awaitsProducts }) => awaitsProducts),
    spared: withWholeUnits(redone, units),
    headHere: (path) => readHead(`${root}/${path}`),
  });
}

/** Makes the plan, merges the texts that conflict in it, and makes the plan again with those. */
export async function reconcileAndMerge(
  round: Pick<Round, 'request' | 'store' | 'report'>,
  situation: Situation,
  units: AtomicUnits,
  { holdReasons }: HeldChanges,
  fetcher: Fetcher,
): Promise<MergedPlan> {
  const { request } = round;
  const { states } = situation;
  const redone = redoneAmong(round, situation, (path) =>
    [states.here, states.there].every(
      (side) => !hasSameContent(side.get(path), states.agreed.get(path)),
    ),
  );
  const { paths: prevailing, editedSources } = productsThatPrevail(round, situation, units, redone);
  const rules: ReconcileRules = {
    units,
    holdReasons,
    prevailing,
    winnerAt: (path) => winnerOfConflict(request, round.store, states, path),
    staysDeleted: deletionsThatWin(round.store, situation),
    merged: new Map(),
  };

  const unmerged = reconcile(states, rules);
  const mergesNothing =
    request.kind === 'outward' || request.isSecondCopy || states.lacksAgreedState;
  if (mergesNothing) return { ...unmerged, ...NO_MERGES, editedSources };

  const merges = await mergeConflicts(round, situation, rules, unmerged.losers, fetcher, redone);
  const { merged } = merges;
  const reconciled = merged.size === 0 ? unmerged : reconcile(states, { ...rules, merged });
  return { ...reconciled, ...merges, editedSources };
}

async function mergeConflicts(
  round: Pick<Round, 'request' | 'store' | 'report'>,
  situation: Situation,
  { units, holdReasons }: ReconcileRules,
  losers: readonly Loser[],
  fetcher: Fetcher,
  redone: ReadonlySet<string>,
): Promise<Merges> {
  const { store } = round;
  const { states } = situation;
  const writingAt = (path: string): Writing => writingOf(store, situation, path);
  const isFromSecondCopy = (path: string): boolean =>
    provenanceOf(store, states, path)?.isSecondCopy === true;
  const mayMerge = (path: string): boolean =>
    !units.has(path) &&
    !holdReasons.has(path) &&
    !states.unsteady.has(path) &&
    !isFromSecondCopy(path);

  const conflicting = losers
    .map(({ path }) => path)
    .filter((path) => mayMerge(path) && mergeKindOf(states, path, writingAt(path)) !== null);

  const onBothSides = [...states.changed].filter(
    (path) => states.here.has(path) && states.there.has(path),
  );
  const withEqualLines = await appendedAlike(
    store,
    states,
    onBothSides.filter(mayMerge),
    writingAt,
  );
  const needingLinesTwice = withEqualLines.filter(
    (path) => countOfEqualLines(states, path, writingAt(path)) === 'twice',
  );

  const clashing = new Set([...losers.map(({ path }) => path), ...withEqualLines]);
  noteRedone(
    round,
    [...redone].filter((path) => clashing.has(path)),
  );

  const toMerge = [...conflicting, ...needingLinesTwice].filter((path) => !redone.has(path));
  const merges = await fetchAndMerge(store, situation, toMerge, fetcher);
  const { changedSinceScan } = merges;
  const mayStillMerge = (path: string): boolean => mayMerge(path) && !changedSinceScan.has(path);
  const merged = shareWithOtherNames(states, merges.merged, fetcher, mayStillMerge);

  const toReport = withEqualLines.filter((path) => !changedSinceScan.has(path));
  reportEqualLines(round.request, round.report, toReport, merged, writingAt);
  return { merged, changedSinceScan };
}

/**
 * Gives a merged text to the other names of its file, also to products, which never merge.
 * @returns the merged texts under all their names
 */
function shareWithOtherNames(
  states: Compared,
  merged: Merges['merged'],
  fetcher: Fetcher,
  mayMerge: (path: string) => boolean,
): Merges['merged'] {
  const underAllNames = new Map(merged);
  for (const [path, { size, hash, timeUs }] of merged) {
    const names = otherNamesOnBothSides(states, path).filter(
      (name) => !underAllNames.has(name) && mayMerge(name),
    );
    const text = names.length === 0 ? null : fetcher.bytesOf(path);
    if (text === null) continue;

    for (const other of filesOf(states.here, names)) {
      const entry = { ...other.entry, size, hash, timeUs };
      underAllNames.set(other.path, entry);
      fetcher.put({ path: other.path, entry }, text);
    }
  }
  return underAllNames;
}

async function fetchAndMerge(
  store: ProjectStore,
  situation: Situation,
  paths: readonly string[],
  fetcher: Fetcher,
): Promise<Merges> {
  const { states } = situation;
  const files = filesOf(states.there, paths);
  await fetcher.fetch(files);

  const merged = new Map<string, FileEntry>();
  const changedSinceScan = new Set<string>();
  for (const { path } of files) {
    const textThere = fetcher.bytesOf(path);
    const writing = writingOf(store, situation, path);
    const result =
      textThere === null ? 'changed' : await mergeFile(store, states, path, textThere, writing);

    if (result === 'changed') {
      changedSinceScan.add(path);
    } else if (result !== null) {
      merged.set(path, result.entry);
      fetcher.put({ path, entry: result.entry }, result.text);
    }
  }

  store.contents.flush();
  return { merged, changedSinceScan };
}

/** How a file was written, as far as its provenance and the `>` and `>>` of the commands tell. */
export function writingOf(store: ProjectStore, { states, jobs }: Situation, path: string): Writing {
  const isFromJob = provenanceOf(store, states, path) !== undefined;
  for (const redirection of ['overwritten', 'appended'] as const) {
    if (jobs.some(({ redirected }) => redirected?.[redirection].includes(path)))
      return { there: redirection, isFromJob };
  }
  return { there: 'unknown', isFromJob };
}
