import { bytesOfText } from '../../util/index.ts';

/**
 * Splits a list into messages, in its order. An item that exceeds `bytesMax` by itself gets a page
 * of its own.
 */
export function pagesOf<T>(items: readonly T[], countMax: number, bytesMax: number): T[][] {
  const pages: T[][] = [];
  let bytesLeft = 0;
  for (const item of items) {
    const bytes = bytesInList(item);
    const page = pages.at(-1);
    if (page !== undefined && page.length < countMax && bytes <= bytesLeft) {
      page.push(item);
      bytesLeft -= bytes;
    } else {
      pages.push([item]);
      bytesLeft = bytesMax - bytes;
    }
  }
  return pages;
}

/** What an item adds to a list in JSON, with its comma. */
const bytesInList = (item: unknown): number => bytesOfText(JSON.stringify(item)).length + 1;
