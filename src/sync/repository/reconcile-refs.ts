// Merges what was done in git here and there. If both committed to one branch, the node's commits
// are replayed on top of those here, as by a rebase. Only plumbing is used, so no merge driver,
// hook or signing program runs.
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

/**
 * Decides what changes here, and which notices to show. The repository must have the objects of all
 * states.
 */
export async function reconcile(
  repository: Repository,
  states: GitStates,
  nodeName: string,
  isOnOtherBranch: boolean,
): Promise<{ delta: GitDelta; notices: string[] }> {
  const notices: string[] = [];
  const replays: Replays = { repository, notices, newIds: new Map() };
  const taken = new Set(await repository.branchesOfOthers());
  if (isOnOtherBranch) taken.add(branchOf(states.here) ?? '');
  const delta = await reconcileGit({
    ...states,
    nodeName,
    isOnOtherBranch,
    taken,
    replay: (agreed, here, there) => replay(replays, agreed, here, there),
    merge: (agreed, here, there) => mergeEntries(repository, [agreed, here, there]),
    notify: (notice) => notices.push(notice),
  });
  return { delta: await withTagsMoved(replays, delta), notices };
}

/** Lists the files of a commit, as the keys and values of an index. */
export async function entriesOf(repository: Repository, commit: string | null): Promise<GitState> {
  const listed = commit === null ? '' : await repository.run(['ls-tree', '-r', '-z', commit]);
  const found = listed.matchAll(/(\d+) \w+ (\w+)\t([^\0]+)\0/g);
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
  if (
    stages.some(
      ({ mode, stage, flags }) => !mode.startsWith('100') || stage !== '0' || flags !== '',
    )
  )
    return null;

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
 */
async function mergeTexts(
  repository: Repository,
  texts: readonly Buffer[],
): Promise<Uint8Array | null> {
  const [ours, old, theirs] = texts;
  if (ours === undefined || old === undefined || theirs === undefined || !texts.every(isText))
    return null;
  const haveAppended = texts.every((text) => text.subarray(0, old.length).equals(old));
  const ends = haveAppended ? mergeEnds(old.length, ours, theirs) : null;
  if (ends !== null) return ends;
  return repository.files.withTemporary(repository.gitDirs.own, async (folder) => {
    for (const [at, text] of texts.entries()) repository.files.create(`${folder}/${at}`, text);
    const merged = await repository.tryRun([
      'merge-file',
      '-p',
      '-q',
      ...texts.map((_, at) => `${folder}/${at}`),
    ]);
    return merged.ok ? merged.value.stdout : null;
  });
}

/**
 * The node's commits that were put on top of those made here.
 */
interface Replays {
  readonly repository: Repository;
  readonly notices: string[];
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
  const listed = await list(
    '--reverse',
    '--topo-order',
    '--left-right',
    '--parents',
    `${ours}...${theirs}`,
  );
  const onlyTheirs = listed
    .filter((line) => line.startsWith('>'))
    .map((line) => line.slice(1).split(' '));
  const commits = onlyTheirs.filter(([id = '']) => !dropped.has(id));

  if (commits.length === 0) return ours;
  if (commits.length === listed.length) return theirs;
  if (commits.length > REPLAYED_COMMITS_MAX || commits.some((ids) => ids.length !== 2)) return null;
  return pickAll(replays, commits, ours);
}

/**
 * Puts commits on top of another one, either all of them or none.
 * @param commits the id and the parent of each, oldest first
 * @returns the new tip; null if a commit is signed or conflicts
 */
async function pickAll(
  { repository, notices, newIds }: Replays,
  commits: readonly (readonly string[])[],
  onto: string,
): Promise<string | null> {
  const contents = await repository.contentsOf(commits.map(([id = '']) => id));
  const made: { id: string; tip: string; isNew: boolean }[] = [];
  let tip = onto;
  for (const [id = '', parent = ''] of commits) {
    const text = contents.get(id) ?? '';
    if (/^gpgsig/m.test(text.split('\n\n', 1)[0] ?? '')) return null;
    const lines = await changesOnTop(repository, parent, tip, id);
    if (lines === null) return null;
    if (lines !== 'done') tip = await commitLike(repository, text, tip, lines);
    made.push({ id, tip, isNew: lines !== 'done' });
  }

  for (const one of made) {
    newIds.set(one.id, one.tip);
    if (one.isNew) notices.push(`commit ${shortId(one.id)} is now ${shortId(one.tip)}`);
  }
  return tip;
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
  const moved = new Map(delta);
  const tags = delta.flatMap(([key, value]) =>
    key.startsWith(TAGS) ? objectsOf(key, value).map((id) => ({ key, id })) : [],
  );
  const contents = await repository.contentsOf(tags.map(({ id }) => id));
  for (const { key, id } of tags) {
    const text = contents.get(id) ?? '';
    const old = /^object (\w+)\ntype commit\n/.exec(text)?.[1] ?? id;
    const commit = newIds.get(old);
    if (commit === undefined) continue;
    if (old !== id && /^-----BEGIN /m.test(text)) {
      const remedy = `make it anew on ${shortId(commit)}`;
      notices.push(
        `the tag ${shortName(key)} stays on ${shortId(old)}, since it is signed: ${remedy}`,
      );
      continue;
    }
    moved.set(
      key,
      old === id ? commit : await repository.writeObject('tag', text.replace(old, commit)),
    );
    notices.push(`the tag ${shortName(key)} is now on ${shortId(commit)}`);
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

/**
 * Lines for `update-index --index-info`; 'done' if nothing is left to change, and null for a
 * conflict.
 */
type Changes = string[] | 'done' | null;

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
  const clashes = clashesWith([...ours].filter(([, { to }]) => to !== null).map(([path]) => path));
  const lines: string[] = [];
  for (const [path, { from, to }] of theirs) {
    const mine = ours.get(path)?.to;
    if (mine === to) continue;
    if (to !== null && clashes(path)) return null;
    const merged = mine === undefined ? to : await mergeEntries(repository, [from, mine, to]);
    if (merged === null && mine !== undefined) return null;
    if (merged !== mine)
      lines.push(`${merged?.trimEnd() ?? `0 ${'0'.repeat(tip.length)}`}\t${path}\0`);
  }
  return lines.length === 0 && theirs.size > 0 ? 'done' : lines;
}

/** A path's entry in two commits; null where it is missing. */
type Difference = Record<'from' | 'to', string | null>;

async function differences(
  repository: Repository,
  from: string,
  to: string,
): Promise<Map<string, Difference>> {
  const args = ['diff-tree', '-r', '-z', '--no-renames', '--ignore-submodules=none', from, to];
  const found = (await repository.run(args)).matchAll(/:(\d+) (\d+) (\w+) (\w+) \w+\0([^\0]+)\0/g);
  const entryOf = (mode = '', id = ''): string | null =>
    Number(mode) === 0 ? null : plainEntry(mode, id);
  const changed = new Map<string, Difference>();
  for (const [, was, mode, old, id, path = ''] of found)
    changed.set(path, { from: entryOf(was, old), to: entryOf(mode, id) });
  return changed;
}
