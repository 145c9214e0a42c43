// Asks git itself for the refs, HEAD and index of a repository. Rounds read the files of `.git` and
// cache what they find, so `workspaces check` can hold this listing against what they believe.
import { type GitState, INDEX, linesOf, SYMBOLIC } from '../rules/git-state.ts';
import type { Repository } from './repository.ts';
import { isRefThatTravels } from './state-reader.ts';

const STASH_REF = 'refs/stash';
/** A star marks the branch that is checked out, which mostly saves asking for HEAD. */
const LIST_REFS = ['for-each-ref', '--format=%(refname) %(objectname) %(symref) %(HEAD)'];
const INDEX_ENTRY = /(\d+ \w+ \d)\t([^\0]+)\0/g;

/**
 * @returns a state without settings and without the flags of the index. A stash is only its commit
 * @throws GitFailure
 */
export async function listAfresh(repository: Repository): Promise<GitState> {
  const [refs, index] = await Promise.all([listRefs(repository), listIndex(repository)]);
  return new Map([...refs, ...index]);
}

async function listRefs(repository: Repository): Promise<GitState> {
  const state = new Map<string, string>();
  for (const line of linesOf(await repository.run(LIST_REFS))) {
    const [ref = '', id = '', target = '', star = ''] = line.split(' ');
    if (star === '*') state.set('HEAD', SYMBOLIC + ref);
    if (isRefThatTravels(ref)) state.set(ref, target === '' ? id : SYMBOLIC + target);
  }

  if (!state.has('HEAD')) state.set('HEAD', await detachedOrUnbornHead(repository));
  if (state.delete(STASH_REF)) state.set('stash', await listStashes(repository));
  return state;
}

async function detachedOrUnbornHead(repository: Repository): Promise<string> {
  const branch = await repository.tryRun(['symbolic-ref', '-q', 'HEAD']);
  if (branch.ok) return SYMBOLIC + linesOf(branch.value.stdout.toString('latin1')).join();
  return linesOf(await repository.run(['rev-parse', '--verify', 'HEAD'])).join();
}

/** The oldest comes first. */
async function listStashes(repository: Repository): Promise<string> {
  const newestFirst = await repository.run(['rev-list', '--walk-reflogs', STASH_REF, '--']);
  return linesOf(newestFirst).toReversed().join('\n');
}

async function listIndex(repository: Repository): Promise<GitState> {
  const state = new Map<string, string>();
  const listed = await repository.run(['ls-files', '--stage', '-z']);
  for (const [, entry = '', path = ''] of listed.matchAll(INDEX_ENTRY)) {
    const earlierStages = state.get(INDEX + path);
    const stageWithoutFlags = `${entry} `;
    const stages =
      earlierStages === undefined ? stageWithoutFlags : `${earlierStages},${stageWithoutFlags}`;
    state.set(INDEX + path, stages);
  }
  return state;
}
