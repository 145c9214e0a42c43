import { join, relative, resolve, sep } from 'node:path';
import { holdsPath, textOfBytes } from '../../util/index.ts';
import type { NamedFile } from '../../commands/rules/line-needs.ts';
import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { Survey } from '../thread/origin-interface.ts';
import { fromOwnFolder, rootsOf } from './joined-folders.ts';

interface UnsyncedQuery {
  readonly project: Project;
  readonly survey: Pick<Survey, 'home' | 'workTrees'>;
  readonly folder: string;
  readonly files: readonly NamedFile[];
}

/** Why automatic routing keeps the command here; null if rounds carry all that it names. */
export function whyUnsynced({
  project,
  survey,
  folder,
  files,
}: UnsyncedQuery): ReasonToStay | null {
  const cwd = join(project.root, textOfBytes(folder));
  const withHome = (path: string): string => path.replace(/^~(?=\/|$)/, () => survey.home);
  const placeOf = ({ path }: NamedFile): string => resolve(cwd, withHome(path));

  const workTree = survey.workTrees.find((candidate) =>
    files.some((file) => mayLeadInto(candidate, relative(project.root, placeOf(file)))),
  );
  if (workTree !== undefined) {
    const text = `the command names ${fromOwnFolder(project, workTree)}, and other work trees of the repository are not sent`;
    return { kind: 'unsent path', text: `${text} (start it in that work tree instead)` };
  }

  const hasUnsyncedMode = (place: string): boolean =>
    rootsOf(project).some((root) => place === root || holdsPath(join(root, '.git'), place));
  const changed = files.find((file) => file.access === 'mode' && hasUnsyncedMode(placeOf(file)));
  if (changed === undefined) return null;
  const rule = "the modes of the project's own folder and of .git are not copied";
  return {
    kind: 'unsent mode',
    text: `the command changes the mode of \`${changed.word ?? changed.path}\`, and ${rule}`,
  };
}

export function unsyncedNotices(query: UnsyncedQuery): string[] {
  const why = whyUnsynced(query);
  return why === null ? [] : [why.text];
}

/**
 * Whether a path, in which `*` stands for what a shell fills in, may be this folder or lie in it.
 */
function mayLeadInto(folder: string, path: string): boolean {
  const patterns = path.split(sep);
  return folder.split(sep).every((name, at) => mayBeNamed(name, patterns[at] ?? ''));
}

/**
 * Only the two ends of a pattern are compared. As in a shell, a `*` at the start finds no hidden
 * name.
 */
function mayBeNamed(name: string, pattern: string): boolean {
  const [start = '', ...rest] = pattern.split('*');
  const end = rest.at(-1);
  if (end === undefined) return name === pattern;
  if (start === '' && name.startsWith('.')) return false;
  return name.startsWith(start) && name.endsWith(end);
}
