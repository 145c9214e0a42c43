// Finds what a line's recipes would remove, move or overwrite here. A run on a node can't show that
// for a file that the node was not sent.
import { createReadStream, globSync, lstatSync } from 'node:fs';
import { basename, relative, resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { MachineLists } from '../commands/rules/classes/class-lists.ts';
import { changesFiles, type NamedFile } from '../commands/rules/line-needs.ts';
import { callsOf } from '../commands/tools/followed-calls.ts';
import { directoryFrom, type ToolCall } from '../commands/tools/tool-calls.ts';
import { readCommand } from '../jobs/origin/preparation/command-in-project.ts';
import { gitIn } from '../jobs/origin/watchers/variable-mentions.ts';
import { NO_ACCESS, whenThere } from '../platform/files/if-there.ts';
import { withParents } from '../platform/files/with-parents.ts';
import { outputOf } from '../platform/run-program.ts';
import { isBuildFolder, isDependencyFolder } from '../sync/rules/dependency-recipes.ts';
import { HEAD_BYTES, isMachineCode } from '../sync/rules/machine-code.ts';
import { isFilledByTools } from '../sync/scan/secret-places.ts';
import { holdsPath } from '../util/index.ts';
import type { JobSpec } from './types.ts';

/** In `NamedFile.path`, this stands for an end that nobody knows before the command runs. */
const UNKNOWN = '…';
const PRODUCT =
  /\.(?:[oad]|gc(?:da|no)|class|egg-info|tsbuildinfo)$|^(?:\.?cover(?:age)?(?:\.\w+)?|htmlcov|junit\.xml)$/;

type Changer = Pick<ToolCall, 'folder' | 'changes'>;

export interface RecipeLosses {
  /** What exists here and is no product of a build, relative to the project's root. */
  readonly paths: readonly string[];
  /** It also changes a path that is known only when it runs. */
  readonly hasUnknownPath: boolean;
}

/** @param spec runs in the project's root */
export async function lossesBy(spec: JobSpec, lists: MachineLists): Promise<RecipeLosses> {
  const root = spec.cwd;
  const changed = await pathsChangedBy(spec, lists);
  const known = changed.filter((path) => path !== null);
  const existing = [...new Set(known.flatMap(existingAt))];

  const paths: string[] = [];
  for (const path of existing)
    if (!(await isProduct(root, path))) paths.push(relative(root, path) || '.');
  return { paths, hasUnknownPath: known.length < changed.length };
}

/** Absolute paths, in the form of `NamedFile.path`. Null stands for one that can't be told. */
async function pathsChangedBy(spec: JobSpec, lists: MachineLists): Promise<(string | null)[]> {
  const { classified, reader, variables, projectLists } = await readCommand(spec, lists, null);
  const calls = await callsOf(classified.invocations, spec.cwd, reader, variables, projectLists);
  const ofLine: Changer = {
    folder: spec.cwd,
    changes: classified.files,
  };
  return [ofLine, ...calls, ...calls.flatMap(inAlikePackages)].flatMap(({ folder, changes = [] }) =>
    changes
      .filter((file) => file.access === 'remove' || overwrites(file, calls))
      // What the recipe of a file computes is that file, as in `cc -c $< -o $@`.
      .filter(({ path, isOfTask }) => isOfTask !== false || !path.endsWith(UNKNOWN))
      .map(({ path }) => (path.startsWith(UNKNOWN) ? null : directoryFrom(folder, path))),
  );
}

/** Routing reads a script that several packages share only once, but it meets other files in each. */
function inAlikePackages({ folder, steps = [] }: ToolCall): Changer[] {
  return steps.flatMap(({ changes, directories: [first = '', ...others] }) => {
    const start = resolve(folder, first);
    const inPackage = changes
      .map((file) => ({ ...file, path: resolve(folder, file.path) }))
      .filter(({ path }) => holdsPath(start, path))
      .map((file) => ({ ...file, path: `./${relative(start, file.path)}` }));
    return others.map((other) => ({ folder: resolve(folder, other), changes: inPackage }));
  });
}

/** `mkdir` counts as writing, but leaves what exists as it is. */
function overwrites({ access, word = '' }: NamedFile, calls: readonly ToolCall[]): boolean {
  if (access !== 'write') return false;
  const writers = calls.filter(
    ({ words, invocation }) => words.some((one) => one.endsWith(word)) && changesFiles(invocation),
  );
  const isNamed = writers.some(({ words }) => words.includes(word));
  return !isNamed || writers.some(({ program }) => !program.startsWith('mkdir'));
}

/** Other signs of a glob become `?`, which fits them, too. */
const existingAt = (path: string): string[] =>
  globSync(path.replace(UNKNOWN, '*').replaceAll(/[[\]{}()\\]/g, '?'));

/** A name alone does not tell, since `lib` and `build` hold sources as often. Git must ignore it, too. */
async function isProduct(root: string, path: string): Promise<boolean> {
  if (!holdsPath(root, path)) return false;
  const folders = withParents(path).filter((one) => one !== root && holdsPath(root, one));
  for (const folder of folders.toReversed())
    if (isNamedAsBuild(folder) && (await isAllIgnored(root, folder))) return true;
  return (PRODUCT.test(basename(path)) || (await isProgram(path))) && isAllIgnored(root, path);
}

const isNamedAsBuild = (path: string): boolean =>
  isDependencyFolder(path) ? isBuildFolder(path) : isFilledByTools(path);

async function isAllIgnored(root: string, path: string): Promise<boolean> {
  const args = ['ls-files', '--cached', '--others', '--exclude-standard', `:(literal)${path}`];
  return (await outputOf({ ...gitIn(root, args, ''), env: process.env })) === '';
}

async function isProgram(path: string): Promise<boolean> {
  if (!lstatSync(path).isFile()) return false;
  const head = await whenThere(buffer(createReadStream(path, { end: HEAD_BYTES })), NO_ACCESS);
  return head !== null && isMachineCode(head.toString('latin1'));
}
