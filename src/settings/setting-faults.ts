import type { z } from 'zod';
import { editDistance, shortened } from '../util/index.ts';
import { type Table, valueAt } from './toml-file.ts';

const SHOWN_CHARS_MAX = 120;
/** What Zod says for a check that has no message of its own. */
const ZOD_DEFAULT_MESSAGE = 'Invalid input';

export const shownValue = (value: unknown): string =>
  shortened(JSON.stringify(value) ?? String(value), SHOWN_CHARS_MAX);

export interface KnownSettings {
  /** What each setting accepts, by its dotted name; completes "must be …". */
  readonly accepts: ReadonlyMap<string, string>;
  readonly sections: readonly string[];
  /** Completes "is not …". */
  readonly kind: string;
}

/**
 * Describes one fault of the settings.
 * @param placeOf names a setting by the place where it was given
 */
export function describeFault(
  issues: readonly z.core.$ZodIssue[],
  values: Table,
  { accepts, sections, kind }: KnownSettings,
  placeOf: (name: string) => string = (name) => name,
): string {
  // An unknown key comes first, since a misspelt name is often the cause of other faults.
  const issue = issues.find(({ code }) => code === 'unrecognized_keys') ?? issues[0];
  if (issue?.code === 'unrecognized_keys') {
    const key = [...issue.path.map(String), issue.keys[0] ?? ''].join('.');
    return `${placeOf(key)} is not ${kind}${didYouMean(key, [...accepts.keys(), ...sections])}`;
  }

  // The issue may lie deeper than its setting, as in an item of a list.
  const path = issue?.path.map(String) ?? [];
  const [topKey = ''] = path;
  const name = [path.slice(0, 2).join('.'), topKey].find((candidate) => accepts.has(candidate));
  const wrongValue = shownValue(valueAt(values, name?.split('.') ?? path));
  if (name === undefined)
    return `${placeOf(topKey)} = ${wrongValue}: must be a table, written as [${topKey}]`;

  // The check of a single list entry has a more exact message than the whole list.
  const hasOwnMessage = issue?.code === 'custom' && issue.message !== ZOD_DEFAULT_MESSAGE;
  const detail = hasOwnMessage ? ` (${issue.message})` : '';
  return `${placeOf(name)} = ${wrongValue}: must be ${accepts.get(name)}${detail}`;
}

/**
 * Builds the end of a message that suggests the most similar valid name, however much it differs.
 */
export function didYouMean(given: string, valid: readonly string[]): string {
  const nearest = nearestOf(given, valid);
  return nearest === null ? '' : `; did you mean ${nearest}?`;
}

/**
 * The valid name with the fewest edits to the given one, however many; null if `valid` is empty.
 */
export function nearestOf(given: string, valid: readonly string[]): string | null {
  const distances = valid.map((name) => editsBetween(given, name));
  return valid[distances.indexOf(Math.min(...distances))] ?? null;
}

/** If at least half of the key matches, it may be in the wrong section, which counts as one edit. */
function editsBetween(given: string, valid: string): number {
  const ofWholeName = editDistance(given, valid);
  const ofKey = editDistance(keyOf(given), keyOf(valid));
  const isSimilarKey = 2 * ofKey <= keyOf(given).length;
  return isSimilarKey ? Math.min(ofWholeName, ofKey + 1) : ofWholeName;
}

/** A setting's name without its section. */
const keyOf = (name: string): string => name.slice(name.lastIndexOf('.') + 1);
