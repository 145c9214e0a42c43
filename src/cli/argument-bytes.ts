import { readFileSync } from 'node:fs';
import {
  bytesOfLossless,
  losslessText,
  nothingRun,
  quoteArgument as quote,
} from '../util/index.ts';
import { ifThere } from '../platform/files/if-there.ts';

export { quote };

/**
 * Restores bytes that are not UTF-8 in the last arguments of this process, which Node.js replaces.
 * Each becomes a lone surrogate, see `losslessText`. Throws MeshError `bad_argument` if the system
 * does not show these bytes.
 */
export function wordsAsTyped(words: readonly string[]): readonly string[] {
  const garbled = words.find((word) => word.includes('\uFFFD'));
  if (garbled === undefined) return words;

  const commandLine = ifThere(() => readFileSync('/proc/self/cmdline', 'latin1'));
  if (commandLine === null) {
    const text = `${garbled} is not UTF-8, and this system does not show its original bytes`;
    throw nothingRun('bad_argument', text);
  }

  // Each argument ends with a null byte, so nothing follows the last one.
  const allArguments = commandLine.split('\0').slice(0, -1);
  return allArguments.slice(-words.length).map(losslessText);
}

/**
 * The bytes of an argument as typed. Lone surrogates in the text stand for those that are not
 * UTF-8.
 */
export const bytesOfArgument = (text: string): Buffer =>
  Buffer.from(bytesOfLossless(text), 'latin1');

/**
 * The words of a job as one line for a shell: several are quoted, a single one stays as it is if it
 * is UTF-8.
 */
export function commandText(words: readonly string[]): string {
  const [line, ...rest] = words;
  if (line === undefined || rest.length > 0) return words.map(quote).join(' ');
  return line.isWellFormed() ? line : `eval ${quote(line)}`;
}
