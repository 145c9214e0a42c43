// Changes the files of the project itself. A "placing" writes or deletes one path, if that is still as the scan saw it
// (`seen`). `whyExpendable` must name a reason why the old content may go, and an intention is stored beforehand.
import { inPlacingOrder } from '../rules/round/reconcile.ts';
import { type MaybeEntry, fileOf, isSame, isEquivalent } from '../rules/round/path-states.ts';
import type { Placed, Placing } from '../../protocol/sync/tree-calls.ts';
import { NO_BYTES } from '../endpoint/call-frame.ts';
import { placeOn, type WhyExpendable } from '../endpoint/only-copy.ts';
import { intendedCall, type Purpose } from './intentions.ts';
import type { ProjectStore } from './project-store.ts';
import type { Report } from './report.ts';

export interface PlaceHereOptions {
  readonly plan: ReadonlyMap<string, MaybeEntry>;
  readonly here: ReadonlyMap<string, MaybeEntry>;
  readonly contentOf: (path: string) => Pick<Placing, 'content' | 'appends'>;
  readonly areClocksApart: boolean;
  readonly whyExpendable: WhyExpendable;
  readonly purpose?: Purpose;
}

/** Writes the plan into the project's folder. @returns the paths that were not placed, as in `Sender.unplaced` */
export async function bringHere(store: ProjectStore, report: Report, bringing: PlaceHereOptions) {
  const { plan, here, contentOf, areClocksApart, whyExpendable, purpose = {} } = bringing;
  const differing = new Map([...plan].filter(([path, entry]) => !isSame(entry, here.get(path))));
  const placings = inPlacingOrder(differing).map((path): Placing => {
    const [entry, seen] = [plan.get(path), here.get(path)];
    const needsContent = entry?.kind === 'file' && entry.hash !== fileOf(seen)?.hash;
    return { path, seen, entry, ...(needsContent ? contentOf(path) : {}) };
  });
  const unplaced = new Map<string, Exclude<Placed, true>>();
  if (placings.length === 0) return unplaced;
  const call = intendedCall(store, store, purpose);
  const results = await placeOn(store.endpoint, { ...call, placings, body: NO_BYTES, areClocksApart }, whyExpendable);
  for (const [at, { path, seen, entry }] of placings.entries()) {
    const result = results[at] ?? false;
    const isOnlyDated = fileOf(entry)?.hash === null && fileOf(seen)?.mode === fileOf(entry)?.mode;
    if (result !== true) unplaced.set(path, result);
    else if (!isEquivalent(seen, entry) && !isOnlyDated) report.placed(path, seen, entry);
  }
  call.conclude(placings, results);
  store.endpoint.receipts.keep([]);
  return unplaced;
}
