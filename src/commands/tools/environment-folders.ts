// Finds the virtualenv or conda environment that a program comes from, and says what that holds.
// Origin and executor both do this by reading files: no program of an environment is run.
import { hash } from 'node:crypto';
import { basename, dirname, join, resolve } from 'node:path';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { findExecutable, pathDirectories } from '../../platform/machine/path-scan.ts';
import { realPathOf, type SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { ENVIRONMENT_HASH_CHARS } from '../../protocol/jobs/job-spec.ts';
import { holdsPath, type Variables } from '../../util/index.ts';
import { isSystemPath } from '../rules/system-paths.ts';
import { existingAmong } from './project-files.ts';

/** How many links and `#!` lines are followed from a program. */
const STEPS_MAX = 8;
const FIRST_LINE_BYTES_MAX = 512;
const LOOSE_FILES_MAX = 128;

export interface ProgramSearch {
  /** A PATH, whose relative entries don't count. */
  readonly path: string;
  readonly reader: SmallFileReader;
  /** What pyenv's shims choose by. Without it, they lead into no environment. */
  readonly pyenv?: { readonly env: Variables; readonly cwd: string };
}

/** A name or a path that is run, and the file that it stands for. */
interface Step {
  readonly program: string;
  readonly file: string;
}

export interface WayIntoEnvironment {
  readonly folder: string;
  /** From the program, through links and interpreters, to a file in the environment's `bin`. */
  readonly steps: readonly Step[];
}

/**
 * Null if the program comes from no environment.
 * @param program a bare name, or an absolute path
 */
export async function wayIntoEnvironment(
  program: string,
  search: ProgramSearch,
): Promise<WayIntoEnvironment | null> {
  const { environment, steps } = await wayOfProgram(program, search);
  return environment === null ? null : { folder: environment, steps };
}

/** Follows a program as the system does when it starts it, until it comes into an environment. */
export async function wayOfProgram(
  program: string,
  search: ProgramSearch,
): Promise<{ readonly environment: string | null; readonly steps: readonly Step[] }> {
  const steps: Step[] = [];
  for (let next: string | null = program; next !== null && steps.length < STEPS_MAX;) {
    const file = await fileOf(next, search);
    if (file === null) break;
    steps.push({ program: next, file });

    const realFolder = await realPathOf(dirname(file));
    for (const bin of new Set([dirname(file), realFolder])) {
      if (basename(bin) === 'bin' && (await isEnvironment(dirname(bin), search.reader)))
        return { environment: dirname(bin), steps };
    }
    const target = await whenThere(userFiles.readlink(file), UNREADABLE);
    next = target === null ? await interpreterOf(file) : resolve(realFolder, target);
  }
  return { environment: null, steps };
}

export const isVirtualenv = (folder: string, reader: SmallFileReader): Promise<boolean> =>
  reader.exists(join(folder, 'pyvenv.cfg'));

const isEnvironment = async (folder: string, reader: SmallFileReader): Promise<boolean> =>
  (await isVirtualenv(folder, reader)) || reader.exists(join(folder, 'conda-meta'));

async function fileOf(program: string, search: ProgramSearch): Promise<string | null> {
  if (program.includes('/')) return findExecutable(program, '');

  // The reader remembers what a folder lacks, which spares most folders of the PATH a look.
  const files = pathDirectories(search.path).map((folder) => join(folder, program));
  for (const file of await existingAmong(files, search.reader)) {
    if ((await findExecutable(file, '')) !== null)
      return (await behindPyenvShim(file, search)) ?? file;
  }
  return null;
}

/** The program of the selected version, which with pyenv-virtualenv may be an environment. */
async function behindPyenvShim(
  file: string,
  { pyenv, reader }: ProgramSearch,
): Promise<string | null> {
  if (pyenv === undefined || basename(dirname(file)) !== 'shims') return null;

  const pyenvRoot = dirname(dirname(file));
  const versionFiles = withParents(pyenv.cwd).map((folder) => join(folder, '.python-version'));
  const texts = await Promise.all(
    [...versionFiles, join(pyenvRoot, 'version')].map((one) => reader.text(one)),
  );
  const selected = pyenv.env['PYENV_VERSION'] || (texts.find((text) => text !== null) ?? '');
  for (const version of selected.match(/[^\s:]+/g) ?? []) {
    const chosen = join(pyenvRoot, 'versions', version, 'bin', basename(file));
    if (await reader.exists(chosen)) return chosen;
  }
  return null;
}

const NO_OPTION_OR_ASSIGNMENT = /^[^-=][^=]*$/;

/** The program that a script's `#!` line names, also by way of `env`. */
async function interpreterOf(file: string): Promise<string | null> {
  const start = await whenThere(userFiles.readStart(file, FIRST_LINE_BYTES_MAX), UNREADABLE);
  const [first, ...rest] =
    /^#!\s*(\/.*)/.exec(start?.bytes.toString() ?? '')?.[1]?.split(/\s+/) ?? [];
  if (first === undefined || basename(first) !== 'env') return first ?? null;
  return rest.find((word) => NO_OPTION_OR_ASSIGNMENT.test(word)) ?? null;
}

interface EnvironmentContents {
  /** Equal for environments with the same Python, in major and minor version, and packages. */
  readonly hash: string;
  /** The real paths of its editable installs, whose contents the hash does not cover. */
  readonly linkedFolders: readonly string[];
}

/** Each environment has the pip of the day on which it was made, and no result depends on that. */
const WITHOUT_EFFECT = /^(?:__pycache__|pip|pip-.*\.dist-info)$/;
/** No version describes these files, so their text is compared. */
const LOOSE_FILE = /\.(?:py|pth|egg-link)$/;
const LINKS_FOLDERS = /\.(?:pth|egg-link)$|^__editable__/;

export async function contentsOf(
  folder: string,
  reader: SmallFileReader,
): Promise<EnvironmentContents> {
  const pythons = await pythonsOf(folder, reader);
  const sites = await Promise.all(pythons.map((python) => sitesOf(folder, python, reader)));
  const packages = await Promise.all(sites.flat().map((site) => packagesIn(site, reader)));
  // conda names each record NAME-VERSION-BUILD.json.
  const ofConda = (await reader.names(join(folder, 'conda-meta')))
    .filter((name) => name.endsWith('.json'))
    .map((name) => name.replace(/-[^-]*$/, ''))
    .toSorted();

  // Files of an environment name its own folder, which may be reached through a link.
  const realFolder = await realPathOf(folder);
  const evidence = JSON.stringify([pythons, ofConda, packages])
    .replaceAll(realFolder, '')
    .replaceAll(folder, '');
  const pathsInLinks = packages
    .flat()
    .filter(({ name }) => LINKS_FOLDERS.test(name))
    .flatMap(({ text }) => text?.match(/(?<=^|['"])\/[^'"\n]+/gm) ?? []);
  const linked = await Promise.all(
    pathsInLinks.filter((path) => !isSystemPath(path)).map(realPathOf),
  );
  return {
    hash: hash('sha256', evidence, 'hex').slice(0, ENVIRONMENT_HASH_CHARS),
    linkedFolders: linked.filter((path) => !holdsPath(realFolder, path)),
  };
}

/** The names in an environment's folders of packages, and those of conda's records. */
export async function installedIn(folder: string, reader: SmallFileReader): Promise<string[]> {
  const pythons = await pythonsOf(folder, reader);
  const sites = await Promise.all(pythons.map((python) => sitesOf(folder, python, reader)));
  const folders = [...sites.flat(), join(folder, 'conda-meta')];
  return (await Promise.all(folders.map((one) => reader.names(one)))).flat();
}

async function pythonsOf(folder: string, reader: SmallFileReader): Promise<string[]> {
  const names = await reader.names(join(folder, 'lib'));
  return names.filter((name) => /^(?:python|pypy)\d/.test(name)).toSorted();
}

/** The folders from which an environment imports, with the system's if it was made to see them. */
async function sitesOf(folder: string, python: string, reader: SmallFileReader): Promise<string[]> {
  const own = join(folder, 'lib', python, 'site-packages');
  const settings = (await reader.text(join(folder, 'pyvenv.cfg'))) ?? '';
  const binOfBasePython = /^home *= *(\/.*)$/m.exec(settings)?.[1];
  if (binOfBasePython === undefined || !/^include-system-site-packages *= *true/im.test(settings))
    return [own];

  const ofDebian = ['lib/python3/dist-packages', `local/lib/${python}/dist-packages`];
  const shared = [`lib/${python}/site-packages`, `lib64/${python}/site-packages`, ...ofDebian];
  return [own, ...shared.map((site) => join(dirname(binOfBasePython), site))];
}

/** The names of the installers' records, such as `six-1.16.0.dist-info`, have the versions. */
async function packagesIn(site: string, reader: SmallFileReader) {
  const names = (await reader.names(site)).filter((name) => !WITHOUT_EFFECT.test(name)).toSorted();
  const loose = new Set(names.filter((name) => LOOSE_FILE.test(name)).slice(0, LOOSE_FILES_MAX));
  return Promise.all(
    names.map(async (name) => ({
      name,
      text: loose.has(name) ? await reader.text(join(site, name)) : null,
    })),
  );
}
