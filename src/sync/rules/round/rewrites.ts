// Finds the files that were written anew with the content that they had. A round takes that for no
// change, and lets a deletion on the other side win. For the parts of a split suite it is one.
import { hasSameContent, type MaybeEntry, type States, timeOf } from './path-states.ts';

export interface Rewrites {
  /** These were written anew in the tree. */
  readonly there: readonly string[];
  /** These were written anew on one side, and deleted on the other. */
  readonly lost: readonly string[];
}

export const NO_REWRITES: Rewrites = { there: [], lost: [] };

/** Adds what one pass of a round has compared to the rewrites of its earlier passes. */
export function withRewritesIn(
  { agreed, here, there, changed }: States,
  earlier: Rewrites,
): Rewrites {
  const paths = [...changed];
  const rewrittenHere = paths.filter((path) => isRewrite(agreed.get(path), here.get(path)));
  const rewrittenThere = paths.filter((path) => isRewrite(agreed.get(path), there.get(path)));

  const isDeleted = (path: string): boolean => !here.has(path) || !there.has(path);
  const lost = [...rewrittenHere, ...rewrittenThere].filter(isDeleted);
  return { there: [...earlier.there, ...rewrittenThere], lost: [...earlier.lost, ...lost] };
}

const isRewrite = (before: MaybeEntry, after: MaybeEntry): boolean =>
  hasSameContent(before, after) && timeOf(before) !== timeOf(after);
