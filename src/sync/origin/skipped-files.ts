// A build that lacks a skipped `.env` mostly ends with 0 all the same, and its products are wrong. So
// it stays here if the file is sure to matter, and otherwise its result names the file. And what a
// skipped file holds must not travel as variables instead.
import { join, relative, resolve } from 'node:path';
import {
  bytesOfText,
  holdsPath,
  isUtf8,
  KIB,
  namesOf,
  textOfBytes,
  type Variables,
} from '../../util/index.ts';
import { DOTENV_LINE, variablesSetBy } from '../../commands/rules/environment/dotenv.ts';
import {
  isOpenLocalUrl,
  isSecretVariable,
  mayBeSecret,
} from '../../commands/rules/environment/secret-values.ts';
import { isReadByBundlers } from '../../commands/rules/environment/variable-tables.ts';
import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import {
  classifySecret,
  DecidedSecrets,
  isSearched,
  SEARCHED_BYTES_MAX,
  secretInFile,
} from '../../commands/rules/secrets/secret-files.ts';
import { secretsCommand } from '../../commands/rules/secrets/undecided-secrets.ts';
import { realPathOf, SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { JobProject } from './job-project.ts';
import { fromOwnFolder } from './joined-folders.ts';
import { type SkippingProject, skips } from './secret-decisions.ts';

const FILES_MAX = 64;
const NAMES_SHOWN_MAX = 4;
/** A larger file is no list of variables, and would slow each command. */
const DOTENV_BYTES_MAX = 256 * KIB;
const BEGINS_AS_PATH = /^\.?\//;

export function skippedFromBuild({ purpose, survey }: JobProject): string[] {
  if (purpose !== 'build') return [];
  return [...new Set(survey.withheld).difference(new Set(survey.undecided))].slice(0, FILES_MAX);
}

/**
 * Keeps a build here if a skipped file sets a variable for its bundle. Nothing that is read leaves
 * this function, since even what looks like a name may be a part of a secret.
 * @param env the submitter's variables, which travel and win over the file, as when direnv has
 *   exported those of an `.envrc`
 */
export async function whyBundleStays(
  scanned: JobProject,
  env: Variables,
): Promise<ReasonToStay | null> {
  const { project } = scanned;
  const reader = new SmallFileReader();
  const isMissed = (name: string): boolean => isReadByBundlers(name) && env[name] === undefined;
  const setsMissed = async (path: string): Promise<boolean> => {
    const text = (await reader.text(join(project.root, path))) ?? '';
    return [...text.matchAll(DOTENV_LINE)].some(([, name = '']) => isMissed(name));
  };

  const skipped = skippedFromBuild(scanned);
  const doSet = await Promise.all(skipped.map(setsMissed));
  const files = skipped.filter((_, at) => doSet[at]);
  if (files.length === 0) return null;

  const { names, verb, sending } = wordsFor(project, files);
  const text = `${names} ${verb} skipped, and a bundle that is built elsewhere would miss the variables set there (${sending})`;
  return { kind: 'skipped file', text };
}

/**
 * The variables that are secrets because a skipped file sets them. The file may compute a value, or
 * have a newer one than the shell, so values are not compared.
 * @param projects those around `cwd`. They need not be sent, so no scan tells which files are skipped
 * @param cwd without links
 */
export async function variablesOfSkippedFiles(
  projects: readonly SkippingProject[],
  cwd: string,
  env: Variables,
): Promise<string[]> {
  const reader = new SmallFileReader();
  const secrets = new Set<string>();
  for (const project of projects) {
    const files = await skippedFilesOf(project, cwd, reader);
    const texts = await Promise.all(files.map((path) => reader.text(path, DOTENV_BYTES_MAX)));
    const set = new Set(texts.flatMap((text) => variablesSetBy(text ?? '')));

    for (const [name, value] of Object.entries(env).filter(([one]) => set.has(one))) {
      // Even a short secret, or one for a bundle, counts. Else a standing `send` would send it.
      if (isSecretVariable(name, value)) secrets.add(name);
      if (!mayBeSecret(name, value) || isOpenLocalUrl(value)) continue;
      if (!(await isPathIn(project.root, value, reader))) secrets.add(name);
    }
  }
  return [...secrets];
}

/**
 * The same for the secrets that one command goes without.
 * @param excluded these may be any files
 * @param undecided these are known to be secrets
 */
export async function variablesOfExcludedFiles(
  root: string,
  excluded: readonly string[],
  undecided: readonly string[],
  env: Variables,
): Promise<string[]> {
  const secrets = [...undecided, ...(await secretsAmong(root, excluded, new SmallFileReader()))];
  if (secrets.length === 0) return [];
  const decisions = Object.fromEntries(secrets.map((path) => [path, 'skip'] as const));
  return variablesOfSkippedFiles([{ root, otherWorkTrees: [], decisions }], root, env);
}

/** The files on the way from the root to `cwd` that are named like secrets, relative to the root. */
export async function secretNamesAround(root: string, cwd: string): Promise<string[]> {
  const folders = foldersOnWay(root, await realPathOf(cwd));
  return (await pathsIn(folders, root, new SmallFileReader())).filter(hasSecretName);
}

const hasSecretName = (path: string): boolean => classifySecret(path, true) === 'secret';

const foldersOnWay = (root: string, cwd: string): string[] =>
  withParents(cwd).filter((folder) => holdsPath(root, folder));

/** What lies directly in the folders, relative to the root. */
async function pathsIn(
  folders: readonly string[],
  root: string,
  reader: SmallFileReader,
): Promise<string[]> {
  const listed = await Promise.all(
    folders.map(async (folder) =>
      (await reader.names(folder)).map((name) => relative(root, join(folder, name))),
    ),
  );
  return listed.flat();
}

/**
 * Whether a value is a path in the project, or a list of paths with such a one. Any text could be a
 * relative path, or follow a path, so it counts only if the project has a file of that name.
 */
async function isPathIn(root: string, value: string, reader: SmallFileReader): Promise<boolean> {
  let hasPathInProject = false;
  for (const entry of value.split(':').filter((one) => one !== '')) {
    const written = resolve(root, entry);
    // The shell may have come to the project by a link.
    const path = holdsPath(root, written) ? written : await realPathOf(written);
    if (!holdsPath(root, path)) continue;

    const isOnlyPath = BEGINS_AS_PATH.test(entry) && !/\s/.test(relative(root, path));
    if (!isOnlyPath && !(await reader.exists(path))) return false;
    hasPathInProject = true;
  }
  return hasPathInProject;
}

/**
 * Of a skipped folder, only the top and the way to `cwd` are searched. A shell may have got its
 * variables in another work tree, so the same paths count there.
 */
async function skippedFilesOf(
  { root, otherWorkTrees, decisions }: SkippingProject,
  cwd: string,
  reader: SmallFileReader,
): Promise<string[]> {
  const named = Object.keys(decisions).map((key) => (isUtf8(key) ? textOfBytes(key) : key));
  const folders = [
    ...named.filter((path) => path.endsWith('/')).map((path) => join(root, path)),
    ...foldersOnWay(root, cwd),
  ];
  const listed = await pathsIn(folders, root, reader);

  const decided = new DecidedSecrets(decisions);
  const isSkipped = (path: string): boolean => skips(decided, bytesOfText(path));
  const inFolders = [...new Set(listed).difference(new Set(named))];
  const secrets = await secretsAmong(root, inFolders.filter(isSkipped), reader);
  return [...named.filter(isSkipped), ...secrets].flatMap((path) =>
    [root, ...otherWorkTrees].map((top) => join(top, path)),
  );
}

/** A folder may have any number of files, so only the first ones are judged by what they hold. */
async function secretsAmong(
  root: string,
  paths: readonly string[],
  reader: SmallFileReader,
): Promise<string[]> {
  const others = paths.filter((path) => !hasSecretName(path) && isSearched(path, null));
  const searched = others.toSorted().slice(0, FILES_MAX);
  const texts = await Promise.all(
    searched.map((path) => reader.text(join(root, path), SEARCHED_BYTES_MAX)),
  );
  const holding = searched.filter((path, at) => secretInFile(path, texts[at] ?? '') !== null);
  return [...paths.filter(hasSecretName), ...holding];
}

export function builtWithoutNotice(project: Project, skipped: readonly string[]): string {
  const { names, verb, sending } = wordsFor(project, skipped);
  return `it was built without ${names}, which ${verb} skipped: if the build reads that, run it here (${sending})`;
}

function wordsFor(project: Project, files: readonly string[]) {
  const shown = files.slice(0, NAMES_SHOWN_MAX).map((path) => fromOwnFolder(project, path));
  const [verb, pronoun] = files.length === 1 ? ['is', 'it'] : ['are', 'them'];
  const sending = `\`${secretsCommand('send', shown)}\` copies ${pronoun} to the other machines`;
  return { names: namesOf(shown, files.length), verb, sending };
}
