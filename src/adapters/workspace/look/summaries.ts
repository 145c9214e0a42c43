import { textOfBytes } from '../../../base/byte-text.ts';
import { escapeControls } from '../../../base/escape.ts';
import { isDependencyFile } from '../../../core/workspace/dependency-recipes.ts';
import { tooManyBytes, tooManyFiles } from '../../../core/workspace/largest-folders.ts';
import { needsOwnPath } from '../../../core/workspace/own-path.ts';
import type { ProjectFacts, ScanRefusal } from '../../../ports/workspace.ts';
import type { Entries } from '../../../wire/entry.ts';
import type { TreePath } from '../../../wire/manifest.ts';
import { below, folderOf, shownPath } from '../../../wire/tree-path.ts';
import { charsOf, RULED_PATHS_CHARS_MAX, RULED_REPOSITORIES_MAX, type TreeRules } from '../../../wire/tree-rules.ts';
import { RULES_CHARS_MAX } from '../../../wire/workspace.ts';
import { type Judge, needsIndex } from './judge.ts';
import type { Repository, Scope } from './scope.ts';
import type { Remark, Walked } from './walker.ts';

const NOTICES_MAX = 16;
const OUTWARD_MAX = 16;
const WITHHELD_INSIDE_MAX = 1024;

type Scopes = Walked['scopes'];

const repositoriesIn = (scopes: Scopes): Repository[] =>
  [...scopes]
    .flatMap(([folder, { repository }]) => (repository?.folder === folder ? [repository] : []))
    .toSorted((one, other) => (one.folder < other.folder ? -1 : 1));

/** `Look.repositories`. */
export function carriedIn(judge: Judge, scopes: Scopes): string[] {
  const isCarried = ({ folder, isCarried: hasForm }: Repository): boolean => {
    const scope = scopes.get(folder);
    return hasForm && scope?.out === null && !judge.leavesOutGit(scope, below(folder, '.git'));
  };
  return judge.rules.git
    ? repositoriesIn(scopes)
        .filter(isCarried)
        .map(({ folder }) => folder)
    : [];
}

export function refusalOfSize(entries: Entries, filesMax: number, bytesMax: number): ScanRefusal | null {
  let [files, bytes] = [0, 0];
  for (const entry of entries.values()) {
    if (entry.top !== undefined || entry.kind === 'folder') continue;
    files += 1;
    if (entry.kind === 'file') bytes += entry.size;
  }
  if (files <= filesMax && bytes <= bytesMax) return null;
  const sources = [...entries]
    .filter(([, entry]) => entry.top === undefined && entry.kind !== 'folder')
    .map(([path, entry]) => ({ path, bytes: entry.kind === 'file' ? entry.size : 0 }));
  const message =
    tooManyFiles(
      sources.map(({ path }) => path),
      filesMax,
    ) ?? tooManyBytes(sources, bytesMax);
  return message === null ? null : { code: 'too_large', message };
}

export type EntryFacts = Pick<ProjectFacts, 'files' | 'bytes' | 'lockfiles' | 'buildTree'>;

/** `files` and `bytes` count the sources. */
export function factsOfEntries(entries: Entries, root: string): EntryFacts {
  let [files, bytes] = [0, 0];
  let buildTree: string | null = null;
  const lockfiles: string[] = [];
  for (const [path, entry] of entries) {
    if (entry.kind === 'folder') continue;
    const target = entry.kind === 'link' ? entry.target : '';
    if (needsOwnPath({ kind: 'link', path: path as TreePath, target }, root) && path <= (buildTree ?? path))
      buildTree = path;
    if (entry.top !== undefined) continue;
    if (isDependencyFile(path)) lockfiles.push(textOfBytes(path));
    if (entry.kind !== 'file') continue;
    files += 1;
    bytes += entry.size;
  }
  return {
    files,
    bytes,
    lockfiles: lockfiles.toSorted(),
    buildTree: buildTree === null ? null : textOfBytes(buildTree),
  };
}

/** What follows from the repositories and the rules alone, whichever files exist. */
export interface RuleFacts {
  readonly repositories: readonly Repository[];
  readonly tracked: readonly string[];
  readonly standing: readonly string[];
  readonly unclear: string | null;
}

