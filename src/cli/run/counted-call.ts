// `meshwork counted-call`, which only the catcher of `src/split/counting.ts` starts.
import { standInToCount } from '../../split/suites/counting-stand-in.ts';
import { printDimError, writeTo } from '../output/print.ts';

/**
 * @param words as catchers/call.sh passes them
 * @returns the exit code
 */
export const countedCallCommand = (words: readonly string[]): Promise<number> =>
  standInToCount(words, {
    write: (stream, bytes) => writeTo(process[stream], bytes),
    announce: printDimError,
    showProgress: () => undefined,
  });
