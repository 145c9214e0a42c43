// An executor looks for environments that are equal to those which a command uses at its origin
// (`../tools/outside-environments.ts`), and makes the command's programs come from them.
import { join } from 'node:path';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import type { OutsideEnvironment } from '../../protocol/jobs/job-spec.ts';
import { namesOf, type Variables } from '../../util/index.ts';
import { contentsOf, wayIntoEnvironment } from '../tools/environment-folders.ts';
import type { Account } from './job-environment.ts';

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
  const path = maySet('PATH') ? await pathWithEqualOnes(wanted, env, reader) : (env['PATH'] ?? '');

  // One environment may hide the programs of another, so only the final PATH proves anything.
  const folders = await Promise.all(wanted.map((one) => equalFolder(one, path, reader)));
  const variables: Record<string, string> = { PATH: path };
  for (const [at, { variable }] of wanted.entries()) {
    const folder = folders[at] ?? null;
    if (variable !== undefined && folder !== null && maySet(variable)) variables[variable] = folder;
  }
  return { variables, unmatched: neededOf(wanted.filter((_, at) => folders[at] === null)) };
}

/** The account's PATH, with an equal environment for each one that is in the origin's PATH. */
async function pathWithEqualOnes(
  wanted: readonly OutsideEnvironment[],
  env: Variables,
  reader: SmallFileReader,
): Promise<string> {
  let path = env['PATH'] ?? '';
  for (const one of wanted) {
    if (!one.in_path || (await equalFolder(one, path, reader)) !== null) continue;

    const folder = one.folder.replace(/^~/, () => env['HOME'] ?? '');
    const extended = await withFolderAhead(join(folder, 'bin'), one.programs, path);
    if ((await equalFolder(one, extended, reader)) !== null) path = extended;
  }
  return path;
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
  const providesAny = await Promise.all(
    entries.map(async (entry) => (await missingPrograms(names, entry)).length < names.length),
  );
  const at = providesAny.includes(true) ? providesAny.indexOf(true) : entries.length;
  return entries.toSpliced(at, 0, bin).join(':');
}

/**
 * Whether a PATH has none of the programs of one of these environments. Placement has not asked for
 * them, since an equal environment would bring them.
 */
export async function lacksAllProgramsOfOne(
  environments: readonly OutsideEnvironment[],
  path: string,
): Promise<boolean> {
  const missing = await missingPrograms(
    environments.flatMap(({ programs }) => programs),
    path,
  );
  return environments.some(({ programs }) => programs.every((name) => missing.includes(name)));
}

async function missingPrograms(programs: readonly string[], path: string): Promise<string[]> {
  const files = await Promise.all(programs.map((program) => findExecutable(program, path)));
  return programs.filter((_, at) => files[at] === null);
}

export const neededOf = (used: readonly OutsideEnvironment[] = []): OutsideEnvironment[] =>
  used.filter(({ optional }) => optional !== true);

/** A phrase to follow the node's name. */
export const lacksEnvironment = ({ folder, programs }: OutsideEnvironment): string =>
  `has no environment with the Python and the packages of ${folder}, from which you run ${namesOf(programs)}`;
