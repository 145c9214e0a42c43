// Merges what was done in git here and there. If both committed to one branch, the node's commits
// are replayed on top of those here, as by a rebase. Only plumbing is used, so no merge driver,
// hook or signing program runs.
import { informing, type Notice } from '../../commands/rules/doubts.ts';
import {
  branchOf,
  clashesWith,
  type GitDelta,
  type GitState,
  type GitStates,
  INDEX,
  linesOf,
  objectsOf,
  plainEntry,
  shortId,
  shortName,
  stagesOf,
  TAGS,
} from '../rules/git-state.ts';
import { reconcileGit } from '../rules/reconcile-git.ts';
import { isText, mergeEnds, TEXT_BYTES_MAX } from '../rules/round/merge-kinds.ts';
import type { Repository } from './repository.ts';

/** The limit exists because replaying one commit takes about seven git processes. */
const REPLAYED_COMMITS_MAX = 100;
/** `rev-list` then prints, oldest first, a mark of each commit's side, its id and its parents. */
const LIST_BOTH_SIDES = ['--reverse', '--topo-order', '--left-right', '--parents'];
const ON_RIGHT_SIDE = '>';
const LS_TREE_ENTRY = /(\d+) \w+ (\w+)\t([^\0]+)\0/g;
const DIFF_TREE_ENTRY = /:(\d+) (\d+) (\w+) (\w+) \w+\0([^\0]+)\0/g;

/**
 * Decides what changes here, and which notices to show. The repository must have the objects of all
 * states.
 */
export async function reconcile(
  repository: Repository,
  states: GitStates,
  nodeName: string,
  isOnOtherBranch: boolean,
): Promise<{ delta: GitDelta; notices: Notice[] }> {
  const notices: Notice[] = [];
  const replays: Replays = { repository, notices, newIds: new Map() };
  const takenBranches = new Set(await repository.branchesOfOthers());
  if (isOnOtherBranch) takenBranches.add(branchOf(states.here) ?? '');

  const delta = await reconcileGit({
    ...states,
    nodeName,
    isOnOtherBranch,
    taken: takenBranches,
    replay: (agreed, here, there) => replay(replays, agreed, here, there),
    merge: (agreed, here, there) => mergeEntries(repository, [agreed, here, there]),
    notify: (kind, text) => notices.push({ kind, text }),
  });
  return { delta: await withTagsMoved(replays, delta), notices };
}

/** Lists the files of a commit, as the keys and values of an index. */
export async function entriesOf(repository: Repository, commit: string | null): Promise<GitState> {
  const listed = commit === null ? '' : await repository.run(['ls-tree', '-r', '-z', commit]);
  const found = listed.matchAll(LS_TREE_ENTRY);
  return new Map(
    Array.from(found, ([, mode = '', id = '', path = '']) => [INDEX + path, plainEntry(mode, id)]),
  );
}

/**
 * Merges a path's three index entries: the agreed one, the one here and the one there. Returns null
 * for a conflict.
 */
async function mergeEntries(
  repository: Repository,
  values: readonly (string | null)[],
): Promise<string | null> {
  const stages = values.flatMap(stagesOf);
  const [old, ours, theirs] = stages;
  if (old === undefined || ours === undefined || theirs === undefined) return null;
  const arePlainFiles = stages.every(
    ({ mode, stage, flags }) => mode.startsWith('100') && stage === '0' && flags === '',
  );
  if (!arePlainFiles) return null;

  const mode = ours.mode === old.mode ? theirs.mode : ours.mode;
  if (ours.id === old.id || ours.id === theirs.id) return plainEntry(mode, theirs.id);
  if (theirs.id === old.id) return plainEntry(mode, ours.id);

  const ids = [ours.id, old.id, theirs.id];
  const sizes = await repository.run(['cat-file', '--batch-check=%(objectsize)'], { input: ids });
  if (!linesOf(sizes).every((size) => Number(size) <= TEXT_BYTES_MAX)) return null;

  const contents = await repository.contentsOf(ids);
  const texts = ids.map((id) => Buffer.from(contents.get(id) ?? '', 'latin1'));
  const merged = await mergeTexts(repository, texts);
  return merged === null ? null : plainEntry(mode, await repository.writeObject('blob', merged));
}

/**
 * Merges texts the same way as a round merges files, so that the merged file still equals what is
 * staged.
 * @param texts the one here, the agreed one, and the one there, as `git merge-file` takes them
 */
