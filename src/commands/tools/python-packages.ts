// What the packages that a command's Python uses ask of a node: a GPU, and the same versions of those
// that `pip install --user` has put into the home. Without either, code runs on, and gives other results.
import { join } from 'node:path';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { SETTING_CHARS_MAX, SETTINGS_MAX, type ToolSettings } from '../../protocol/jobs/jobs.ts';
import type { Facts } from '../../protocol/mesh/facts.ts';
import {
  CUDA_RUNTIME,
  GPU_PACKAGE,
  PYTHON_MANIFESTS,
  RUNS_PYTHON,
  userSitesOf,
} from '../../toolchains/python.ts';
import { holdsPath, namesOf } from '../../util/index.ts';
import { manifestsOfCall } from '../database-clients.ts';
import type { JobFolders } from '../outside-files.ts';
import type { ClassLists } from '../rules/classes/class-lists.ts';
import { installedIn } from './environment-folders.ts';
import { environmentsEntered, runsPythonOfEnvironment } from './outside-environments.ts';
import { mayRunLanguage, reachedAmong } from './program-use.ts';
import type { Caller, ToolCall } from './tool-calls.ts';

/** Stands among the settings of a reservation, in place of a file. Its words are packages. */
export const USER_PACKAGES = 'pip install --user';
const PACKAGES_SHOWN_MAX = 3;
const MODULES_MAX = 4;
const HIDES_GPUS = /^(?:-1)?$/;
const RECORD_OF_PACKAGE = /^([^-]+)-(.+)\.dist-info$/;
const MODULE_IN_RECORD = /^\w+(?=\/__init__\.py,|\.py,|\.[\w.-]*so,)/gm;

export interface Account extends Pick<Caller, 'env' | 'reader'> {
  readonly machine: Caller['machine'] & Partial<Pick<Facts, 'tools'>>;
}

/** As in PEP 503. */
const normalName = (name: string): string => name.toLowerCase().replaceAll(/[-_.]+/g, '-');

async function declaredBy(calls: readonly ToolCall[], root: string, reader: SmallFileReader) {
  const manifests = await Promise.all(
    calls.map((call) => manifestsOfCall(call, PYTHON_MANIFESTS, root, reader)),
  );
  const texts = [...new Set(manifests.flat().map(({ text }) => text))];
  return texts.flatMap((text) => PYTHON_MANIFESTS.dependenciesIn(text)).map(normalName);
}

/** The dependency, such as torch, with which a test or script of the command would use a GPU. */
export async function packageForGpu(
  caller: Caller,
  root: string,
  lists: ClassLists,
): Promise<string | undefined> {
  const { calls, env, reader } = caller;
  const seesGpus = ({ variables }: ToolCall): boolean =>
    !HIDES_GPUS.test({ ...env, ...variables }['CUDA_VISIBLE_DEVICES'] ?? 'all');
  const runs = reachedAmong(calls).filter(
    (call) => mayRunLanguage(call, RUNS_PYTHON, lists) && seesGpus(call),
  );
  if (runs.length === 0) return undefined;

  const declared = (await declaredBy(runs, root, reader)).find((name) => GPU_PACKAGE.test(name));
  if (declared !== undefined) return declared;
  return (await hasCudaRuntime(runs, root, caller)) ? "its environment's CUDA" : undefined;
}

/** No manifest names torch if it has come with another package, or by conda. */
async function hasCudaRuntime(
  runs: readonly ToolCall[],
  root: string,
  caller: Caller,
): Promise<boolean> {
  const entered = await environmentsEntered({ roots: [root], cwd: root }, caller);
  // Tools such as uv and poetry find a `.venv` by themselves.
  const ofTools = runs
    .flatMap(({ folder }) => withParents(folder))
    .filter((folder) => holdsPath(root, folder))
    .map((folder) => join(folder, '.venv'));
  const installed = await Promise.all(
    [...new Set([...entered, ...ofTools])].map((folder) => installedIn(folder, caller.reader)),
  );
  return installed.flat().some((name) => CUDA_RUNTIME.test(name));
}

/** Those of the account's `python3`, by name. The folders of older Pythons are mostly leftovers. */
async function userPackagesOf({ env, machine, reader }: Account) {
  const packages = new Map<string, { readonly version: string; readonly record: string }>();
  for (const site of userSitesOf(env['HOME'] ?? '/', machine.tools?.['python3'] ?? '')) {
    for (const folder of await reader.names(site)) {
      const [, name, version = ''] = RECORD_OF_PACKAGE.exec(folder) ?? [];
      if (name !== undefined && folder.length <= SETTING_CHARS_MAX)
        packages.set(normalName(name), { version, record: join(site, folder, 'RECORD') });
    }
  }
  return packages;
}

/**
 * The user's versions of the packages that the command calls, or its project imports or declares.
 * @param unnamedAmong gives those of some phrases that no source of the project has
 */
export async function userPackagesToCompare(
  job: JobFolders,
  caller: Caller & Account,
  unnamedAmong: (phrases: readonly string[]) => Promise<string[]>,
): Promise<ToolSettings[]> {
  const { reader } = caller;
  const runs = reachedAmong(caller.calls).filter(({ program }) => RUNS_PYTHON.has(program));
  if (runs.length === 0 || (await runsPythonOfEnvironment(job, caller))) return [];

  const packages = await userPackagesOf(caller);
  const imports = await Promise.all(
    [...packages].map(async ([name, { record }]) => {
      const modules = [...new Set((await reader.text(record))?.match(MODULE_IN_RECORD))];
      const phrases = modules
        .slice(0, MODULES_MAX)
        .flatMap((one) => [`import ${one}`, `from ${one}`]);
      return { name, phrases };
    }),
  );
  const unnamed = new Set(
    imports.length === 0 ? [] : await unnamedAmong(imports.flatMap(({ phrases }) => phrases)),
  );
  const imported = imports.filter(({ phrases }) => phrases.some((one) => !unnamed.has(one)));

  const used = new Set([
    ...imported.map(({ name }) => name),
    ...caller.calls.map(({ name }) => name).filter((name) => packages.has(name)),
    ...(await declaredBy(runs, job.roots[0] ?? job.cwd, reader)),
  ]);
  const words = [...used]
    .filter((name) => name.length <= SETTING_CHARS_MAX)
    .toSorted((one, other) => Number(packages.has(other)) - Number(packages.has(one)))
    .slice(0, SETTINGS_MAX);
  const versions = words.map((name) => [name, packages.get(name)?.version ?? '']);
  return words.length === 0
    ? []
    : [{ file: USER_PACKAGES, words, hashes: Object.fromEntries(versions) }];
}

/** A phrase to follow the name of this node, if its user has other versions than a submitter. */
export async function otherUserPackages(
  { words, hashes: theirs }: ToolSettings,
  account: Account,
): Promise<string[]> {
  const ours = await userPackagesOf(account);
  const other = words.filter((name) => (ours.get(name)?.version ?? '') !== theirs[name]);
  if (other.length === 0) return [];
  const shown = namesOf(other, other.length, PACKAGES_SHOWN_MAX);
  return [`has other packages of \`${USER_PACKAGES}\` than yours (${shown})`];
}
