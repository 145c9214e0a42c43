// Catches the test runner of `[split]` where a script calls it alone, as `bats && lint` does, so
// that the rest still runs.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeJsonFile } from '../../../../platform/files/json-file.ts';
import { passThroughScript } from '../../../../platform/pass-through.ts';
import { fillScript, quoted } from '../../../../util/index.ts';
import CATCHER from '../../../catchers/catch-custom.sh' with { type: 'text' };
import type { SessionOrders } from '../../../session.ts';
import { findInPath, type Variables } from '../../../variables.ts';
import { CUSTOM_TEST_RUNNER } from './custom.ts';
import { callsInScripts } from './stands-for.ts';

/** catch-in-node.cjs reads this file of the session. */
const CALLS_FILE = 'own-calls.json';

/**
 * Only a program that is found by its name can be caught.
 * @returns the folders that have to come first in the PATH
 */
export function installCustomCatchers(
  session: string,
  { split, root }: SessionOrders,
  env: Variables,
): string[] {
  const byName = callsInScripts(split).filter(([name = '']) => !name.includes('/'));
  if (byName.length > 0) writeJsonFile(join(session, CALLS_FILE), { root, calls: byName });

  const callsInPath = byName.filter(([name = '']) => findInPath(name, env) !== null);
  if (callsInPath.length === 0) return [];

  const folder = join(session, 'own-runner');
  // The catcher spells its own call in this way, and compares the two texts.
  const spelled = callsInPath.map((words) => quoted([...words, '.'].join('\n'))).join(' ');
  const values = { root: quoted(root), calls: spelled, runner: CUSTOM_TEST_RUNNER };
  const script = passThroughScript(fillScript(CATCHER, values));
  mkdirSync(folder);
  for (const [name = ''] of callsInPath) writeFileSync(join(folder, name), script, { mode: 0o700 });
  return [folder];
}
