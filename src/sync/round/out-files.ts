// `--out GLOB` asks for files that a round would leave on the node, such as a binary built for another platform. They
// are fetched one way after the round, through the same checks and the same shelf as other changes. `waits` has the
// held changes, and `folded` the names that would collide on a disk that ignores case. A file's `twin` is a hard link.
import {
  type MaybeEntry,
  fileOf,
  filesOf,
  FOLDER,
  foldersAbove,
  hasSameContent,
  isEquivalent,
  pathsWhere,
  seemsTheSame,
  timeOf,
} from '../rules/round/path-states.ts';
import { OLDEST_US } from '../rules/round/file-times.ts';
import { heldChanges } from '../rules/round/held-changes.ts';
import type { Entry } from '../../protocol/sync/file-entry.ts';
import type { Placed } from '../../protocol/sync/tree-calls.ts';
import { isWithin } from '../../protocol/sync/tree-path.ts';
import { OutputGlobs } from '../patterns/output-globs.ts';
import { writeHere, expendableInRound, shelve } from './shelve-changes.ts';
import type { Compared, RoundParts } from './compare.ts';
import { type Situation, firstStartMs, holdRulesOf } from './decide.ts';
import { Fetcher } from './fetcher.ts';
import { pluralize } from './report.ts';
import type { ShelfWriter } from './shelf-writer.ts';
import { fillInHashes } from './agreed-texts.ts';

interface Outputs {
  readonly unplaced: ReadonlyMap<string, Exclude<Placed, true>>;
  readonly unmatched: readonly string[];
  readonly globs: OutputGlobs;
}

/**
 * Brings the files that `--out` names and that the round did not sync: builds that work only there ("unportable"),
 * files over the size budget, or dependencies. They replace what is here, and don't enter the agreed state.
 */
export async function bringOutputs(parts: RoundParts, ofRound: Situation, shelfWriter: ShelfWriter): Promise<Outputs> {
  const { store, report } = parts;
  const { scans, jobs } = ofRound;
  const globs = new OutputGlobs(jobs.flatMap(({ stage, outputs }) => (stage === 'running' ? [] : outputs)));
  if (globs.isEmpty) return { unplaced: new Map(), unmatched: [], globs };
  const all = pathsWhere(scans.there.entries, ({ kind }) => kind !== 'folder');
  const matching = all.filter((path) => globs.matches(path));
  const states = await statesOf(parts, ofRound, matching);
  const { here, there, changed, unportable } = states;
  const situation = { ...ofRound, states, verdict: null, isOnOtherBranch: false };
  const waits = new Map(heldChanges(states, await holdRulesOf(parts, situation)).waits);
  const fetcher = new Fetcher(parts, here);
  const wanted = filesOf(there, changed);
  const postponed = new Set([
    ...(await store.endpoint.beingWritten(wanted.map(({ path }) => path))),
    ...(await fetcher.fetch(wanted)),
  ]);
  const plan = new Map<string, MaybeEntry>();
  for (const path of changed) {
    const entry = there.get(path);
    // An old time keeps build tools here from taking a file built for another platform or path for up to date.
    const dated = entry?.kind === 'file' && isWithin(path, unportable) ? { ...entry, timeUs: OLDEST_US } : entry;
    if (postponed.has(path)) waits.delete(path);
    else if (!waits.has(path)) plan.set(path, dated);
  }
  await shelve(parts, situation, { plan, waits, losers: [], fetcher, units: new Map(), postponed }, shelfWriter);
  const unplaced = await writeHere(store, report, {
    plan,
    here,
    contentOf: (path) => fetcher.contentOf(path),
    areClocksApart: scans.skewMs !== 0,
    whyExpendable: expendableInRound(parts, { merged: new Set(), waits }),
  });
  for (const path of postponed) unplaced.set(path, 'EBUSY');
  return { unplaced, unmatched: globs.unmatchedBy(all), globs };
}

/** Builds states in which the outputs that differ, and their folders, are ignored files that only the node changed. */
async function statesOf(parts: RoundParts, situation: Situation, outputs: readonly string[]): Promise<Compared> {
  const { states, scans, jobs } = situation;
  const { store, tree, report, request } = parts;
  const spared = new Set([...pathsWhere(scans.here.excluded, (why) => why === 'secret'), ...states.folded]);
  const isApart = (path: string): boolean =>
    !states.changed.has(path) && !isEquivalent(states.here.get(path), states.there.get(path));
  const paths = outputs.filter((path) => isApart(path) && !isWithin(path, spared));
  const changed = new Set([...paths, ...paths.flatMap(foldersAbove)]);
  const here = await store.endpoint.entriesAt(changed);
  const there = new Map<string, Entry>();
  for (const path of changed) {
    const entry = scans.there.entries.get(path) ?? FOLDER;
    there.set(path, entry.kind === 'file' ? { ...entry, twin: undefined } : entry);
    if (seemsTheSame(entry, here.get(path))) changed.delete(path);
  }
  await Promise.all([fillInHashes(store.endpoint, here, changed), fillInHashes(tree, there, changed)]);
  for (const path of changed) if (hasSameContent(there.get(path), here.get(path))) changed.delete(path);
  const sinceUs = (firstStartMs(jobs) + scans.skewMs) * 1000;
  const isOutdated = (path: string): boolean =>
    (fileOf(there.get(path))?.timeUs ?? Infinity) < Math.min(sinceUs, timeOf(here.get(path)));
  const outdated = [...changed].filter((path) => isOutdated(path) && !isWithin(path, states.unportable));
  for (const path of outdated) changed.delete(path);
  const isNew = `${pluralize(outdated, 'is', 'are')} as new here as on ${request.nodeName}, or newer`;
  report.notifyOf(outdated, (names) => `${names} ${isNew}, and the command wrote nothing to that: it was not replaced`);
  const ignoredRootOf = (path: string): string => states.ignoredRootOf(path) ?? path;
  return { ...states, agreed: here, here, there, changed, ignoredRootOf, unsteady: new Set() };
}
