// A build that lacks a skipped `.env` mostly ends with 0 all the same, and its products are wrong. So
// it stays here if the file is sure to matter, and otherwise its result names the file. And what a
// skipped file holds must not travel as variables instead.
import { join, relative } from 'node:path';
import {
  bytesOfText,
  holdsPath,
  isUtf8,
  KIB,
  namesOf,
  textOfBytes,
  type Variables,
} from '../../util/index.ts';
import { DOTENV_LINE, variablesGivenBy } from '../../commands/rules/environment/dotenv.ts';
import { isReadByBundlers } from '../../commands/rules/environment/variable-tables.ts';
import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import { classifySecret, DecidedSecrets } from '../../commands/rules/secret-files.ts';
import { realPathOf, SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { JobProject } from './job-project.ts';
import { fromOwnFolder } from './joined-folders.ts';
import {
  type SecretDecisions,
  secretsCommand,
  type SkippingProject,
  skips,
} from './secret-decisions.ts';

const FILES_MAX = 64;
const NAMES_SHOWN_MAX = 4;
/** A shorter value is a switch, a port or a plain word. */
const SECRET_CHARS_MIN = 8;
/** A larger file is no list of variables, and would slow each command. */
const DOTENV_BYTES_MAX = 256 * KIB;

/** The skipped files, if the job is a build. */
export function skippedFromBuild({ purpose, survey }: JobProject): string[] {
  if (purpose !== 'build') return [];
  return survey.withheld.filter((path) => !survey.undecided.includes(path)).slice(0, FILES_MAX);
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
 * The variables to which a skipped file gives their very value, as after direnv's `dotenv`. Those
 * for bundles are public, and one such as `RAILS_ENV` only chooses a mode.
 * @param cwd need not be in a project that is sent, so no scan tells which files are skipped
 * @throws MeshError `bad_config`
 */
export async function variablesOfSkippedFiles(
  secrets: Pick<SecretDecisions, 'skippingAround'>,
  cwd: string,
  env: Variables,
): Promise<string[]> {
  const reader = new SmallFileReader();
  const folder = await realPathOf(cwd);
  const files = await Promise.all(
    secrets.skippingAround(folder).map((project) => skippedFilesOf(project, folder, reader)),
  );
  const texts = await Promise.all(files.flat().map((path) => reader.text(path, DOTENV_BYTES_MAX)));
  const mayBeSecret = (name: string): boolean =>
    (env[name] ?? '').length >= SECRET_CHARS_MIN &&
    !name.endsWith('_ENV') &&
    !isReadByBundlers(name);
  return [...new Set(texts.flatMap((text) => variablesGivenBy(text ?? '', env)))].filter(
    mayBeSecret,
  );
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
    ...withParents(cwd).filter((folder) => holdsPath(root, folder)),
  ];
  const listed = await Promise.all(
    folders.map(async (folder) =>
      (await reader.names(folder)).map((name) => relative(root, join(folder, name))),
    ),
  );

  const decided = new DecidedSecrets(decisions);
  return [...named, ...listed.flat().filter((path) => classifySecret(path, true) === 'secret')]
    .filter((path) => skips(decided, bytesOfText(path)))
    .flatMap((path) => [root, ...otherWorkTrees].map((top) => join(top, path)));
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