export function factsOfRules(judge: Judge, scopes: Scopes, scopeIn: (folder: string) => Scope): RuleFacts {
  const repositories = repositoriesIn(scopes);
  const tracked: string[] = [];
  let leftOut = 0;
  for (const named of repositories.flatMap((repository) => repository.tracked.paths)) {
    const isSubmodule = named.endsWith('/');
    const path = isSubmodule ? named.slice(0, -1) : named;
    const scope = scopeIn(folderOf(path));
    if (!isSubmodule && judge.leavesOutTracked(scope, path)) leftOut += 1;
    else if (needsIndex(scope, path, isSubmodule)) tracked.push(named);
  }
  const standing = judge.rules.git ? repositories.flatMap((repository) => repository.standing) : [];
  const files = leftOut === 1 ? '1 tracked file' : `${leftOut} tracked files`;
  if (leftOut > 0) standing.push(`git there misses ${files} that .meshworkignore or --exclude leaves out`);
  const unclear = [...scopes.values()].find((scope) => scope.unclear !== null)?.unclear ?? null;
  return { repositories, tracked, standing: [...new Set(standing)].slice(0, NOTICES_MAX), unclear };
}

/** The first items whose texts fit into so many characters. */
function fitting<T>(items: readonly T[], charsMax: number, textOf: (item: T) => string): T[] {
  let chars = 0;
  return items.filter((item) => (chars += charsOf([textOf(item)])) <= charsMax);
}

export interface Told {
  readonly facts: Omit<ProjectFacts, keyof EntryFacts>;
  readonly treeRules: TreeRules;
  readonly secrets: ReadonlySet<string>;
}

/** What the user and the other side are told. */
export function toldOf(judge: Judge, ruled: RuleFacts, remarks: Walked['remarks']): Told {
  const sorted = [...remarks].toSorted(([one], [other]) => (one < other ? -1 : 1));
  const pathsOf = (...kinds: readonly Remark[]): string[] =>
    sorted.filter(([, remark]) => kinds.includes(remark)).map(([path]) => path);
  const shown = (...kinds: readonly Remark[]): string[] =>
    pathsOf(...kinds).map((path) => escapeControls(textOfBytes(path)));
  const noticed = sorted.flatMap(([path, remark]) => (typeof remark === 'string' ? [] : [{ path, ...remark }]));
  const secrets = new Set(pathsOf('sent'));
  const sent = [...new Set([...judge.rules.sent, ...secrets])];
  const repositories = ruled.repositories.map(({ folder, excludes, foldsCase }) => ({ folder, excludes, foldsCase }));
  const treeRules: TreeRules = {
    ...judge.rules,
    repositories: fitting(repositories, RULES_CHARS_MAX, ({ excludes }) => excludes).slice(0, RULED_REPOSITORIES_MAX),
    tracked: fitting(ruled.tracked, RULED_PATHS_CHARS_MAX, String),
    sent: fitting(sent, RULED_PATHS_CHARS_MAX, String),
  };
  const countOf = (...lists: readonly (readonly unknown[])[]): number =>
    lists.reduce((sum, list) => sum + list.length, 0);
  const isCut =
    countOf(treeRules.repositories, treeRules.tracked, treeRules.sent) < countOf(repositories, ruled.tracked, sent);
  const notices = [
    ...ruled.repositories.flatMap((repository) => repository.notices),
    ...(isCut ? ['there are too many ignore rules: some ignored files may come back'] : []),
    ...noticed.map(({ notice }) => notice),
  ];
  const facts = {
    withheld: shown('withheld', 'undecided'),
    undecided: shown('undecided'),
    withheldInside: pathsOf('withheld_inside').slice(0, WITHHELD_INSIDE_MAX),
    tracked: shown('decided'),
    outward: noticed
      .filter(({ isOutward }) => isOutward)
      .slice(0, OUTWARD_MAX)
      .map(({ path }) => shownPath(path)),
    dependencies: pathsOf('dependency').map((path) => ({ folder: textOfBytes(path) })),
    notices: notices.slice(0, NOTICES_MAX),
    standing: ruled.standing,
  };
  return { facts, treeRules, secrets };
}
