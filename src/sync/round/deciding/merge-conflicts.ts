// Settles the paths that both endpoints have changed. Texts are merged where that is possible, and
// otherwise one side wins.
import type { FileEntry } from '../../../protocol/sync/file-entry.ts';
import { otherNamesOnBothSides } from '../../rules/round/hard-links.ts';
import type { HeldChanges } from '../../rules/round/held-changes.ts';
import { countOfEqualLines, mergeKindOf, type Writing } from '../../rules/round/merge-kinds.ts';
import { type AtomicUnits, type EndpointName, filesOf } from '../../rules/round/path-states.ts';
import {
  type Loser,
  reconcile,
  type Reconciled,
  type ReconcileRules,
} from '../../rules/round/reconcile.ts';
import type { Fetcher } from '../contents/fetcher.ts';
import { mergeFile } from '../contents/merge-texts.ts';
import { type Compared, provenanceOf, type RoundParts, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { appendedAlike, reportEqualLines } from './equal-lines.ts';

interface MergedPlan extends Reconciled {
  /** The merged texts. The fetcher has their contents. */
  readonly merged: ReadonlyMap<string, FileEntry>;
}

/**
 * A local edit always wins, and so does a batch's second copy of a slow job.
 * @returns null if the later change wins
 */
export function winnerOfConflict(
  { request, store }: RoundParts,
  states: Compared,
  path: string,
): EndpointName | null {
  const provenance = provenanceOf(store, states, path);
  const isLocalEdit = provenance === undefined;
  if (isLocalEdit || provenance.isSecondCopy === true) return 'here';
  return request.isSecondCopy ? 'there' : null;
}

/** Makes the plan, merges the texts that conflict in it, and makes the plan again with those. */
export async function reconcileAndMerge(
  parts: RoundParts,
  situation: Situation,
  units: AtomicUnits,
  { holdReasons }: HeldChanges,
  fetcher: Fetcher,
): Promise<MergedPlan> {
  const { request } = parts;
  const { states } = situation;
  const rules: ReconcileRules = {
    units,
    holdReasons,
    winnerAt: (path) => winnerOfConflict(parts, states, path),
    merged: new Map(),
  };

  const unmerged = { ...reconcile(states, rules), merged: rules.merged };
  if (request.kind === 'outward' || request.isSecondCopy || states.lacksAgreedState)
    return unmerged;

  const merged = await mergeConflicts(parts, situation, rules, unmerged.losers, fetcher);
  if (merged.size === 0) return unmerged;
  return { ...reconcile(states, { ...rules, merged }), merged };
}

/** Merges the conflicting texts, and those to which each side has appended the same lines. */
async function mergeConflicts(
  parts: RoundParts,
  situation: Situation,
  { units, holdReasons }: ReconcileRules,
  losers: readonly Loser[],
  fetcher: Fetcher,
): Promise<Map<string, FileEntry>> {
  const { store } = parts;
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
    parts,
    states,
    onBothSides.filter(mayMerge),
    writingAt,
  );
  const needingLinesTwice = withEqualLines.filter(
    (path) => countOfEqualLines(states, path, writingAt(path)) === 'twice',
  );

  const merged = await fetchAndMerge(
    store,
    situation,
    [...conflicting, ...needingLinesTwice],
    fetcher,
  );

  shareWithOtherNames(states, merged, fetcher, mayMerge);

  const toReport = withEqualLines.filter((path) => !states.unsteady.has(path));
  reportEqualLines(parts, toReport, merged, writingAt);
  return merged;
}

/** Gives a merged text to the other names of its file, also to products, which never merge. */
function shareWithOtherNames(
  states: Compared,
  merged: Map<string, FileEntry>,
  fetcher: Fetcher,
  mayMerge: (path: string) => boolean,
): void {
  for (const [path, { size, hash, timeUs }] of new Map(merged)) {
    const names = otherNamesOnBothSides(states, path).filter(
      (name) => !merged.has(name) && mayMerge(name),
    );
    const text = names.length === 0 ? null : fetcher.bytesOf(path);
    if (text === null) continue;

    for (const other of filesOf(states.here, names)) {
      const entry = { ...other.entry, size, hash, timeUs };
      merged.set(other.path, entry);
      fetcher.put({ path: other.path, entry }, text);
    }
  }
}

/** Returns the files that did merge. One that has changed since the scan is noted as unsteady. */
async function fetchAndMerge(
  store: ProjectStore,
  situation: Situation,
  paths: readonly string[],
  fetcher: Fetcher,
): Promise<Map<string, FileEntry>> {
  const { states } = situation;
  const files = filesOf(states.there, paths);
  await fetcher.fetch(files);

  const merged = new Map<string, FileEntry>();
  for (const { path } of files) {
    const textThere = fetcher.bytesOf(path);
    const writing = writingOf(store, situation, path);
    const result =
      textThere === null ? 'changed' : await mergeFile(store, states, path, textThere, writing);

    if (result === 'changed') {
      states.unsteady.add(path);
    } else if (result !== null) {
      merged.set(path, result.entry);
      fetcher.put({ path, entry: result.entry }, result.text);
    }
  }

  store.contents.flush();
  return merged;
}

/** How a file was written, as far as its provenance and the `>` and `>>` of the commands tell. */
function writingOf(store: ProjectStore, { states, jobs }: Situation, path: string): Writing {
  const isFromJob = provenanceOf(store, states, path) !== undefined;
  for (const redirection of ['overwritten', 'appended'] as const) {
    if (jobs.some(({ redirected }) => redirected?.[redirection].includes(path)))
      return { there: redirection, isFromJob };
  }
  return { there: 'unknown', isFromJob };
}
