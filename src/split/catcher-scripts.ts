// Makes the scripts that catch a test runner in the PATH, and that hand its call to meshwork.
import { dirname, join } from 'node:path';
import type { Home } from '../client/types.ts';
import { passThroughScript, starterScript, writeIfChanged } from '../platform/pass-through.ts';
import { fillScript, quoted } from '../util/index.ts';
import { CATCHERS_FOLDER, CAUGHT_IN_PATH, NODE_CATCHER } from './catcher-files.ts';
import { installCatcherFolder } from './catcher-folders.ts';
import CALL_SCRIPT from './catchers/call.sh' with { type: 'text' };
import CATCH_IN_PATH from './catchers/catch-in-path.sh' with { type: 'text' };
import { shellWords } from './shell-lines.ts';

/** The catchers recognise a session's folder in the PATH by this beginning of its name. */
export const SESSION_PREFIX = 'meshwork-split-';
const PATH_SCRIPT = 'catch-in-path.sh';

/** @returns the folder that has a folder for each of `CAUGHT_IN_PATH` */
export function installPathCatchers(home: Home, cliPath: string): string {
  const values = { node_catcher: quoted(nodeCatcherOf(cliPath)) };
  const script = `${passThroughScript(fillScript(CATCH_IN_PATH, values))}\n`;
  return installCatcherFolder(home, [script, CAUGHT_IN_PATH], (draft, final) => {
    writeIfChanged(join(draft, PATH_SCRIPT), script);
    for (const name of CAUGHT_IN_PATH) {
      const starterValues = { script: quoted(join(final, PATH_SCRIPT)), mw_name: name };
      writeIfChanged(join(draft, name, name), starterScript(starterValues));
    }
  });
}

export const nodeCatcherOf = (cliPath: string): string =>
  join(dirname(cliPath), CATCHERS_FOLDER, NODE_CATCHER);

/** @param standIn the words that start the process to which it hands a call */
export const callScriptOf = (standIn: readonly string[]): string =>
  passThroughScript(fillScript(CALL_SCRIPT, { stand_in: shellWords(standIn) }));
