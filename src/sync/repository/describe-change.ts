import { shownPath } from '../../protocol/sync/tree-path.ts';
import { countOf, escapeControls, textOfBytes } from '../../util/index.ts';
import {
  CONFIG,
  firstWord,
  isIndex,
  isRef,
  linesOf,
  namesOfKeys,
  objectsOf,
  shortId,
  shortName,
  SYMBOLIC,
} from '../rules/git-state.ts';
import { ignoreGitOrDiskFailure } from './failure.ts';
import type { GitEndpoint } from './git-endpoint.ts';
import { type GitChange, shownGit } from './git-shelf.ts';
import type { Repository } from './repository.ts';

const LINES_MAX = 20;

/**
 * Describes refs with the subjects of their commits, stashes and settings in a few lines, and names
 * the rest.
 */
export async function describeGitChange(here: GitEndpoint, change: GitChange): Promise<string> {
  const lines = await refLines(here, change);
  const otherKeys: string[] = [];
  for (const [key, before, after] of change.keys) {
    if (key === 'stash')
      lines.push(...stashLines('new', after, before), ...stashLines('dropped', before, after));
    else if (key.startsWith(CONFIG)) lines.push(settingLine(key, before, after));
    else if (!isRefOrHead(key)) otherKeys.push(key);
  }
  if (lines.length > LINES_MAX)
    lines.splice(LINES_MAX, Infinity, `${lines.length - LINES_MAX} more`);

  return [...lines, ...summaryLines(otherKeys)]
    .map((line) => `${shownGit(change.repository)}: ${line}\n`)
    .join('');
}

const isRefOrHead = (key: string): boolean => isRef(key) || key === 'HEAD';

const printable = (bytes: string): string => escapeControls(textOfBytes(bytes));

async function refLines(here: GitEndpoint, change: GitChange): Promise<string[]> {
  const refs = change.keys.filter(([key]) => isRefOrHead(key));
  const ids = refs
    .slice(0, LINES_MAX)
    .flatMap(([key, before, after]) => [...objectsOf(key, before), ...objectsOf(key, after)]);
  const objects = await readIfPossible(here.repositories.find(change.repository), ids);

  return refs.map(([key, before, after]) => {
    const isBranchOrTag = /^refs\/(?:heads|tags)\//.test(key);
    const name = isBranchOrTag ? namesOfKeys([key]).join('') : printable(key);
    return `${name}: ${describeTarget(before, objects)} -> ${describeTarget(after, objects)}`;
  });
}

/** If the repository is gone or git fails, the lines only lack the subjects of their commits. */
async function readIfPossible(
  repository: Repository | null,
  ids: string[],
): Promise<ReadonlyMap<string, string>> {
  const contents = await repository?.contentsOf(ids).catch(ignoreGitOrDiskFailure);
  return contents ?? new Map();
}

function describeTarget(value: string | null, objects: ReadonlyMap<string, string>): string {
  if (value === null) return 'none';
  if (value.startsWith(SYMBOLIC)) return shortName(value);
  const subject = /\n\n([^\n]*)/.exec(objects.get(value) ?? '')?.[1];
  return subject === undefined ? shortId(value) : `${shortId(value)} (${shownPath(subject)})`;
}

function settingLine(key: string, before: string | null, after: string | null): string {
  const name = printable(key.slice(CONFIG.length));
  return `setting ${name}: ${printable(before ?? 'none')} -> ${printable(after ?? 'none')}`;
}

function summaryLines(keys: readonly string[]): string[] {
  const entries = countOf(keys.filter(isIndex).length, 'entry', 'entries');
  return namesOfKeys(keys).map((name) =>
    name === 'index' ? `index: ${entries}` : `${name}: changed`,
  );
}

function stashLines(
  word: 'new' | 'dropped',
  list: string | null,
  otherList: string | null,
): string[] {
  const otherIds = new Set(linesOf(otherList).map(firstWord));
  const messageOf = (line: string): string => line.slice(line.indexOf('\t') + 1);
  return linesOf(list)
    .filter((line) => !otherIds.has(firstWord(line)))
    .map((line) => `${word} stash: ${shownPath(messageOf(line))}`);
}
