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
const textOf = (file: string): string => readBytes(file, TEXT_BYTES_MAX)?.toString('latin1') ?? '';
const foldersIn = (folder: string, names: RegExp): string[] =>
  (listFolder(folder) ?? []).flatMap(({ name, kind }) =>
    kind === 'folder' && names.test(name) ? `${folder}/${name}` : [],
  );

const distInfosOf = (environment: string, { root }: PackageContext): string[] =>
  [/^lib(?:64)?$/, /^(?:python|pypy)/, /^site-packages$/, /-.*\.dist-info$/].reduce(
    (folders, names) => folders.flatMap((folder) => foldersIn(folder, names)),
    [`${root}/${environment}`],
  );

function idOf(info: string): { readonly name: string; readonly version: string } {
  const [, name = '', version = ''] = /^(.*)-(.*)\.dist-info$/.exec(posix.basename(info)) ?? [];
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
  const read = distInfosOf(venv, context).map((info) => ({
    found: packageOf(info, context),
    requires: textOf(`${info}/METADATA`).match(/^Requires-Dist: .*/gm) ?? [],
  }));
  const listed = inputs.flatMap((input) => textOf(`${context.root}/${input}`).split('\n'));
  const marked = listed.filter((line) => MARKER.test(line));
  // Requirements of a package's extras (optional features) are skipped: they don't tell why a
  // package is installed.
  const needs = read.map(({ requires }) => requires.filter((line) => !/\bextra\s*==/.test(line)));
  const optional = withAllNeeded(
    [...marked, ...needs.flat().filter((line) => MARKER.test(line))].map(nameIn),
    read.map(({ found }, at) => [found.name, needs[at]?.map(nameIn) ?? []]),
  );
  const pins = marked.map((line) => [nameIn(line), REQUIREMENT.exec(line)?.[2]] as const);
  const hasSeveralPins = (name: string): boolean =>
    new Set(pins.flatMap(([own, version]) => (own === name ? (version ?? []) : []))).size > 1;
  return read.flatMap(({ found }) => {
    if (SEEDS.has(found.name)) return [];
    if (found.kind === 'link' || !optional.has(found.name)) return found;
    return { ...found, is_optional: true, ...(hasSeveralPins(found.name) ? { version: '' } : {}) };
  });
}

function packageOf(info: string, context: PackageContext): InstalledPackage {
  // What follows a `+` names the build, as in `2.1.0+cpu`.
  const { name, version: whole } = idOf(info);
  const version = whole.replace(/\+.*/, '');
  // Only a package installed from a path or URL has this file (PEP 610). Its version says little
  // about its content.
  const source = textOf(`${info}/direct_url.json`);
  if (source === '') return { name, version, hash: '' };
  const path = editableFolderOf(source);
  if (path !== undefined) return linkedPackage(name, path, context);
  const modules = textOf(`${info}/RECORD`).match(/^[^.].*\.py,.*/gm) ?? [];
  return { name, version, hash: fingerprintOf(modules.sort()) };
}

const needSchema = z.object({
  name: z.string(),
  version: z.string().optional(),
  marker: z.string().optional(),
});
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

/**
 * The options of `uv sync` for the extras, groups and members that are installed. uv keeps no
 * record of them.
 */
export function uvOptions(environments: readonly string[], context: PackageContext): string[] {
  const lock = lockIn(posix.join(context.root, context.folder, 'uv.lock'));
  if (lock === null) return [];
  const ids = environments.flatMap((environment) => distInfosOf(environment, context)).map(idOf);
  const has = ({ name, version }: z.infer<typeof needSchema>): boolean =>
    ids.some((one) => one.name === name && one.version === (version ?? one.version));
  const isMet = (needs: readonly z.infer<typeof needSchema>[]): boolean =>
    needs.some(has) && needs.every((need) => need.marker !== undefined || has(need));
  const rootPackages = lock.package.filter(
    ({ source }) => (source.editable ?? source.virtual) === '.',
  );
  const members = lock.package.filter(
    (one) => lock.manifest.members.includes(one.name) && !rootPackages.includes(one),
  );
  const hasAllMembers =
    members.some(has) && members.every((one) => has(one) || one.source.virtual !== undefined);
  const choices = (
    kind: 'optional-dependencies' | 'dev-dependencies',
  ): { all: string[]; met: string[] } => {
    const lists = [...rootPackages, ...(hasAllMembers ? members : [])].flatMap((one) =>
      Object.entries(one[kind]),
    );
    const all = [...new Set(lists.map(([name]) => name))];
    return {
      all,
      met: all.filter((name) =>
        isMet(lists.flatMap(([own, needs]) => (own === name ? needs : []))),
      ),
    };
  };
  const groups = choices('dev-dependencies');
  const areDefault = groups.all.every((name) => name === 'dev' && groups.met.includes(name));
  return [
    ...(hasAllMembers ? ['--all-packages'] : []),
    ...choices('optional-dependencies').met.map((name) => `--extra ${name}`),
    ...(areDefault ? [] : ['--no-default-groups', ...groups.met.map((name) => `--group ${name}`)]),
  ];
}

/** @returns null if the lockfile is broken; uv reports that itself */
function lockIn(file: string): z.infer<typeof lockSchema> | null {
  try {
    // Drop the long lists of files to download, since parsing them would take most of the time.
    return (
      lockSchema.safeParse(parse(textOf(file).replaceAll(/^ {4}\{ url = .*\n/gm, ''))).data ?? null
    );
  } catch (error) {
    if (error instanceof TomlError) return null;
    throw error;
  }
}
