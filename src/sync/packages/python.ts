// Lists the packages of a Python virtual environment, so that installs on two nodes can be
// compared.
import { posix } from 'node:path';
import { parse, TomlError } from 'smol-toml';
import { z } from 'zod';
import { MIB } from '../../util/index.ts';
import { editableFolderOf } from '../rules/sent-dependencies.ts';
import type { InstalledPackage } from '../../protocol/sync/tree-session.ts';
import { listFolder, readBytes } from '../files/byte-files.ts';
import {
  type PackageContext,
  linkedPackage,
  fingerprintOf,
  withAllNeeded,
} from './package-source.ts';

const TEXT_BYTES_MAX = 32 * MIB;
/**
 * Whether a new virtual environment has these packages depends on tool and Python version, so they
 * are left out.
 */
const SEEDS = new Set(['pip', 'setuptools', 'wheel']);
/** The variables of environment markers (PEP 508) that differ between machines. */
const MARKER =
  /\b(?:sys_platform|platform_\w+|os_name|python_(?:full_)?version|implementation_\w+)\b/;
/**
 * The name and pinned version in a line of requirements, of METADATA, of pyproject.toml or of a
 * lockfile.
 */
const REQUIREMENT =
  /^\s*(?:Requires-Dist: |\{ name = "|")?(\w[\w.-]*)(?:(?:\s*==\s*|", version = ")([\w.]+))?/;

/** Names are compared as PEP 503 says. */
const normalName = (name: string): string => name.toLowerCase().replaceAll(/[-_.]+/g, '-');
const nameIn = (line: string): string => normalName(REQUIREMENT.exec(line)?.[1] ?? '');
const hasMarker = (line: string): boolean => MARKER.test(line);
const textOf = (file: string): string => readBytes(file, TEXT_BYTES_MAX)?.toString('latin1') ?? '';
const foldersIn = (folder: string, names: RegExp): string[] =>
  (listFolder(folder) ?? []).flatMap(({ name, kind }) =>
    kind === 'folder' && names.test(name) ? `${folder}/${name}` : [],
  );

/** Each installed package has a folder `NAME-VERSION.dist-info` that describes it. */
function distInfosOf(environment: string, { root }: PackageContext): string[] {
  return foldersIn(`${root}/${environment}`, /^lib(?:64)?$/)
    .flatMap((lib) => foldersIn(lib, /^(?:python|pypy)/))
    .flatMap((python) => foldersIn(python, /^site-packages$/))
    .flatMap((sitePackages) => foldersIn(sitePackages, /-.*\.dist-info$/));
}

type PackageId = Pick<InstalledPackage, 'name' | 'version'>;

function idOf(distInfo: string): PackageId {
  const [, name = '', version = ''] = /^(.*)-(.*)\.dist-info$/.exec(posix.basename(distInfo)) ?? [];
  return { name: normalName(name), version };
}

/**
 * The packages of a virtual environment, by their `.dist-info`.
 * @param inputs the files that say what to install
 */
export function pythonPackages(
  venv: string,
  inputs: readonly string[],
  context: PackageContext,
): InstalledPackage[] {
  const installed = distInfosOf(venv, context).map((distInfo) => ({
    found: packageOf(distInfo, context),
    requirements: requirementsOf(distInfo),
  }));
  const inputLines = inputs.flatMap((input) => textOf(`${context.root}/${input}`).split('\n'));

  // What is required on some machines only is optional, and so is all that it requires.
  const markedInInputs = inputLines.filter(hasMarker);
  const markedInPackages = installed.flatMap(({ requirements }) => requirements.filter(hasMarker));
  const optional = withAllNeeded(
    [...markedInInputs, ...markedInPackages].map(nameIn),
    installed.map(({ found, requirements }) => [found.name, requirements.map(nameIn)]),
  );
  const withSeveralPins = pinnedToSeveralVersions(markedInInputs);

  const compared = installed.map(({ found }) => found).filter(({ name }) => !SEEDS.has(name));
  return compared.map((found) => {
    if (found.kind === 'link' || !optional.has(found.name)) return found;
    const version = withSeveralPins.has(found.name) ? '' : found.version;
    return { ...found, version, is_optional: true };
  });
}

/**
 * The lines that say what a package requires. Those for its extras (optional features) are skipped:
 * they don't tell why a package is installed.
 */
function requirementsOf(distInfo: string): string[] {
  const lines = textOf(`${distInfo}/METADATA`).match(/^Requires-Dist: .*/gm) ?? [];
  return lines.filter((line) => !/\bextra\s*==/.test(line));
}

/** The packages of which these lines ask for one version on one machine, and another elsewhere. */
function pinnedToSeveralVersions(markedLines: readonly string[]): Set<string> {
  const firstPins = new Map<string, string>();
  const names = new Set<string>();
  for (const line of markedLines) {
    const version = REQUIREMENT.exec(line)?.[2];
    if (version === undefined) continue;

    const name = nameIn(line);
    if (!firstPins.has(name)) firstPins.set(name, version);
    else if (firstPins.get(name) !== version) names.add(name);
  }
  return names;
}

function packageOf(distInfo: string, context: PackageContext): InstalledPackage {
  // What follows a `+` names the build, as in `2.1.0+cpu`.
  const { name, version: whole } = idOf(distInfo);
  const version = whole.replace(/\+.*/, '');

  // Only a package installed from a path or URL has this file (PEP 610). Its version says little
  // about its content.
  const directUrl = textOf(`${distInfo}/direct_url.json`);
  if (directUrl === '') return { name, version, hash: '' };
  const path = editableFolderOf(directUrl);
  if (path !== undefined) return linkedPackage(name, path, context);

  const hashLinesOfModules = textOf(`${distInfo}/RECORD`).match(/^[^.].*\.py,.*/gm) ?? [];
  return { name, version, hash: fingerprintOf(hashLinesOfModules.sort()) };
}

const needSchema = z.object({
  name: z.string(),
  version: z.string().optional(),
  marker: z.string().optional(),
});
/** The extras or the groups of a package, by name, each with the packages that it needs. */
const choicesSchema = z.record(z.string().regex(/^\w[\w.-]*$/), z.array(needSchema)).default({});
const lockSchema = z.object({
  manifest: z.object({ members: z.array(z.string()).default([]) }).default({ members: [] }),
  package: z.array(
    z.object({
      name: z.string(),
      source: z.object({ editable: z.string().optional(), virtual: z.string().optional() }),
      'optional-dependencies': choicesSchema,
      'dev-dependencies': choicesSchema,
    }),
  ),
});
type Need = z.infer<typeof needSchema>;
type Choices = z.infer<typeof choicesSchema>;

/** Without options, `uv sync` installs this group and no other. */
const UV_DEFAULT_GROUP = 'dev';

/**
 * The options of `uv sync` for the extras, groups and members that are installed. uv keeps no
 * record of them.
 */
export function uvOptions(environments: readonly string[], context: PackageContext): string[] {
  const lock = lockIn(posix.join(context.root, context.folder, 'uv.lock'));
  if (lock === null) return [];

  const ids = environments.flatMap((environment) => distInfosOf(environment, context)).map(idOf);
  const isInstalled = ({ name, version }: Need): boolean =>
    ids.some((id) => id.name === name && (version === undefined || id.version === version));

  const rootPackages = lock.package.filter(
    ({ source }) => (source.editable ?? source.virtual) === '.',
  );
  const members = lock.package.filter(
    (one) => lock.manifest.members.includes(one.name) && !rootPackages.includes(one),
  );
  // A virtual member is never installed itself.
  const hasAllMembers =
    members.some(isInstalled) &&
    members.every((one) => isInstalled(one) || one.source.virtual !== undefined);
  const synced = hasAllMembers ? [...rootPackages, ...members] : rootPackages;

  const extras = needsByChoice(synced.map((one) => one['optional-dependencies']));
  const groups = needsByChoice(synced.map((one) => one['dev-dependencies']));
  const installedExtras = installedChoices(extras, isInstalled);
  const installedGroups = installedChoices(groups, isInstalled);
  const needsNoGroupOptions = [...groups.keys()].every(
    (name) => name === UV_DEFAULT_GROUP && installedGroups.includes(name),
  );

  const options = hasAllMembers ? ['--all-packages'] : [];
  options.push(...installedExtras.map((name) => `--extra ${name}`));
  if (!needsNoGroupOptions)
    options.push('--no-default-groups', ...installedGroups.map((name) => `--group ${name}`));
  return options;
}

/** One option of uv chooses the extras or groups of that name in all packages. */
function needsByChoice(ofPackages: readonly Choices[]): Map<string, Need[]> {
  const joined = new Map<string, Need[]>();
  for (const [name, needs] of ofPackages.flatMap((choices) => Object.entries(choices)))
    joined.set(name, [...(joined.get(name) ?? []), ...needs]);
  return joined;
}

/** A need with a marker may be meant for other machines, so it can be missing. */
function installedChoices(
  choices: ReadonlyMap<string, readonly Need[]>,
  isInstalled: (need: Need) => boolean,
): string[] {
  const areMet = (needs: readonly Need[]): boolean =>
    needs.some(isInstalled) &&
    needs.every((need) => need.marker !== undefined || isInstalled(need));
  return [...choices].filter(([, needs]) => areMet(needs)).map(([name]) => name);
}

/** @returns null if the lockfile is broken; uv reports that itself */
function lockIn(file: string): z.infer<typeof lockSchema> | null {
  try {
    // Drop the long lists of files to download, since parsing them would take most of the time.
    const text = textOf(file).replaceAll(/^ {4}\{ url = .*\n/gm, '');
    return lockSchema.safeParse(parse(text)).data ?? null;
  } catch (error) {
    if (error instanceof TomlError) return null;
    throw error;
  }
}