async function mergeTexts(
  repository: Repository,
  texts: readonly Buffer[],
): Promise<Uint8Array | null> {
  const [ours, old, theirs] = texts;
  if (ours === undefined || old === undefined || theirs === undefined || !texts.every(isText))
    return null;

  const haveBothAppended = texts.every((text) => text.subarray(0, old.length).equals(old));
  const ends = haveBothAppended ? mergeEnds(old.length, ours, theirs) : null;
  if (ends !== null) return ends;

  return repository.files.withTemporary(repository.gitDirs.own, async (folder) => {
    const fileOf = (at: number): string => `${folder}/${at}`;
    for (const [at, text] of texts.entries()) repository.files.create(fileOf(at), text);
    const files = texts.map((_, at) => fileOf(at));
    const merged = await repository.tryRun(['merge-file', '-p', '-q', ...files]);
    return merged.ok ? merged.value.stdout : null;
  });
}

interface Replays {
  readonly repository: Repository;
  readonly notices: Notice[];
  /** The new id of each commit, by its old one. */
  readonly newIds: Map<string, string>;
}

/**
 * Returns the new tip of a branch that both sides have moved, or null if the node's commits don't
 * fit.
 */
async function replay(
  replays: Replays,
  agreed: string | null,
  ours: string,
  theirs: string,
): Promise<string | null> {
  const { repository } = replays;
  const list = async (...args: string[]) =>
    linesOf(await repository.run(['rev-list', ...args, '--']));
  // Commits that were dropped or rewritten here are still below the node's, and must not come back
  // with them.
  const dropped = new Set(
    agreed === null ? [] : await list('--ignore-missing', agreed, `^${ours}`),
  );
  const onOneSideOnly = await list(...LIST_BOTH_SIDES, `${ours}...${theirs}`);
  const commits = onOneSideOnly
    .filter((line) => line.startsWith(ON_RIGHT_SIDE))
    .map(parseListedCommit)
    .filter(({ id }) => !dropped.has(id));

  if (commits.length === 0) return ours;
  const isFastForward = commits.length === onOneSideOnly.length;
  if (isFastForward) return theirs;

  const isLinear = commits.every(({ parents }) => parents.length === 1);
  if (commits.length > REPLAYED_COMMITS_MAX || !isLinear) return null;
  return pickAll(replays, commits, ours);
}

interface ListedCommit {
  readonly id: string;
  readonly parents: readonly string[];
}

function parseListedCommit(line: string): ListedCommit {
  const [id = '', ...parents] = line.slice(ON_RIGHT_SIDE.length).split(' ');
  return { id, parents };
}

/**
 * Puts commits on top of another one, either all of them or none.
 * @param commits each has one parent; the oldest comes first
 * @returns the new tip; null if a commit is signed or conflicts
 */
async function pickAll(
  { repository, notices, newIds }: Replays,
  commits: readonly ListedCommit[],
  onto: string,
): Promise<string | null> {
  const contents = await repository.contentsOf(commits.map(({ id }) => id));

  const picked: { oldId: string; newId: string; isNewCommit: boolean }[] = [];
  let tip = onto;
  for (const { id, parents } of commits) {
    const text = contents.get(id) ?? '';
    if (isSignedCommit(text)) return null;
    const changes = await changesOnTop(repository, parents[0] ?? '', tip, id);
    if (changes === 'conflict') return null;

    const isNewCommit = changes !== 'already there';
    if (isNewCommit) tip = await commitLike(repository, text, tip, changes);
    picked.push({ oldId: id, newId: tip, isNewCommit });
  }

  for (const { oldId, newId, isNewCommit } of picked) {
    newIds.set(oldId, newId);
    if (isNewCommit) notices.push(informing(`commit ${shortId(oldId)} is now ${shortId(newId)}`));
  }
  return tip;
}

function isSignedCommit(text: string): boolean {
  const [header = ''] = text.split('\n\n', 1);
  return /^gpgsig/m.test(header);
}

/**
 * Points the node's tags at the replayed commits. A signed tag stays, since its signature covers
 * the old commit.
 */
