// `meshwork split-call`, which only the catchers of a split run start. It lends
// `src/split/suites/stand-in.ts` this process's screen.
import { readHandover, standIn } from '../../split/suites/stand-in.ts';
import type { CallStreams } from '../../split/suites/this-machine.ts';
import { MeshError } from '../../util/index.ts';
import { printDimError, writeTo } from '../output/print.ts';
import { ProgressBar } from '../output/progress-bar.ts';
import { isMidLine, lendScreen, noteUnseenOutput } from '../output/screen.ts';

/**
 * @param words as catchers/call.sh passes them
 * @returns the exit code
 */
export async function splitCallCommand(words: readonly string[]): Promise<number> {
  const handover = readHandover(words);
  if (handover === null)
    throw new MeshError('bad_argument', 'split-call is only for the catchers of `run --split`');

  return standIn(handover, ownStreams());
}

function ownStreams(): CallStreams {
  const bar = process.stderr.isTTY ? new ProgressBar(process.stderr) : null;
  // The user's command has had these streams so far.
  lendScreen();
  noteUnseenOutput();

  return {
    // If the output's reader has gone, the suite still runs to its verdict.
    write: async (stream, bytes) =>
      void (await Promise.allSettled([writeTo(process[stream], bytes)])),
    announce: printDimError,
    showProgress: (line) => {
      if (line === null) lendScreen();
      else if (!isMidLine()) bar?.show(() => line, null, false);
    },
  };
}
