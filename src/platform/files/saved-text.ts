// Reads text as people save it: in UTF-8, or in the encoding that a byte order mark names.
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { bytesOfText } from '../../util/index.ts';

export { getBOMEncoding as markedEncoding } from '@exodus/bytes/encoding-lite.js';

/** The text has no mark. Bytes that can't be decoded become U+FFFD. */
export const savedText = (bytes: Uint8Array): string => withLineFeeds(legacyHookDecode(bytes));

/** `savedText` in UTF-8. Argument and result have one character for each byte, as paths do. */
export const normalisedText = (bytes: string): string =>
  bytesOfText(savedText(Buffer.from(bytes, 'latin1')));

/** CR ends lines only if there is no LF, since it may belong to a name, such as macOS's `Icon\r`. */
export const withLineFeeds = (text: string): string =>
  text.includes('\n') ? text : text.replaceAll('\r', '\n');