async function withTagsMoved(
  { repository, notices, newIds }: Replays,
  delta: GitDelta,
): Promise<GitDelta> {
  if (newIds.size === 0) return delta;

  const tags = delta.flatMap(([key, value]) =>
    key.startsWith(TAGS) ? objectsOf(key, value).map((id) => ({ key, id })) : [],
  );
  const contents = await repository.contentsOf(tags.map(({ id }) => id));

  const moved = new Map(delta);
  for (const { key, id } of tags) {
    // An annotated tag is an object that names its commit. Any other tag is the commit itself.
    const text = contents.get(id) ?? '';
    const oldCommit = /^object (\w+)\ntype commit\n/.exec(text)?.[1] ?? id;
    const isAnnotated = oldCommit !== id;
    const newCommit = newIds.get(oldCommit);
    if (newCommit === undefined) continue;

    const tag = `the tag ${shortName(key)}`;
    const isSigned = isAnnotated && /^-----BEGIN /m.test(text);
    if (isSigned) {
      const remedy = `make it anew on ${shortId(newCommit)}`;
      notices.push(
        informing(`${tag} stays on ${shortId(oldCommit)}, since it is signed: ${remedy}`),
      );
      continue;
    }

    const target = isAnnotated
      ? await repository.writeObject('tag', text.replace(oldCommit, newCommit))
      : newCommit;
    moved.set(key, target);
    notices.push(informing(`${tag} is now on ${shortId(newCommit)}`));
  }
  return [...moved];
}

/**
 * Makes a commit like the one with this text, but with another parent, and with these changes of
 * its files.
 */
function commitLike(
  repository: Repository,
  text: string,
  parent: string,
  lines: readonly string[],
): Promise<string> {
  return repository.files.withTemporary(repository.gitDirs.own, async (index) => {
    const env = { GIT_INDEX_FILE: index };
    await repository.run(['read-tree', '--no-sparse-checkout', parent], { env });
    await repository.run(['update-index', '-z', '--index-info'], { env, input: lines.join('') });
    const tree = (await repository.run(['write-tree', '--missing-ok'], { env })).trim();
    const rebased = text.replace(/^tree \w+\nparent \w+\n/, `tree ${tree}\nparent ${parent}\n`);
    return repository.writeObject('commit', rebased);
  });
}

/** Lines for `update-index --index-info`, or why there are none. */
type Changes = string[] | 'already there' | 'conflict';

/** Finds the changes that apply `commit` on top of `tip`, as a cherry-pick would. */
async function changesOnTop(
  repository: Repository,
  parent: string,
  tip: string,
  commit: string,
): Promise<Changes> {
  const [ours, theirs] = await Promise.all([
    differences(repository, parent, tip),
    differences(repository, parent, commit),
  ]);
  const writtenByUs = [...ours].filter(([, { to }]) => to !== null).map(([path]) => path);
  const clashes = clashesWith(writtenByUs);
  const removal = `0 ${'0'.repeat(tip.length)}`;
  const lineFor = (path: string, entry: string | null): string =>
    `${entry?.trimEnd() ?? removal}\t${path}\0`;

  const lines: string[] = [];
  for (const [path, { from, to }] of theirs) {
    const ourChange = ours.get(path);
    if (ourChange?.to === to) continue;
    if (to !== null && clashes(path)) return 'conflict';

    if (ourChange === undefined) {
      lines.push(lineFor(path, to));
      continue;
    }
    const merged = await mergeEntries(repository, [from, ourChange.to, to]);
    if (merged === null) return 'conflict';
    if (merged !== ourChange.to) lines.push(lineFor(path, merged));
  }

  // A commit that was empty from the start is made again.
  return lines.length === 0 && theirs.size > 0 ? 'already there' : lines;
}

/** A path's entry in two commits; null where it is missing. */
type Difference = Record<'from' | 'to', string | null>;

async function differences(
  repository: Repository,
  from: string,
  to: string,
): Promise<Map<string, Difference>> {
  const args = ['diff-tree', '-r', '-z', '--no-renames', '--ignore-submodules=none', from, to];
  const found = (await repository.run(args)).matchAll(DIFF_TREE_ENTRY);
  const entryOf = (mode = '', id = ''): string | null =>
    Number(mode) === 0 ? null : plainEntry(mode, id);

  const changed = new Map<string, Difference>();
  for (const [, oldMode, newMode, oldId, newId, path = ''] of found)
    changed.set(path, { from: entryOf(oldMode, oldId), to: entryOf(newMode, newId) });
  return changed;
}
