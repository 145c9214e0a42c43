// Shortens the fields that many results have, and that may be of any length: texts, notices,
// errors, changes and lists.
import { changeCounts, type RunReport } from '../../client/run-reports.ts';
import type { Changes, LeftThere, NodeAway } from '../../client/types.ts';
import { awayText } from '../../jobs/rules/node-away-text.ts';
import { type FolderCounts, summaryOfChanges } from '../../protocol/sync/changes.ts';
import { fitText, withToolArgs, jsonChars, type JsonDocument } from './shown-text.ts';
import { firstIndexWhere } from '../../util/index.ts';

export const NOTICES_MAX = 12;
const NOTICE_CHARS_MAX = 800;
/** Errors may list nodes or jobs, so they may be longer. */
export const ERROR_CHARS_MAX = 8000;

export const brief = (text: string, charsMax: number): string =>
  fitText(text, null, ' … ', charsMax).text;

export const briefError = (
  error: RunReport['error'] | null,
  charsMax: number,
): Pick<RunReport, 'error'> =>
  error ? { error: { code: error.code, message: brief(error.message, charsMax) } } : {};

export function briefNotices(notices: readonly string[]): string[] {
  const texts = notices
    .slice(0, NOTICES_MAX)
    .map((notice) => brief(withToolArgs(notice), NOTICE_CHARS_MAX));
  const leftOut = notices.length - texts.length;
  return leftOut > 0 ? [...texts, `${leftOut} more notices`] : texts;
}

/** A silent node is a notice, since a model reads those first. */
export const awayNotices = (away: NodeAway | undefined): string[] =>
  away === undefined ? [] : [awayText(away)];

/** How many entries of each list of changes are shown; `more` counts the others. */
const LISTED_MAX = 25;
const LEFT_LISTED_MAX = 10;
const CHANGED_PATH_CHARS_MAX = 240;

export const briefPath = (text: string): string =>
  fitText(text, null, '…', CHANGED_PATH_CHARS_MAX).text;

/**
 * A job's changes, shortened for a model: limited lists with escaped names, and the number of
 * further entries.
 */
export function briefChanges(changes: Changes, listedMax = LISTED_MAX): Changes {
  const lists = briefLists(changes, listedMax);
  const { summary } = changes;
  if (summary === undefined) return lists;

  const shown = briefLists({ ...changes, ...summary }, listedMax);
  const briefCounts = (counts: Record<string, number> = {}): FolderCounts =>
    Object.entries(counts).map(([path, count]) => [briefPath(path), count]);
  const { ignored, ignored_deleted: deleted } = summary;
  return { ...lists, summary: summaryOfChanges(shown, briefCounts(ignored), briefCounts(deleted)) };
}

function briefLists(changes: Changes, listedMax: number): Changes {
  const firstOf = (names: readonly string[]): string[] => names.slice(0, listedMax).map(briefPath);
  const leftThere = changes.left_there
    .slice(0, Math.min(listedMax, LEFT_LISTED_MAX))
    .map((one): LeftThere => ({ ...one, path: briefPath(one.path) }));
  const listed = {
    returned: firstOf(changes.returned),
    deleted: firstOf(changes.deleted),
    conflicts: firstOf(changes.conflicts),
    held_back: firstOf(changes.held_back),
    left_there: leftThere,
  };

  const counts = changeCounts(changes);
  const more = {
    returned: counts.returned - listed.returned.length,
    deleted: counts.deleted - listed.deleted.length,
    conflicts: counts.conflicts - listed.conflicts.length,
    held_back: counts.heldBack - listed.held_back.length,
    left_there: counts.leftThere - leftThere.length,
  };
  return Object.values(more).some((count) => count > 0) ? { ...listed, more } : listed;
}

export function asManyAsFit<T>(
  items: readonly T[],
  charsMax: number,
  document: (some: readonly T[]) => JsonDocument,
): JsonDocument {
  const whole = document(items);
  if (jsonChars(whole) <= charsMax) return whole;

  const overflows = (last: number): boolean =>
    jsonChars(document(items.slice(0, last + 1))) > charsMax;
  return document(items.slice(0, firstIndexWhere(items.length - 1, overflows)));
}
