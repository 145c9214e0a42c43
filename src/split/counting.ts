// Has the skipped tests of plain `go test` counted in a job that is no split run. The job gets the
// catcher of go, and in place of a session a lasting folder, which leads to `counting-stand-in.ts`.
import { join } from 'node:path';
import type { Home } from '../client/types.ts';
import { passThroughScript, writeIfChanged } from '../platform/pass-through.ts';
import { fillScript, quoted } from '../util/index.ts';
import { installCatcherFolder } from './catcher-folders.ts';
import { callScriptOf, installPathCatchers, SESSION_PREFIX } from './catcher-scripts.ts';
import CALL_TO_COUNT from './catchers/call-to-count.sh' with { type: 'text' };

/** Each caught call appends its count to the file that this variable names. */
export const COUNTS_FILE = 'MW_COUNTS_FILE';
const AS_SESSION = `${SESSION_PREFIX}counting`;

/**
 * @param cliPath that of dist/cli.js
 * @returns the folders that come first in the job's PATH, and its further variables
 */
export function installCounting(
  home: Home,
  cliPath: string,
  countsFile: string,
): { folders: string[]; variables: Record<string, string> } {
  const paths = { node: quoted(process.execPath), cli: quoted(cliPath) };
  const scripts = {
    call: passThroughScript(fillScript(CALL_TO_COUNT, paths)),
    'stand-in': callScriptOf([process.execPath, cliPath, 'counted-call']),
  };
  const folder = installCatcherFolder(home, scripts, (draft) => {
    for (const [name, script] of Object.entries(scripts))
      writeIfChanged(join(draft, AS_SESSION, name), script);
  });
  return {
    folders: [join(installPathCatchers(home, cliPath), 'go'), join(folder, AS_SESSION)],
    variables: { [COUNTS_FILE]: countsFile },
  };
}
