import { posix } from 'node:path';
import { childPath, nameOf } from '../../protocol/sync/tree-path.ts';
import { type InstalledPackage, PREPARE_INPUTS_MAX } from '../../protocol/sync/tree-session.ts';
import { bytesOfText, holdsPath, KeyedQueue, RecentMap } from '../../util/index.ts';
import { lstatOrNull, resolveLinks } from '../files/byte-files.ts';
import { TimeSlice } from '../files/time-slice.ts';
import type { InstallRequest, ScannedInstall } from '../thread/executor-interface.ts';
import { NodeModules } from './node-modules.ts';
import { NpmScripts } from './npm-scripts.ts';
import { fingerprintOf } from './package-source.ts';
import { findPoetryEnvironment, type PoetryEnvironment } from './poetry.ts';
import { pythonPackages, uvOptions } from './python.ts';

/** Folders beside a lockfile from which patch-package, pnpm, bun and yarn take patches. */
const PATCHES = ['patches', '.yarn/patches'];
const REMEMBERED_MAX = 32;

/** What the last reading of an install has found, so that the next one reads only what has changed. */
interface LastReading {
  modules?: NodeModules;
  outside?: PoetryEnvironment | undefined;
}

const lastReadings = new RecentMap<string, LastReading>(REMEMBERED_MAX);
const queue = new KeyedQueue();

/**
 * Lists what is installed in the folders that a step makes. The same code reads a project and a
 * tree.
 */
export function readInstall(request: InstallRequest): Promise<ScannedInstall> {
  const key = JSON.stringify([request.root, request.step.folder, request.step.tool]);
  const last = lastReadings.get(key) ?? {};
  lastReadings.set(key, last);
  return queue.run(key, () => readAfter(last, request));
}

async function readAfter(last: LastReading, request: InstallRequest): Promise<ScannedInstall> {
  const { step, env, isTree } = request;
  const root = resolveLinks(bytesOfText(request.root)) ?? bytesOfText(request.root);
  // The links of a workspace's member are followed only if the step names its folder.
  const mayOmitMembers = step.is_configured === true || step.makes.length >= PREPARE_INPUTS_MAX;
  const context = {
    root,
    shownRoot: bytesOfText(request.shownRoot),
    folder: step.folder,
    readsGlobalStores: !isTree,
    countsPnpmLeftovers: mayOmitMembers,
  };
  // A link in a tree must not make this node reveal its other files.
  const isReadable = (path: string): boolean =>
    !isTree || holdsPath(root, resolveLinks(`${root}/${path}`) ?? '');
  const folders = step.makes.filter(isReadable);
  const inputs = step.inputs.filter(isReadable);

  const isMissing = (folder: string): boolean => lstatOrNull(`${root}/${folder}`) === null;
  const mayHaveOutsideEnvironment =
    !isTree && step.tool === 'poetry' && inputs.length > 0 && folders.some(isMissing);
  const outside = mayHaveOutsideEnvironment
    ? await findPoetryEnvironment(request, last.outside)
    : undefined;
  const environments =
    outside === undefined
      ? folders.filter((folder) => nameOf(folder).endsWith('venv'))
      : [posix.relative(root, outside.path)];

  const modules = new NodeModules(context, last.modules, new TimeSlice());
  for (const folder of folders) if (nameOf(folder) === 'node_modules') await modules.read(folder);
  const found = [
    ...modules.packages(step.folder),
    ...environments.flatMap((folder) => pythonPackages(folder, inputs, context)),
  ].sort(byNameAndVersion);

  const npm = step.tool === 'npm' ? new NpmScripts(posix.join(root, step.folder), env) : null;
  const packages = found.map((one) =>
    one.script && npm ? { ...one, script: npm.scriptOf(one) } : one,
  );
  last.modules = modules;
  last.outside = outside;
  if (isTree) return { run: step.run, packages, print: '', changed: '' };

  const hashOfInstall = fingerprintOf([found, await hashesOfPatches(modules, step.folder)]);
  const inputTimes = inputs.map((input) => lstatOrNull(`${root}/${input}`)?.mtimeMs);
  const hashWithInputTimes = fingerprintOf([hashOfInstall, inputTimes]);

  const options = step.tool === 'uv' ? uvOptions(folders, context) : [];
  // poetry installs the project itself as a package, unless it is told not to.
  const hasPoetryEnvironment = step.tool === 'poetry' && !environments.some(isMissing);
  if (hasPoetryEnvironment && !found.some(isProjectItself)) options.push('--no-root');
  const run = npm?.installLine(step.run, packages) ?? [step.run, ...options].join(' ');
  return { run, packages, print: hashOfInstall, changed: hashWithInputTimes };
}

const byNameAndVersion = (one: InstalledPackage, other: InstalledPackage): number =>
  `${one.name} ${one.version}` < `${other.name} ${other.version}` ? -1 : 1;

const isProjectItself = ({ kind, version }: InstalledPackage): boolean =>
  kind === 'link' && version === './';

/** Each folder of patches is hashed as if it were a package. */
async function hashesOfPatches(modules: NodeModules, folder: string): Promise<string[]> {
  const patches = await Promise.all(
    PATCHES.map((name) => modules.readPackage(childPath(folder, name), name, 'folder')),
  );
  return patches.map(({ found }) => found.hash);
}
