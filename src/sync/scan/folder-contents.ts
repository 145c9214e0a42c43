// How the contents of a folder change the rules in it: by its ignore files, by a repository that
// begins there, or by a file with which a tool marks its own folders.
import { normalisedText } from '../../platform/files/saved-text.ts';
import { textOfBytes } from '../../util/index.ts';
import {
  excludesBeside,
  isDependencyFolder,
  MADE_FOLDER_MARKS,
  PLAIN_EXCLUDES,
  PLAIN_IGNORED,
  RECIPES,
} from '../rules/dependency-recipes.ts';
import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import { childPath, shownPath } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { Patterns } from '../patterns/ignore-matcher.ts';
import {
  AS_FILE,
  AS_FOLDER,
  gitIgnoredRootOf,
  isTracked,
  type Repository,
  type Scope,
  tracksBelow,
} from './scope.ts';

export const IGNORE_FILE = '.meshworkignore';
const LOCKS_WITH_EXCLUDES = [...new Set(RECIPES.flatMap(({ locks }) => locks))].filter(
  (lock) => excludesBeside(lock) !== undefined,
);
const LINES_WITHOUT_NEGATION = /^[^!\n].*\n?/gm;

export interface FolderContents {
  readonly names: readonly string[];
  /** The text of the folder's own `.gitignore`; empty if it has none that counts. */
  readonly gitignore: string;
  readonly meshworkignore: string;
  /** The repository that begins at this folder. */
  readonly repository: Repository | null;
  /** Why this ignored folder is left out as a whole; null if it can be listed. */
  readonly whyUnlistable: ExclusionReason | null;
}

export const NO_CONTENTS: FolderContents = {
  names: [],
  gitignore: '',
  meshworkignore: '',
  repository: null,
  whyUnlistable: null,
};

/** What a folder turns out to be once its names are read. */
export type KindByContents = 'ordinary' | 'all ignored' | 'cache' | 'dependency';

/**
 * Adds a folder's ignore files to the scope around it.
 * @param isRootWithoutGit the defaults of a project without git begin at this folder
 * @param previous the folder's scope in the last scan, whose patterns are reused if they are equal
 */
export function withIgnoreFiles(
  scope: Scope,
  folder: string,
  contents: FolderContents,
  isRootWithoutGit: boolean,
  previous: Scope | null,
): Scope {
  const beginsRepository = contents.repository !== null;
  const repository = contents.repository ?? scope.repository;
  const hasIgnoreFiles = contents.gitignore !== '' || contents.meshworkignore !== '';
  const lockfiles =
    repository === null ? LOCKS_WITH_EXCLUDES.filter((name) => contents.names.includes(name)) : [];
  if (!beginsRepository && !hasIgnoreFiles && lockfiles.length === 0 && !scope.isOutsideProject)
    return scope;

  const meshworkignore = normalisedText(contents.meshworkignore);
  // Without git, the `!` lines of a `.meshworkignore` also take back what is ignored by default.
  const negations = meshworkignore.replaceAll(LINES_WITHOUT_NEGATION, '');
  const gitignoreTexts =
    repository === null
      ? [isRootWithoutGit ? PLAIN_IGNORED : '', negations]
      : [contents.repository?.excludes ?? '', contents.gitignore];
  const meshworkignoreTexts = [
    isRootWithoutGit ? PLAIN_EXCLUDES : '',
    ...lockfiles.map((name) => excludesBeside(name) ?? ''),
    meshworkignore,
  ];

  const outerGitignore = beginsRepository ? null : scope.gitignore;
  return {
    ...scope,
    isOutsideProject: false,
    repository,
    outer: beginsRepository ? scope : scope.outer,
    gitignore: Patterns.below(
      outerGitignore,
      folder,
      gitignoreTexts,
      previous?.gitignore,
      repository?.foldsCase,
    ),
    meshworkignore: Patterns.below(
      scope.meshworkignore,
      folder,
      meshworkignoreTexts,
      previous?.meshworkignore,
    ),
    ignoreFileProblem: encodingProblem(folder, meshworkignore) ?? scope.ignoreFileProblem,
  };
}

function encodingProblem(folder: string, meshworkignore: string): string | null {
  const isGarbled = (line: string): boolean =>
    !line.startsWith('#') && /[\0\uFFFD]/.test(textOfBytes(line));
  const index = meshworkignore.split('\n').findIndex(isGarbled);
  if (index === -1) return null;
  return `${shownPath(childPath(folder, IGNORE_FILE))}, line ${index + 1}, is not saved as UTF-8`;
}

/**
 * In a repository only git's rules count. Elsewhere, a tool's marker file does.
 * @param inner the scope with the folder's own ignore files
 */
export function kindByContents(
  root: string,
  inner: Scope,
  folder: string,
  contents: FolderContents,
): KindByContents {
  if (inner.repository !== null)
    return ignoresAllIn(root, inner, folder, contents) ? 'all ignored' : 'ordinary';

  const mark = MADE_FOLDER_MARKS.find((name) => contents.names.includes(name));
  if (mark === undefined) return 'ordinary';
  return mark === 'CACHEDIR.TAG' && !isDependencyFolder(folder) ? 'cache' : 'dependency';
}

/** Whether git ignores every name in a folder, as it does if its `.gitignore` says `*`. */
function ignoresAllIn(
  root: string,
  inner: Scope,
  folder: string,
  { names, gitignore, repository }: FolderContents,
): boolean {
  if (repository !== null || names.length === 0) return false;
  if (gitignore === '' && !isDependencyFolder(folder)) return false;

  const isIgnored = (name: string): boolean => {
    const path = childPath(folder, name);
    if (isTracked(inner, path, AS_FILE)) return false;
    const isIgnoredAsFolder = gitIgnoredRootOf(inner, path, AS_FOLDER) !== null;
    if (!isIgnoredAsFolder) return false;

    // The disk is asked only if a pattern such as `build/` makes the kind of the path matter.
    const isIgnoredAsFile = gitIgnoredRootOf(inner, path, AS_FILE) !== null;
    return isIgnoredAsFile || lstatOrNull(`${root}/${path}`)?.isDirectory() === true;
  };
  return names.every(isIgnored) && !tracksBelow(inner, folder);
}
