import type { Changes } from '../../client/types.ts';
import type { Client } from '../callers/clients.ts';
import { brief, briefChanges } from './brief-fields.ts';
import { jsonChars, type JsonDocument, mapTexts } from './shown-text.ts';

/** Claude Code shows only the two ends of a longer error, which are no valid JSON. */
export const ERROR_RESULT_CHARS_MAX = 10_000;

const FEW_CHANGES_MAX = 5;
/** Ids and the names of nodes are shorter, and so are never cut. */
const TEXT_CHARS_MIN = 64;
/** Each try leaves the longest texts this share of their length. */
const KEPT_SHARE = 0.8;

/** The size of the longest result of this kind, as JSON. */
export const charsMaxOf = (client: Client, isError: boolean): number =>
  isError ? ERROR_RESULT_CHARS_MAX : client.resultCharsMax;

/**
 * Makes a document fit. First it lists fewer changes, and then its longest texts lose their middle.
 * @param shorten makes the form in which the client gets it
 */
export function squeezed<T extends { readonly changes?: Changes }>(
  document: T & JsonDocument,
  charsMax: number,
  shorten = (whole: JsonDocument): JsonDocument => whole,
): T & JsonDocument {
  const fits = (one: JsonDocument): boolean => jsonChars(shorten(one)) <= charsMax;
  if (fits(document)) return document;

  const { changes } = document;
  const withFewChanges = changes
    ? { ...document, changes: briefChanges(changes, FEW_CHANGES_MAX) }
    : document;

  let shorter = withFewChanges;
  for (let chars = charsMax; !fits(shorter) && chars >= TEXT_CHARS_MIN; chars *= KEPT_SHARE)
    shorter = mapTexts(withFewChanges, (text) => brief(text, Math.floor(chars)));
  return shorter;
}
