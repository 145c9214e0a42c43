import type { Placing } from '../../../protocol/sync/tree-calls.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import { placeOn, type WhyExpendable } from '../../endpoint/only-copy.ts';
import { asCopy } from '../../rules/round/hard-links.ts';
import {
  fileOf,
  hasSameContent,
  isEquivalent,
  isSame,
  type MaybeEntry,
  pathsWhere,
  type Plan,
} from '../../rules/round/path-states.ts';
import { inPlacingOrder } from '../../rules/round/reconcile.ts';
import type { Report } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import type { PathIntent } from '../state/intention-log.ts';
import { intendedCall, type Purpose } from '../state/intentions.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { recordOutputsOfJobs } from '../state/secrets-record.ts';
import type { Decided } from '../steps/decide.ts';
import { SECRET_MODE } from '../comparing/differences.ts';
import { whyExpendableInRound } from './expendable.ts';
import { CHANGED_MEANWHILE, comesAsHardLink, type Unplaced } from './place-there.ts';
import { clearRemovedHere } from './removed-folders.ts';

/** Places a round's plan here. Once a path is placed, the tree's version is its agreed one. */
export async function placeHere(
  round: Round,
  situation: Situation,
  decided: Decided,
): Promise<Unplaced> {
  const { store, report, request } = round;
  const { states, scans } = situation;
  const { plan, fetcher } = decided;
  await clearRemovedHere(round, situation, plan);
  recordOutputsOfJobs(store, situation, plan);

  // A new file has no hash yet, so only object identity shows that the plan leaves it as it is.
  const changing = pathsWhere(plan, (entry, path) => entry !== states.here.get(path));
  const withRealModes = (entries: Plan): Plan =>
    new Map(changing.map((path) => [path, withRealMode(situation, path, entries.get(path))]));

  return writeHere(store, report, {
    plan: withRealModes(plan),
    here: withRealModes(states.here),
    contentOf: (path) => fetcher.contentOf(path),
    areClocksApart: scans.skewMs !== 0,
    whyExpendable: whyExpendableInRound(store, round.syncState, decided),
    omitsFolders: request.kind === 'outward',
    purpose: {
      tree: [request.node, request.tree],
      recordsOncePlaced: (placing) =>
        toStoreOncePlaced(round, placing, states.there.get(placing.path)),
    },
  });
}

/**
 * Restores a secret's real mode here. Rounds compare and send secrets with SECRET_MODE, for their
 * owner only.
 */
export function withRealMode(
  { scans: { here } }: Situation,
  path: string,
  entry: MaybeEntry,
): MaybeEntry {
  const secretOnDisk = here.secrets.has(path) ? fileOf(here.entries.get(path)) : undefined;
  const isNarrowed = entry?.kind === 'file' && entry.mode === SECRET_MODE;
  return secretOnDisk !== undefined && isNarrowed ? { ...entry, mode: secretOnDisk.mode } : entry;
}

/** What becomes agreed at a placed path, and whether its file then counts as sent by a node. */
function toStoreOncePlaced(
  { request, store, syncState, atMs }: Round,
  { path, seen, entry, content }: Placing,
  entryThere: MaybeEntry,
): Pick<PathIntent, 'agreed' | 'provenance'> {
  const changesOnlyTime = isEquivalent(seen, entry);
  const isCopied = content !== undefined && entryThere?.kind === 'file';
  const asPlaced = isCopied ? asCopy(entryThere) : entryThere;
  const agreed = (changesOnlyTime ? syncState.agreed.get(path) : asPlaced) ?? null;
  if (hasSameContent(seen, entry)) return { agreed };

  // A text that was merged with a local edit still counts as made here.
  const replacesLocalEdit = store.provenance.get(path)?.hash !== fileOf(seen)?.hash;
  const includesLocalEdit = replacesLocalEdit && !hasSameContent(entry, entryThere);
  const hash = fileOf(entry)?.hash ?? null;
  if (hash === null || includesLocalEdit) return { agreed, provenance: null };

  return {
    agreed,
    provenance: request.isSecondCopy ? { hash, atMs, isSecondCopy: true } : { hash, atMs },
  };
}

interface WriteOptions {
  readonly plan: Plan;
  /** What was seen at the planned paths. A path that has changed since is left alone. */
  readonly here: ReadonlyMap<string, MaybeEntry>;
  readonly contentOf: (path: string) => Pick<Placing, 'content' | 'appends'>;
  readonly areClocksApart: boolean;
  /** Must name a reason why each old content may be destroyed. */
  readonly whyExpendable: WhyExpendable;
  /** Folders are not reported, since a running job has yet to fill them or to remove them again. */
  readonly omitsFolders?: boolean;
  readonly purpose?: Purpose;
}

/** Stores an intention, writes the plan into the project's folder, and reports what has changed. */
export async function writeHere(
  store: ProjectStore,
  report: Report,
  options: WriteOptions,
): Promise<Unplaced> {
  const { areClocksApart, whyExpendable, omitsFolders = false, purpose = {} } = options;
  const placings = placingsOf(options);
  if (placings.length === 0) return new Map();

  // An intention for the project goes into the store's own log, not into that of a tree.
  const logOwner = store;
  const { id, intend, conclude } = intendedCall(store, logOwner, purpose);
  const results = await placeOn(
    store.endpoint,
    { id, intend, placings, body: NO_BYTES, areClocksApart },
    whyExpendable,
  );

  const unplaced: Unplaced = new Map();
  for (const [at, { path, seen, entry }] of placings.entries()) {
    const result = results[at] ?? CHANGED_MEANWHILE;
    const isPlaced = result === true;
    const isOmitted = omitsFolders && (entry ?? seen)?.kind === 'folder';
    if (!isPlaced) unplaced.set(path, result);
    else if (!isOmitted && !getsOnlyNewTime(seen, entry)) report.notePlaced(path, seen, entry);
  }

  conclude(placings, results);
  store.endpoint.receipts.deleteAll();
  return unplaced;
}

function placingsOf({ plan, here, contentOf }: WriteOptions): Placing[] {
  const differing = new Map([...plan].filter(([path, entry]) => !isSame(entry, here.get(path))));

  return inPlacingOrder(differing).map((path) => {
    const entry = plan.get(path);
    const seen = here.get(path);
    const isNewContent = entry?.kind === 'file' && entry.hash !== fileOf(seen)?.hash;
    const needsContent = isNewContent && !comesAsHardLink(entry, plan, here);
    return needsContent ? { path, seen, entry, ...contentOf(path) } : { path, seen, entry };
  });
}

function getsOnlyNewTime(before: MaybeEntry, after: MaybeEntry): boolean {
  if (isEquivalent(before, after)) return true;
  // A planned file without a hash can only be the one that is here already.
  return after?.kind === 'file' && after.hash === null && after.mode === fileOf(before)?.mode;
}
