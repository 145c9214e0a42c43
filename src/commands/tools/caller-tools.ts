import { dirname, resolve } from 'node:path';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import type { ToolCaller } from '../../platform/machine/tool-versions.ts';
import { familyOf } from '../../util/index.ts';
import { pinSatisfied } from '../rules/tools/compatible-versions.ts';
import type { PlacementRequest } from '../rules/placement-request.ts';
import { UNSEEN, whenThere } from '../../platform/if-there.ts';
import { userFiles } from '../../platform/user-files.ts';
import { exportedFunctions } from '../../protocol/inherited-variables.ts';

const OF_A_MANAGER = /\/(?:shims|versions|installs|toolchains|fnm\w*|\.cargo)\//;

interface Calling {
  readonly probe: Pick<NodeProbe, 'toolsOf'>;
  readonly caller: ToolCaller;
  /** The root of the project whose files are synced; null if none are. */
  readonly root: string | null;
}

/**
 * Finds a command's tools and their versions with its caller's PATH. Tools in the project are synced with it, so other
 * nodes needn't have them.
 * @param wanted `tools`, and those that the job requires by name
 */
export async function toolsAsCalled(
  tools: readonly string[],
  wanted: readonly string[],
  { probe, caller, root }: Calling,
): Promise<Pick<PlacementRequest, 'tools' | 'toolsHere' | 'versionsHere' | 'pins'>> {
  const { env, cwd } = caller;
  // An empty entry of PATH means the current directory. For its hooks, git adds a folder with a copy of itself.
  const path = env['PATH']?.split(':').flatMap((entry) => (entry === env['GIT_EXEC_PATH'] ? [] : resolve(cwd, entry)));
  const withPath = path === undefined ? caller : { ...caller, env: { ...env, PATH: path.join(':') } };
  const found = await probe.toolsOf(wanted, withPath);
  const versionsHere = Object.fromEntries([...found].map(([name, { version }]) => [name, version]));
  // A shell that the command starts, as xargs and parallel do, finds the caller's exported functions, too.
  const functions = exportedFunctions(env);
  const needed = new Set(tools.filter((name) => found.has(name) || !Object.hasOwn(functions, name)));
  const isSent = async (file: string): Promise<boolean> =>
    (await whenThere(userFiles.realpath(file), UNSEEN))?.startsWith(`${root}/`) === true;
  for (const [name, { path: file, version }] of found) {
    if (root === null || file === null || !needed.has(name)) continue;
    if (await isSent(file)) needed.delete(name);
    else if (name === 'python' && (await isSent(dirname(file)))) {
      // A virtual environment links it to a program that the other node must have, too, but maybe only as `python3`.
      needed.delete(name);
      needed.add('python3');
      versionsHere['python3'] = version;
    }
  }
  // A user who has switched to another version than the project pins, as by `nvm use`, wants that version.
  const pinOf = (name: string): string => (Object.hasOwn(caller.pins, name) && caller.pins[name]) || '';
  const overruled = [...found]
    .filter(
      ([name, { path: file, version }]) => OF_A_MANAGER.test(file ?? '') && !pinSatisfied(pinOf(name), version, name),
    )
    .map(([name]) => familyOf(name));
  const pins = Object.entries(caller.pins).filter(([name]) => !overruled.includes(familyOf(name)));
  return { tools: [...needed], toolsHere: [...found.keys()], versionsHere, pins: Object.fromEntries(pins) };
}
