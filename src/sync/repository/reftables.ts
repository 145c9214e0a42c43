import { isUtf8 } from '../../util/index.ts';
import { FILE, firstWord, linesOf, SYMBOLIC } from '../rules/git-state.ts';

/** Reads and writes, by git's plumbing, what a repository with reftables does not keep in files of their own. */

interface RunsGit {
  run(args: readonly string[], options?: { readonly env: Record<string, string> }): Promise<string>;
}

/** Of the files in a GitState, these are refs in such a repository. */
export const ROOT_REFS = ['ORIG_HEAD', 'CHERRY_PICK_HEAD', 'REVERT_HEAD', 'MERGE_AUTOSTASH'];
const LIST = ['for-each-ref', '--include-root-refs', '--format=%(refname) %(objectname) %(symref)'];
const STASHES = ['log', '-g', '--no-show-signature', '--date=raw', '--format=%H %gn <%ge> %gd%x09%gs', 'refs/stash'];

/** Returns HEAD, the refs that `travels` accepts, the stashes and ROOT_REFS, as keys and values of a state. */
export async function readReftables(
  repository: RunsGit,
  travels: (ref: string) => boolean,
): Promise<Map<string, string>> {
  const state = new Map<string, string>();
  for (const [ref = '', id = '', target = ''] of linesOf(await repository.run(LIST)).map((line) => line.split(' '))) {
    if (ROOT_REFS.includes(ref)) state.set(FILE + ref, `${id}\n`);
    else if (ref === 'HEAD' || travels(ref)) state.set(ref, target === '' ? id : SYMBOLIC + target);
  }
  // The list lacks a HEAD whose branch has no commit yet.
  if (!state.has('HEAD')) state.set('HEAD', SYMBOLIC + linesOf(await repository.run(['symbolic-ref', 'HEAD'])).join());
  const stashes = state.delete('refs/stash') ? linesOf(await repository.run([...STASHES, '--'])).toReversed() : [];
  const lines = stashes.map((line) => line.replace(/> \S+@\{(\d+ \S+)\}\t/, '> $1\t').replace(/\t$/, ''));
  return lines.length === 0 ? state : state.set('stash', lines.join('\n'));
}

/** Adds the new stashes before it drops the others, so that none is missing at any moment. */
export async function writeStashes(repository: RunsGit, old: string[], wanted: string[]): Promise<void> {
  let kept = 0;
  const dropped = old.flatMap((line, at) => (firstWord(line) === firstWord(wanted[kept] ?? '') && ++kept ? [] : [at]));
  for (const line of wanted.slice(kept)) {
    const [, id = '', name = '', email = '', date = '', why = ''] =
      /^(\S+) ([^<]*)<([^>]*)> (\d+ \S+)\t?(.*)$/s.exec(line) ?? [];
    const env = { GIT_COMMITTER_NAME: name.trim() || '?', GIT_COMMITTER_EMAIL: email, GIT_COMMITTER_DATE: `@${date}` };
    await repository.run(['update-ref', '--create-reflog', '-m', (isUtf8(why) && why) || 'WIP', 'refs/stash', id], {
      env,
    });
  }
  // Git counts from the newest, so dropping the oldest first leaves the numbers of the others as they are.
  const names = dropped.map((at) => `refs/stash@{${old.length + wanted.length - kept - 1 - at}}`);
  if (names.length > 0) await repository.run(['reflog', 'delete', '--updateref', '--rewrite', ...names]);
}
