import {
  branchOf,
  clashesWith,
  type GitDelta,
  type GitState,
  type GitStates,
  INDEX,
  linesOf,
  plainEntry,
  reconcileGit,
  stagesOf,
} from '../../../core/workspace/git-state.ts';
import type { Repository } from './repository.ts';

/** Joins what both sides did in git. Only plumbing is used, so no merge driver, hook or signing program runs. */

const MERGED_BYTES_MAX = 1024 * 1024;
/** Each takes about seven processes. */
const REPLAYED_COMMITS_MAX = 100;
const SHORT_ID_CHARS = 7;

/** Decides what changes here. The objects of all three states must be in the repository. */
export function reconcile(
  repository: Repository,
  states: GitStates,
  nodeName: string,
  isSplit: boolean,
  tell: (notice: string) => void,
): Promise<GitDelta> {
  return reconcileGit({
    ...states,
    nodeName,
    isSplit,
    taken: new Set([...repository.branchesOfOthers(), ...(isSplit ? [branchOf(states.here) ?? ''] : [])]),
    replay: (ours, theirs) => replay(repository, ours, theirs, tell),
    merge: (agreed, here, there) => mergeEntries(repository, agreed, here, there),
    tell,
  });
}

/** The files of a commit, as the keys and values of an index. */
export async function entriesOf(repository: Repository, commit: string | null): Promise<GitState> {
  const listed = commit === null ? '' : await repository.run(['ls-tree', '-r', '-z', commit]);
  const found = listed.matchAll(/(\d+) \w+ (\w+)\t([^\0]+)\0/g);
  return new Map(Array.from(found, ([, mode = '', id = '', path = '']) => [INDEX + path, plainEntry(mode, id)]));
}

async function mergeEntries(repository: Repository, ...values: [string, string, string]): Promise<string | null> {
  const stages = values.flatMap(stagesOf);
  const [old, ours, theirs] = stages;
  if (old === undefined || ours === undefined || theirs === undefined) return null;
  if (stages.some(({ mode, stage, flags }) => !mode.startsWith('100') || stage !== '0' || flags !== '')) return null;
  const mode = ours.mode === old.mode ? theirs.mode : ours.mode;
  if (ours.id === old.id || ours.id === theirs.id) return plainEntry(mode, theirs.id);
  if (theirs.id === old.id) return plainEntry(mode, ours.id);
  const ids = [ours.id, old.id, theirs.id];
  const sizes = await repository.run(['cat-file', '--batch-check=%(objectsize)'], { input: `${ids.join('\n')}\n` });
  if (!linesOf(sizes).every((size) => Number(size) <= MERGED_BYTES_MAX)) return null;
  const contents = await repository.contentsOf(ids);
  const input = await mergeTexts(
    repository,
    ids.map((id) => contents.get(id) ?? ''),
  );
  return input === null
    ? null
    : plainEntry(mode, (await repository.run(['hash-object', '-w', '--no-filters', '--stdin'], { input })).trim());
}

/** Merges like the files of a round, so that they still equal what is staged. */
async function mergeTexts(repository: Repository, texts: readonly string[]): Promise<string | null> {
  const [ours = '', old = '', theirs = ''] = texts;
  if (texts.some((text) => text.includes('\0'))) return null;
  if (ours.startsWith(old) && theirs.startsWith(old) && ours.endsWith('\n') && (old === '' || old.endsWith('\n'))) {
    return ours + theirs.slice(old.length);
  }
  return repository.files.withTemporary(repository.places.own, async (folder) => {
    for (const [at, text] of texts.entries()) repository.files.create(`${folder}/${at}`, text);
    const merged = await repository.attempt(['merge-file', '-p', '-q', ...texts.map((_, at) => `${folder}/${at}`)]);
    return merged.ok ? merged.value.stdout.toString('latin1') : null;
  });
}

/** Puts the commits that only `theirs` has on top of `ours`, as one folder would have made them. Null if they don't fit. */
async function replay(
  repository: Repository,
  ours: string,
  theirs: string,
  tell: (notice: string) => void,
): Promise<string | null> {
  const listed = linesOf(
    await repository.run(['rev-list', '--reverse', '--topo-order', '--left-right', '--parents', `${ours}...${theirs}`]),
  );
  const commits = listed.filter((line) => line.startsWith('>')).map((line) => line.slice(1).split(' '));
  if (commits.length === 0) return ours;
  if (commits.length === listed.length) return theirs;
  if (commits.length > REPLAYED_COMMITS_MAX || commits.some((ids) => ids.length !== 2)) return null;
  const contents = await repository.contentsOf(commits.map(([id = '']) => id));
  const notices: string[] = [];
  let tip = ours;
  for (const [id = '', parent = ''] of commits) {
    const text = contents.get(id) ?? '';
    if (/^gpgsig/m.test(text.split('\n\n', 1)[0] ?? '')) return null;
    const changes = await changesOnTop(repository, parent, tip, id);
    if (changes === null) return null;
    if (changes === 'done') continue;
    const tree = await repository.files.withTemporary(repository.places.own, async (index) => {
      const env = { GIT_INDEX_FILE: index };
      await repository.run(['read-tree', '--no-sparse-checkout', tip], { env });
      await repository.run(['update-index', '-z', '--index-info'], { env, input: changes.join('') });
      return (await repository.run(['write-tree', '--missing-ok'], { env })).trim();
    });
    const input = text.replace(/^tree \w+\nparent \w+\n/, `tree ${tree}\nparent ${tip}\n`);
    tip = (await repository.run(['hash-object', '-w', '-t', 'commit', '--stdin'], { input })).trim();
    notices.push(`commit ${id.slice(0, SHORT_ID_CHARS)} is now ${tip.slice(0, SHORT_ID_CHARS)}`);
  }
  notices.forEach((notice) => tell(notice));
  return tip;
}

/** Lines for `update-index --index-info` that do to `tip` what `commit` did; 'done' if it has all that, null for a conflict. */
async function changesOnTop(
  repository: Repository,
  parent: string,
  tip: string,
  commit: string,
): Promise<string[] | 'done' | null> {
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
    const merged =
      mine === undefined
        ? to
        : from === null || mine === null || to === null
          ? null
          : await mergeEntries(repository, from, mine, to);
    if (merged === null && mine !== undefined) return null;
    if (merged !== mine) lines.push(`${merged?.trimEnd() ?? `0 ${'0'.repeat(tip.length)}`}\t${path}\0`);
  }
  return lines.length === 0 && theirs.size > 0 ? 'done' : lines;
}

interface Difference {
  readonly from: string | null;
  readonly to: string | null;
}

async function differences(repository: Repository, from: string, to: string): Promise<Map<string, Difference>> {
  const listed = await repository.run(['diff-tree', '-r', '-z', '--no-renames', '--ignore-submodules=none', from, to]);
  const entryOf = (mode = '', id = ''): string | null => (Number(mode) === 0 ? null : plainEntry(mode, id));
  const found = listed.matchAll(/:(\d+) (\d+) (\w+) (\w+) \w+\0([^\0]+)\0/g);
  return new Map(
    Array.from(found, ([, oldMode, mode, oldId, id, path = '']) => [
      path,
      { from: entryOf(oldMode, oldId), to: entryOf(mode, id) },
    ]),
  );
}
