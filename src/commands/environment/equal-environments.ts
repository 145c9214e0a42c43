// An executor looks for environments that are equal to those which a command uses at its origin
// (`../tools/outside-environments.ts`), and makes the command's programs come from them.
import { join } from 'node:path';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import type { SmallFileReader } from '../../platform/small-file-reader.ts';
import type { OutsideEnvironment } from '../../protocol/job-spec.ts';
import { namesOf, type Variables } from '../../util/index.ts';
import { contentsOf, wayIntoEnvironment } from '../tools/environment-folders.ts';

interface Account {
  /** What the command gets here so far. */
  readonly env: Variables;
  readonly reader: SmallFileReader;
  readonly maySet: (name: string) => boolean;
}

interface EnvironmentMatch {
  /** With these, the command uses the equal environments. */
  readonly variables: Variables;
  readonly unmatched: readonly OutsideEnvironment[];
}

/**
 * An environment counts if the programs come from it already, or if it lies where the origin's
 * does: at the same path, or at the same place below the home.
 */
export async function matchEnvironments(
  wanted: readonly OutsideEnvironment[],
  { env, reader, maySet }: Account,
): Promise<EnvironmentMatch> {
  let path = env['PATH'] ?? '';
  for (const one of wanted.filter(({ in_path: isInPath }) => isInPath && maySet('PATH'))) {
    if ((await equalFolder(one, path, reader)) !== null) continue;
    const bin = join(
      one.folder.replace(/^~/, () => env['HOME'] ?? ''),
      'bin',
    );
    const extended = await withFolderAhead(bin, one.programs, path);
    if ((await equalFolder(one, extended, reader)) !== null) path = extended;
  }

  // One environment may hide the programs of another, so only the final PATH proves anything.
  const folders = await Promise.all(wanted.map((one) => equalFolder(one, path, reader)));
  const activated = wanted.flatMap(({ variable }, at) => {
    const folder = folders[at] ?? null;
    return variable === undefined || folder === null || !maySet(variable)
      ? []
      : [[variable, folder]];
  });
  return {
    variables: { PATH: path, ...Object.fromEntries(activated) },
    unmatched: neededOf(wanted.filter((_, at) => folders[at] === null)),
  };
}

/** The environment from which all the programs come with this PATH, if that is an equal one. */
async function equalFolder(
  { programs, hash }: OutsideEnvironment,
  path: string,
  reader: SmallFileReader,
): Promise<string | null> {
  const ways = await Promise.all(programs.map((one) => wayIntoEnvironment(one, { path, reader })));
  const folder = ways[0]?.folder;
  if (folder === undefined || ways.some((way) => way?.folder !== folder)) return null;
  return (await contentsOf(folder, reader)).hash === hash ? folder : null;
}

/** Puts a folder just far enough ahead that it provides these programs, so that it hides little. */
async function withFolderAhead(
  bin: string,
  programs: readonly string[],
  path: string,
): Promise<string> {
  const entries = path.split(':').filter((entry) => entry !== bin);
  const names = programs.filter((program) => !program.includes('/'));
  const provides = await Promise.all(
    entries.map(async (entry) => (await missingPrograms(names, entry)).length < names.length),
  );
  const at = provides.includes(true) ? provides.indexOf(true) : entries.length;
  return entries.toSpliced(at, 0, bin).join(':');
}

export async function missingPrograms(
  programs: readonly string[],
  path: string,
): Promise<string[]> {
  const files = await Promise.all(programs.map((program) => findExecutable(program, path)));
  return programs.filter((_, at) => files[at] === null);
}

export const neededOf = (used: readonly OutsideEnvironment[] = []): OutsideEnvironment[] =>
  used.filter(({ optional }) => optional !== true);

/** A phrase to follow the node's name. */
export const lacksEnvironment = ({ folder, programs }: OutsideEnvironment): string =>
  `has no environment with the Python and the packages of ${folder}, from which you run ${namesOf(programs)}`;
