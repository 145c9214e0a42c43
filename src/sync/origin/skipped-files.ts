// A build that lacks a skipped `.env` mostly ends with 0 all the same, and its products are wrong. So
// it stays here if the file is sure to matter, and otherwise its result names the file.
import { join } from 'node:path';
import { namesOf, type Variables } from '../../util/index.ts';
import { isReadByBundlers } from '../../commands/rules/environment/variable-tables.ts';
import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { JobProject } from './job-project.ts';
import { fromOwnFolder } from './joined-folders.ts';
import { secretsCommand } from './secret-decisions.ts';

const FILES_MAX = 64;
const NAMES_SHOWN_MAX = 4;
/** The name in a line of a `.env` file. dotenv also takes a colon. */
const ASSIGNED_NAME = /^\uFEFF?[ \t]*(?:export[ \t]+)?(\w+)[ \t]*[=:]/gm;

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
    return [...text.matchAll(ASSIGNED_NAME)].some(([, name = '']) => isMissed(name));
  };

  const skipped = skippedFromBuild(scanned);
  const doSet = await Promise.all(skipped.map(setsMissed));
  const files = skipped.filter((_, at) => doSet[at]);
  if (files.length === 0) return null;

  const { names, verb, sending } = wordsFor(project, files);
  const text = `${names} ${verb} skipped, and a bundle that is built elsewhere would miss the variables set there (${sending})`;
  return { kind: 'skipped file', text };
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
