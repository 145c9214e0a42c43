// Counts the skipped tests of a line such as `make test > test.log`. The file is read in the project,
// so for another node's attempt only when its changes have come home.
import { resolve } from 'node:path';
import { mayFilterOutput } from '../../../commands/rules/line-checks.ts';
import { walkCommand } from '../../../commands/rules/shell/command-walk.ts';
import { directoryAt } from '../../../commands/rules/shell/shell-scope.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import { messageOf, MIB } from '../../../util/index.ts';
import { mayCountSkips } from '../../verdict/test-results.ts';
import type { ActiveJob } from '../active-job.ts';
import type { Watcher } from '../attempt.ts';
import type { SharedState } from '../shared-state.ts';
import { TestOutput } from './test-output.ts';
import type { Watched } from './watched.ts';

/** The summary of a longer file is not found. */
const FILE_BYTES_MAX = 32 * MIB;
/** A file that is appended to also has the summaries of earlier runs. */
const REPLACING = new Set(['>', '>|', '&>']);

/** For an attempt on this machine, whose files need no round. */
export function watchRedirectedOutput({ shared, active, place }: Watched): Watcher | undefined {
  if (place.node !== shared.self() || filesOf(active).length === 0) return undefined;

  let hasLooked = false;
  const look = async (): Promise<void> => {
    await readRedirectedOutput(shared, active);
    hasLooked = true;
  };
  return { lookLastTime: () => (hasLooked ? undefined : look()) };
}

/** Never rejects. */
export async function readRedirectedOutput({ log }: SharedState, active: ActiveJob): Promise<void> {
  const { job, attempt } = active;
  const files = filesOf(active);
  if (attempt === null || files.length === 0) return;

  const output = new TestOutput({ isTerminal: false });
  for (const path of files) {
    try {
      const file = await userFiles.readStart(path, FILE_BYTES_MAX);
      if (file !== null) output.read(file.bytes, 'stdout');
    } catch (error) {
      log.debug('redirected output could not be read', { job, error: messageOf(error) });
    }
  }
  attempt.seen.skippedInFiles = output.skipped;
}

function filesOf({ spec: { command, cwd }, prepared }: ActiveJob): string[] {
  if (!mayCountSkips(prepared) || !mayFilterOutput(command)) return [];
  const paths = walkCommand(command)
    .otherWords.filter(({ place, word }) => REPLACING.has(place) && !word.dynamic)
    .map(({ directory, word }) => resolve(cwd, directoryAt(directory, word.text)));
  return [...new Set(paths)].filter((path) => !path.startsWith('/dev/'));
}
