import { dirname, join, resolve } from 'node:path';
import { familyOf } from '../../toolchains/tables/managed-tools.ts';
import { SOURCE_TOOLS } from '../../toolchains/tables/source-tools.ts';
import { NO_ACCESS, whenThere } from '../../platform/files/if-there.ts';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import type { ToolCaller } from '../../platform/machine/tool-versions.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { exportedFunctions } from '../../protocol/jobs/inherited-variables.ts';
import { canonicalName } from '../../settings/rules/command-pattern.ts';
import type { PlacementRequest } from '../rules/placement-request.ts';
import { pinSatisfied } from '../rules/tools/compatible-versions.ts';
import { reachedAmong } from './program-use.ts';
import { existingAmong } from './project-files.ts';
import type { Caller } from './tool-calls.ts';

interface ToolLookup {
  readonly probe: Pick<NodeProbe, 'toolsOf'>;
  readonly caller: ToolCaller;
  /** The root of the project whose files are synced; null if none are. */
  readonly root: string | null;
}

/**
 * Finds a command's tools and their versions with its caller's PATH. Tools in the project are
 * synced with it, so other nodes needn't have them.
 * @param wanted `tools`, and those that the job requires by name
 */
export async function toolsAsCalled(
  tools: readonly string[],
  wanted: readonly string[],
  { probe, caller, root }: ToolLookup,
): Promise<Pick<PlacementRequest, 'tools' | 'toolsHere' | 'versionsHere' | 'pins'>> {
  const found = await probe.toolsOf(wanted, withAbsolutePath(caller));
  const versionsHere = Object.fromEntries([...found].map(([name, { version }]) => [name, version]));

  // A shell that the command starts, as xargs and parallel do, finds the caller's exported
  // functions, too.
  const functions = exportedFunctions(caller.env);
  const needed = new Set(
    tools.filter((name) => found.has(name) || !Object.hasOwn(functions, name)),
  );

  for (const [name, { path }] of found) {
    if (root === null || path === null || !needed.has(name)) continue;

    // A virtualenv's `python` is a link out of the project. It comes with the other dependencies,
    // as `pytest` beside it does, so the Python in the node's PATH does not matter.
    const place = canonicalName(name) === 'python' ? dirname(path) : path;
    if (await liesBelow(root, place)) needed.delete(name);
  }

  return {
    tools: [...needed],
    toolsHere: [...found.keys()],
    versionsHere,
    pins: pinsObeyedHere(caller.pins, found),
  };
}

/**
 * An empty or relative entry of PATH begins at the current directory. For its hooks, git adds a
 * folder with a copy of itself, which is left out.
 */
function withAbsolutePath(caller: ToolCaller): ToolCaller {
  const { env, cwd } = caller;
  if (env['PATH'] === undefined) return caller;

  const entries = env['PATH'].split(':').filter((entry) => entry !== env['GIT_EXEC_PATH']);
  const PATH = entries.map((entry) => resolve(cwd, entry)).join(':');
  return { ...caller, env: { ...env, PATH } };
}

async function liesBelow(root: string, path: string): Promise<boolean> {
  const real = await whenThere(userFiles.realpath(path), NO_ACCESS);
  return real !== null && real.startsWith(`${root}/`);
}

/** If this machine runs the command with another version than the project pins, so may any node. */
function pinsObeyedHere(
  pins: PlacementRequest['pins'],
  found: ReadonlyMap<string, { readonly version: string }>,
): PlacementRequest['pins'] {
  const pinOf = (name: string): string => (Object.hasOwn(pins, name) ? (pins[name] ?? '') : '');
  const overruled = [...found]
    .filter(([name, { version }]) => !pinSatisfied(pinOf(name), version, name))
    .map(([name]) => familyOf(name));

  const kept = Object.entries(pins).filter(([name]) => !overruled.includes(familyOf(name)));
  return Object.fromEntries(kept);
}

/** The generators, formatters and linters that a command or its scripts take from the PATH. */
export async function sourceToolsOf({ calls, reader }: Caller): Promise<string[]> {
  const names = new Set<string>();
  for (const { name, folder, invocation } of reachedAmong(calls)) {
    if (!SOURCE_TOOLS.has(name)) continue;
    const ofPackages = withParents(folder).map((above) => join(above, 'node_modules/.bin', name));
    const isFromPath =
      invocation.onPath ||
      (invocation.scripts.length > 0 && (await existingAmong(ofPackages, reader)).length === 0);
    if (isFromPath) names.add(name);
  }
  return [...names];
}
