import { posix } from 'node:path';
import { bytesOfText, isAtOrBelow } from '../../util/index.ts';
import type { InstallRequest, PackageCache, ScannedInstall } from '../thread/executor-interface.ts';
import { childPath, nameOf } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull, readByteText, resolveLinks } from '../files/byte-files.ts';
import { TimeSlice } from '../files/time-slice.ts';
import { fingerprintOf } from './package-source.ts';
import { NodeModules, readManifest } from './node-modules.ts';
import { pythonPackages, uvOptions } from './python.ts';
import type { InstalledPackage } from '../../protocol/sync/tree-session.ts';

/** Folders beside a lockfile from which patch-package, pnpm, bun and yarn take patches. */
const PATCHES = ['patches', '.yarn/patches'];

/**
 * Lists what is installed in the folders that a step makes. The same code reads a project and a
 * tree.
 */
export async function readInstall(
  request: InstallRequest,
  before: PackageCache,
): Promise<ScannedInstall> {
  const { step, env, isTree } = request;
  const root = resolveLinks(bytesOfText(request.root)) ?? bytesOfText(request.root);
  const context = { root, shownRoot: bytesOfText(request.shownRoot), folder: step.folder };
  // A link in a tree must not make this node reveal its other files.
  const isReadable = (path: string): boolean =>
    !isTree || isAtOrBelow(root, resolveLinks(`${root}/${path}`) ?? '');
  const folders = step.makes.filter(isReadable);
  const inputs = step.inputs.filter(isReadable);
  const modules = new NodeModules(context, before, new TimeSlice());
  for (const folder of folders) if (nameOf(folder) === 'node_modules') await modules.read(folder);
  const found = [
    ...modules.packages(step.folder),
    ...folders.flatMap((folder) =>
      nameOf(folder).endsWith('venv') ? pythonPackages(folder, inputs, context) : [],
    ),
  ].sort((one, other) =>
    `${one.name} ${one.version}` < `${other.name} ${other.version}` ? -1 : 1,
  );

  const npm = step.tool === 'npm' ? npmScripts(posix.join(root, step.folder), env) : null;
  const packages = found.map((one) =>
    one.script && npm ? { ...one, script: npm.scriptOf(one) } : one,
  );
  const memory = [...modules.memory];
  if (isTree) return { run: step.run, packages, print: '', changed: '', memory };
  const patches = PATCHES.map((name) =>
    modules.readPackage(childPath(step.folder, name), name, 'folder'),
  );
  const print = fingerprintOf([found, (await Promise.all(patches)).map((one) => one.found.hash)]);
  const changed = fingerprintOf([
    print,
    inputs.map((input) => lstatOrNull(`${root}/${input}`)?.mtimeMs),
  ]);
  const options = step.tool === 'uv' ? uvOptions(folders, context) : [];
  const run = npm?.line(step.run, packages) ?? [step.run, ...options].join(' ');
  return { run, packages, print, changed, memory };
}

/** From this version on, npm runs only the install scripts that somebody has approved. */
const APPROVING_NPM = 12;
/** A package name that matches needs no quotes in a shell line. */
const PACKAGE_NAME = /^[\w@][\w./-]*$/;

/**
 * Which install scripts npm runs in a folder, by its version and settings.
 * @param folder is absolute, as bytes
 */
function npmScripts(folder: string, env: Readonly<Record<string, string>>) {
  const manifest = readManifest(`${folder}/package.json`);
  const programs = (env['PATH'] ?? '').split(':').map((entry) => bytesOfText(`${entry}/npm`));
  const program =
    resolveLinks(
      programs.find((path) => path.startsWith('/') && lstatOrNull(path) !== null) ?? '',
    ) ?? '';
  const own = program.endsWith('/npm-cli.js')
    ? readManifest(posix.join(program, '../../package.json'))
    : null;
  // npm's major version. It is NaN if `npm` in the PATH is a wrapper script of a version manager.
  const major = Number.parseInt(own?.version ?? '', 10);

  function scriptOf({ name, version }: InstalledPackage): NonNullable<InstalledPackage['script']> {
    const approved = setting('allow-scripts').split(/\s*,\s*/);
    const decisions = Object.entries(manifest?.allowScripts ?? {});
    const verdicts = (
      decisions.length > 0 ? decisions : approved.map((key) => [key, true] as const)
    )
      .filter(
        ([key]) =>
          key === name || (key.startsWith(`${name}@`) && key.split(/[@|\s]+/).includes(version)),
      )
      .map(([, verdict]) => verdict);
    if (setting('ignore-scripts') === 'true') return 'is skipped';
    if (setting('dangerously-allow-all-scripts') === 'true') return 'runs';
    if (verdicts.includes(false)) return 'is skipped';
    if (verdicts.includes(true) || major < APPROVING_NPM) return 'runs';
    return major >= APPROVING_NPM ? 'is skipped' : 'unknown';
  }

  /** Changes the line `npm ci` so that no version of npm runs a script that is skipped here. */
  function line(run: string, packages: readonly InstalledPackage[]): string {
    if (setting('ignore-scripts') === 'true') return `${run} --ignore-scripts`;
    if (!packages.some(({ script }) => script === 'is skipped')) return run;
    const built = packages.filter(({ script, kind }) => script === 'runs' || kind === 'link');
    const names = [...new Set(built.map(({ name }) => name))].filter((name) =>
      PACKAGE_NAME.test(name),
    );
    const scripts = manifest?.scripts ?? {};
    // `npm run install` also runs the scripts before and after it.
    const events = [
      ...('install' in scripts ? ['install'] : ['preinstall', 'postinstall']),
      'prepare',
    ];
    return [
      `${run} --ignore-scripts`,
      ...(names.length === 0 ? [] : [`npm rebuild ${names.join(' ')}`]),
      ...events.filter((event) => event in scripts).map((event) => `npm run ${event}`),
    ].join(' && ');
  }

  function setting(name: string): string {
    const variable = `npm_config_${name.replaceAll('-', '_')}`;
    const files = [folder, bytesOfText(env['HOME'] ?? '')].map((at) =>
      readByteText(`${at}/.npmrc`),
    );
    const inFiles = new RegExp(`^[ \\t]*${name}[ \\t]*=[ \\t]*"?([^"\\r\\n;#]*)`, 'm').exec(
      files.join('\n'),
    )?.[1];
    return (env[variable] ?? env[variable.toUpperCase()] ?? inFiles ?? '').trim();
  }

  return { scriptOf, line };
}
