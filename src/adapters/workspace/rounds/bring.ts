import { inPlacingOrder } from '../../../core/workspace/rounds/reconcile.ts';
import { type At, fileOf, isSame, looksTheSame } from '../../../core/workspace/rounds/states.ts';
import type { Placed, Placing } from '../../../wire/tree-calls.ts';
import { NO_BYTES } from '../side/call-frame.ts';
import { placeOn, type WhySpare } from '../side/only-copy.ts';
import type { ProjectStore } from './project-store.ts';
import type { Report } from './report.ts';

/** After so many files the caller hears what was placed, and stores that. */
const PLACED_PER_STEP = 64;

export interface Bringing {
  readonly plan: ReadonlyMap<string, At>;
  readonly here: ReadonlyMap<string, At>;
  readonly contentOf: (path: string) => Pick<Placing, 'content' | 'appends'>;
  readonly areClocksApart: boolean;
  readonly whySpare: WhySpare;
  /** This is called for each step with the placings that were done. */
  readonly onPlaced?: (placings: readonly Placing[]) => void;
}

/** Makes the project's folder as the plan says. @returns what was not placed, as in `Sender.unplaced` */
export async function bringHere(store: ProjectStore, report: Report, bringing: Bringing) {
  const { plan, here, contentOf, areClocksApart, whySpare, onPlaced } = bringing;
  const differing = new Map([...plan].filter(([path, entry]) => !isSame(entry, here.get(path))));
  const placings = inPlacingOrder(differing).map((path): Placing => {
    const [entry, seen] = [plan.get(path), here.get(path)];
    const needsContent = entry?.kind === 'file' && entry.hash !== fileOf(seen)?.hash;
    return { path, seen, entry, ...(needsContent ? contentOf(path) : {}) };
  });
  const unplaced = new Map<string, Exclude<Placed, true>>();
  for (let at = 0; at < placings.length; at += PLACED_PER_STEP) {
    const step = placings.slice(at, at + PLACED_PER_STEP);
    const results = await placeOn(store.side, { placings: step, body: NO_BYTES, areClocksApart }, whySpare);
    const done = step.filter(({ path }, index) => {
      const result = results[index] ?? false;
      if (result !== true) unplaced.set(path, result);
      return result === true;
    });
    for (const { path, seen, entry } of done) {
      const isOnlyDated = fileOf(entry)?.hash === null && fileOf(seen)?.mode === fileOf(entry)?.mode;
      if (!looksTheSame(seen, entry) && !isOnlyDated) report.placed(path, seen, entry);
    }
    onPlaced?.(done);
  }
  return unplaced;
}
