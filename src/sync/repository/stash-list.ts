// Changes a repository's list of stashes. All work trees share that list, and no `index.lock`
// guards it, so anybody may push a stash while a round is at work. A round's change is therefore
// joined with the list as it is at that moment.
import { isUtf8 } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import { STASH_LOG } from '../../protocol/sync/tree-path.ts';
import { GIT_INDEX_BYTES_MAX } from '../git/index-file.ts';
import { firstWord, linesOf, mergedStashes } from '../rules/git-state.ts';
import { GitFailure } from './failure.ts';
import type { Repository } from './repository.ts';

const STASH_REF = 'refs/stash';
/** Git holds the lock of the list for milliseconds. */
const TRIES_MAX = 40;
const RETRY_MS = 25;

interface StashChange {
  readonly read: string | null;
  readonly wanted: string | null;
}

/**
 * Adds and drops the stashes in which the two lists differ. One that was pushed since the reading
 * stays, on top.
 * @param who is named in the reflog
 * @throws GitFailure if the list stays locked, or keeps changing
 */
export async function changeStashes(
  repository: Repository,
  change: StashChange,
  who: string,
): Promise<void> {
  const tryChange = repository.hasReftables ? tryInReftables : tryInFiles;
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (await tryChange(repository, change, who)) return;
    await pause(RETRY_MS);
  }
  throw new GitFailure(`its list of stashes is locked (${STASH_REF}.lock), or keeps changing`);
}

const linesAfterChange = ({ read, wanted }: StashChange, currentList: string | null): string[] =>
  linesOf(mergedStashes(read, wanted, currentList));

/**
 * Writes the log itself, since git drops a stash only by its number, which each push changes.
 * Whoever changes the list holds the lock of its ref, so a log that is still as it was read under
 * that lock can be replaced.
 */
async function tryInFiles(
  repository: Repository,
  change: StashChange,
  who: string,
): Promise<boolean> {
  const { files, gitDirs } = repository;
  const refFile = `${gitDirs.shared}/${STASH_REF}`;
  const logFile = `${gitDirs.shared}/${STASH_LOG}`;
  const readFiles = (): string =>
    [refFile, logFile]
      .map((file) => files.read(file, GIT_INDEX_BYTES_MAX)?.toString('latin1'))
      .join('\0');

  const filesBefore = readFiles();
  const currentList = repository.scan().baseState().get('stash') ?? null;
  const lines = linesAfterChange(change, currentList);
  const newest = lines.at(-1);
  if (newest === undefined) return clear(repository, linesOf(currentList), who);

  const newestId = firstWord(newest);
  const log = logOf(lines, '0'.repeat(newestId.length));
  const replaceLogIfUnchanged = (): boolean =>
    readFiles() === filesBefore && files.writeIf(logFile, log, () => true);
  return files.writeIf(refFile, `${newestId}\n`, replaceLogIfUnchanged);
}

/** In git's log, each line begins with the id of the stash before it. */
function logOf(lines: readonly string[], nullId: string): string {
  return lines.map((line, at) => `${firstWord(lines[at - 1] ?? nullId)} ${line}\n`).join('');
}

/**
 * Deletes the list, unless another stash is on top by now. Git does that, since the ref may be
 * among the packed ones.
 */
async function clear(
  repository: Repository,
  currentLines: readonly string[],
  who: string,
): Promise<boolean> {
  const newest = currentLines.at(-1);
  if (newest === undefined) return true;
  const args = [
    'update-ref',
    '-m',
    `meshwork: ${who}`,
    '--no-deref',
    '-d',
    STASH_REF,
    firstWord(newest),
  ];
  return (await repository.tryRun(args)).ok;
}

/**
 * Reftables have no file for the list, so git's commands change it. They add before they drop, so
 * no stash is lost.
 */
async function tryInReftables(
  repository: Repository,
  change: StashChange,
  who: string,
): Promise<boolean> {
  const readList = async (): Promise<string | null> =>
    (await repository.read()).state.get('stash') ?? null;
  const currentList = await readList();
  const old = linesOf(currentList);
  const lines = linesAfterChange(change, currentList);
  if (lines.length === 0) return clear(repository, old, who);

  const { toPush, toDrop } = stepsBetween(old, lines);
  for (const line of toPush) await push(repository, line);
  if (toDrop.length === 0) return true;

  const afterPushes = linesOf(await readList());
  const haveOthersDropped = toDrop.some((at) => afterPushes[at] !== old[at]);
  if (haveOthersDropped) return false;

  // Git counts from the newest, so dropping the oldest first leaves the numbers of the others as
  // they are.
  const names = toDrop.map((at) => `${STASH_REF}@{${afterPushes.length - 1 - at}}`);
  await repository.run(['reflog', 'delete', '--updateref', '--rewrite', ...names]);
  return true;
}

/**
 * The stashes that already stand in the wanted order stay.
 * @returns the lines to push, and the positions to drop. Those count from the oldest, so no push
 *   changes them
 */
function stepsBetween(
  old: readonly string[],
  wanted: readonly string[],
): { readonly toPush: readonly string[]; readonly toDrop: readonly number[] } {
  let keptCount = 0;
  const toDrop: number[] = [];
  for (const [at, line] of old.entries()) {
    if (firstWord(line) === firstWord(wanted[keptCount] ?? '')) keptCount += 1;
    else toDrop.push(at);
  }
  return { toPush: wanted.slice(keptCount), toDrop };
}

async function push(repository: Repository, line: string): Promise<void> {
  const [, id = '', name = '', email = '', date = '', ownMessage = ''] =
    /^(\S+) ([^<]*)<([^>]*)> (\d+ \S+)\t?(.*)$/s.exec(line) ?? [];
  const env = {
    GIT_COMMITTER_NAME: name.trim() || '?',
    GIT_COMMITTER_EMAIL: email,
    GIT_COMMITTER_DATE: `@${date}`,
  };
  const message = isUtf8(ownMessage) && ownMessage !== '' ? ownMessage : 'WIP';
  await repository.run(['update-ref', '--create-reflog', '-m', message, STASH_REF, id], { env });
}
