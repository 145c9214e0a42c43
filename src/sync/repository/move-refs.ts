// Writes changed refs, index entries, stashes and settings into a real repository, by git's
// plumbing and under git's own locks.
import { randomUUID } from 'node:crypto';
import { renameSync, lutimesSync } from 'node:fs';
import { isUtf8 } from '../../util/index.ts';
import {
  BRANCHES,
  CONFIG,
  EXCLUDE,
  FILE,
  firstWord,
  type GitDelta,
  type GitState,
  INDEX,
  isIndex,
  isRef,
  outdatesDelta,
  WORK_TREE_FILES,
  SHARED_FILES,
  stagesOf,
  SYMBOLIC,
  withDelta,
} from '../rules/git-state.ts';
import { OBJECT_BYTES } from '../../protocol/sync/git-calls.ts';
import { listNames, lstatOrNull, bufferOf } from '../files/byte-files.ts';
import { GIT_INDEX_BYTES_MAX } from '../git/index-file.ts';
import { GitFailure } from './failure.ts';
import { digestOf, stampOf } from './git-files.ts';
import { noteLeftovers } from './leftovers.ts';
import { type Repository, ROOT_REFS, type Snapshot } from './repository.ts';
import { changeStashes } from './stash-list.ts';
import { END_OF_EXCLUDES, IN_PROGRESS_FILES } from './state-reader.ts';

/**
 * If a new repository there gets more refs than this, they are written to `packed-refs` instead of
 * a file each.
 */
const LOOSE_REFS_MAX = 32;
/**
 * The limit for changed settings and symbolic refs together, since each one needs its own git
 * process.
 */
const SINGLE_CHANGES_MAX = 1000;
const REFRESH = ['update-index', '-q', '--unmerged', '--ignore-submodules', '--refresh'];
/** For a new index, git reads all files of the project. */
const REFRESH_TIMEOUT_MS = 10 * 60_000;

/** The flags of an index entry, as a `GitState` spells them. */
const FLAG = { assumeUnchanged: 'a', skipWorktree: 's', intentToAdd: 'i' };

const isSymbolic = (value: string | null | undefined): boolean =>
  value?.startsWith(SYMBOLIC) === true;

/**
 * Applies a delta while holding `index.lock`, if what it rests on is still as in `from`. The new
 * index is built in a copy beforehand, so that the lock is held briefly and the user's git commands
 * seldom run into it.
 * @param who is named in the reflog
 * @returns the new state, which lacks any change that git refused and has what others changed
 *   meanwhile; null if git was busy or the delta was outdated
 */
export async function applyDelta(
  repository: Repository,
  from: Snapshot,
  delta: GitDelta,
  who: string,
): Promise<Snapshot | null> {
  const entries = delta.filter(([key]) => isIndex(key));
  const settings = delta.filter(([key]) => key.startsWith(CONFIG));
  const to = withDelta(from.state, delta);
  const symbolicRefs = delta.filter(([key, value]) => isRef(key) && isSymbolic(value));
  if (settings.length + symbolicRefs.length > SINGLE_CHANGES_MAX)
    throw new GitFailure(`more than ${SINGLE_CHANGES_MAX} settings and symbolic refs have changed`);

  return repository.files.withTemporary(repository.gitDirs.own, async (copy) => {
    if (entries.length > 0) await changeIndex(repository, entries, nullIdOf(from), copy);
    const move = async (): Promise<Snapshot | null> => {
      const { fingerprint, busy } = repository.scan();
      const now = fingerprint === from.fingerprint ? from : await repository.read();
      if (busy === 'rebase' || outdatesDelta(from.state, now.state, delta)) return null;

      await moveRefs(repository, from, delta, who);
      await moveHead(repository, from.state.get('HEAD') ?? '', to.get('HEAD') ?? '');
      if (lstatOrNull(copy) !== null) renameSync(bufferOf(copy), bufferOf(indexOf(repository)));
      await writeFiles(repository, from.state, to, delta);
      for (const [key, value] of settings)
        await writeSetting(repository, key.slice(CONFIG.length), from.state.get(key), value);
      return repository.read();
    };
    return repository.inTurn(() => underLock(repository, move));
  });
}

/**
 * Updates the index with the times and inodes of files that were placed. Does nothing if git is
 * busy.
 */
export async function refreshIndex(repository: Repository): Promise<void> {
  const index = indexOf(repository);
  const before = stampOf(lstatOrNull(index));
  if (before === '' || repository.scan().busy === 'locked') return;
  // Reading the settings tells `Repository` which git filters it has to switch off.
  if (repository.isHere) await repository.read();
  await repository.files.withTemporary(repository.gitDirs.own, async (copy) => {
    copyIndex(repository, copy);
    const copied = stampOf(lstatOrNull(copy));
    await refreshCopy(repository, copy);
    if (stampOf(lstatOrNull(copy)) === copied) return;
    const isUnchanged = (): boolean => stampOf(lstatOrNull(index)) === before;
    await underLock(repository, () => isUnchanged() && renameSync(bufferOf(copy), bufferOf(index)));
  });
}

/**
 * Deletes git's record of an unfinished rebase or bisect, in a private tree that is being
 * overwritten.
 */
export function endRebase({ files, gitDirs }: Repository): void {
  const names = listNames(gitDirs.own).filter(
    (name) => IN_PROGRESS_FILES.includes(name) || /^BISECT_|^REBASE_HEAD$/.test(name),
  );
  for (const name of [...names, 'refs/bisect']) files.remove(`${gitDirs.own}/${name}`);
}

/** If this fails, the index is still right, and the next `git status` reads the files. */
async function refreshCopy(repository: Repository, copy: string): Promise<void> {
  await repository.tryRun(REFRESH, {
    env: { GIT_INDEX_FILE: copy },
    timeoutMs: REFRESH_TIMEOUT_MS,
  });
}

const indexOf = ({ gitDirs }: Repository): string => `${gitDirs.own}/index`;
const nullIdOf = ({ format }: Snapshot): string => '00'.repeat(OBJECT_BYTES[format]);

async function underLock<T>(
  { files, gitDirs }: Repository,
  work: () => T | Promise<T>,
): Promise<T | null> {
  const forget = files.lock(`${gitDirs.own}/index`, `meshwork holds this lock (${randomUUID()})\n`);
  if (forget === null) return null;
  try {
    return await work();
  } finally {
    files.remove(`${gitDirs.own}/index.lock`);
    forget();
  }
}

/** Returns false if the repository has no index yet. */
function copyIndex(repository: Repository, copy: string): boolean {
  const stats = lstatOrNull(indexOf(repository));
  const content = repository.files.read(indexOf(repository), GIT_INDEX_BYTES_MAX);
  if (stats === null || content === null) return false;
  repository.files.create(copy, content);
  // Git distrusts entries that are not older than their index. A newer copy would hide edits of
  // that moment.
  const seconds = Math.floor(stats.mtimeMs) / 1000;
  lutimesSync(bufferOf(copy), seconds, seconds);
  return true;
}

async function changeIndex(
  repository: Repository,
  entries: GitDelta,
  nullId: string,
  copy: string,
): Promise<void> {
  const paths = entries.map(([key, value]) => ({
    path: key.slice(INDEX.length),
    stages: stagesOf(value),
  }));
  const env = { GIT_INDEX_FILE: copy };
  const isFresh = !copyIndex(repository, copy);

  const lines = paths.flatMap(({ path, stages }) => {
    const added = stages
      .filter(({ flags }) => !flags.includes(FLAG.intentToAdd))
      .map(({ mode, id, stage }) => `${mode} ${id} ${stage}\t${path}\0`);
    // Git shifts all later entries for each one that it adds or removes, so only what can't be
    // replaced is removed.
    const canReplace = stages[0]?.stage === '0' && !stages[0].flags.includes(FLAG.intentToAdd);
    return isFresh || canReplace ? added : [`0 ${nullId}\t${path}\0`, ...added];
  });
  await repository.run(['update-index', '-z', '--index-info'], { input: lines.join(''), env });

  const flagged = (flag: string): string[] =>
    paths.filter(({ stages }) => stages[0]?.flags.includes(flag)).map(({ path }) => path);
  // A flag that git refuses is missing in the state that is read afterwards.
  const setFlag = async (args: readonly string[], some: readonly string[]): Promise<unknown> =>
    some.length > 0 && repository.tryRun(args, { input: `${some.join('\0')}\0`, env });
  const intended = flagged(FLAG.intentToAdd).filter(
    (path) => lstatOrNull(`${repository.workTree}/${path}`)?.isDirectory() === false,
  );
  await setFlag(['add', '-N', '-f', '--pathspec-from-file=-', '--pathspec-file-nul'], intended);
  await setFlag(
    ['update-index', '--assume-unchanged', '-z', '--stdin'],
    flagged(FLAG.assumeUnchanged),
  );
  await setFlag(['update-index', '--skip-worktree', '-z', '--stdin'], flagged(FLAG.skipWorktree));
  await refreshCopy(repository, copy);
}

async function moveRefs(
  repository: Repository,
  from: Snapshot,
  delta: GitDelta,
  who: string,
): Promise<void> {
  const refs = delta.filter(([key]) => isRef(key));
  await updateDirectRefs(repository, from, refs, who);

  const stash = delta.find(([key]) => key === 'stash');
  if (stash !== undefined) {
    const [, wanted] = stash;
    await changeStashes(repository, { read: from.state.get('stash') ?? null, wanted }, who);
  }

  for (const [ref, value] of refs)
    if (value !== null && isSymbolic(value))
      await repository.run(['symbolic-ref', ref, value.slice(SYMBOLIC.length)]);
}

/** Deletes refs, and sets those that name an object. Git fails if one is no longer as in `from`. */
async function updateDirectRefs(
  repository: Repository,
  from: Snapshot,
  refs: GitDelta,
  who: string,
): Promise<void> {
  const expectedAt = (ref: string): string =>
    isSymbolic(from.state.get(ref)) ? '' : (from.state.get(ref) ?? nullIdOf(from));
  const deletions = refs
    .filter(([, value]) => value === null)
    .map(([ref]) => `delete ${ref}\0${expectedAt(ref)}\0`);
  const direct = refs.filter(([, value]) => value !== null && !isSymbolic(value));
  const updates = tryWritePackedRefs(repository, from, direct)
    ? []
    : direct.map(([ref, id]) => `update ${ref}\0${id}\0${expectedAt(ref)}\0`);

  const command = ['update-ref', '-m', `meshwork: ${who}`, '--no-deref', '-z', '--stdin'];
  const forgetLocks = noteRefLocks(repository, from, direct);
  // Deletions run first, since git can't create the ref `a/b` while the ref `a` exists.
  for (const input of [deletions.join(''), updates.join('')])
    if (input !== '') await repository.run(command, { input });
  forgetLocks();
}

/** Writes the many refs of a new repository in a tree as one file. It returns whether it did. */
function tryWritePackedRefs(repository: Repository, from: Snapshot, refs: GitDelta): boolean {
  const { files, gitDirs, hasReftables, isHere } = repository;
  if (isHere || hasReftables || refs.length <= LOOSE_REFS_MAX) return false;
  if ([...from.state.keys()].some(isRef)) return false;

  const lines = refs.map(([ref, id]) => `${id} ${ref}\n`);
  return files.create(`${gitDirs.shared}/packed-refs`, lines.join(''));
}

/**
 * Notes the locks that git is about to take, in case it is killed. It writes a ref's new value into
 * its lock, and locks HEAD along with its branch.
 * @returns a function that removes the note
 */
function noteRefLocks({ gitDirs }: Repository, from: Snapshot, refs: GitDelta): () => void {
  const locks = refs.map(([ref, id]) => {
    const lock = { path: `${gitDirs.shared}/${ref}.lock`, sha1: digestOf(`${id}\n`) };
    const isCheckedOut = from.state.get('HEAD') === SYMBOLIC + ref;
    return isCheckedOut ? { ...lock, along: `${gitDirs.own}/HEAD.lock` } : lock;
  });
  return noteLeftovers(locks);
}

async function moveHead(repository: Repository, left: string, head: string): Promise<void> {
  if (left === head) return;
  const nameOf = (value: string): string => value.replace(SYMBOLIC + BRANCHES, '');
  // `git checkout -` reads this line in the log of HEAD.
  const why = isUtf8(left)
    ? `checkout: moving from ${nameOf(left)} to ${nameOf(head)}`
    : 'checkout';
  const command = isSymbolic(head) ? ['symbolic-ref'] : ['update-ref', '--no-deref'];
  await repository.run([...command, '-m', why, 'HEAD', head.replace(SYMBOLIC, '')]);
}

async function writeFiles(
  repository: Repository,
  from: GitState,
  to: GitState,
  delta: GitDelta,
): Promise<void> {
  const { files, gitDirs, isHere } = repository;
  // A tree keeps the user's global ignore rules at the beginning of its `info/exclude`.
  const keys = new Set(delta.map(([key]) => (key === 'excludes' ? EXCLUDE : key)));
  const contentIn = (state: GitState, name: string): string | null => {
    const content = state.get(FILE + name) ?? null;
    const excludes = FILE + name === EXCLUDE && !isHere ? state.get('excludes') : undefined;
    return excludes === undefined ? content : excludes + END_OF_EXCLUDES + (content ?? '');
  };

  for (const name of WORK_TREE_FILES.filter((one) => keys.has(FILE + one))) {
    const content = contentIn(to, name);
    // Git refuses an ORIG_HEAD whose object is missing. It then stays as it is.
    if (repository.hasReftables && ROOT_REFS.includes(name))
      await repository.tryRun([
        'update-ref',
        '--no-deref',
        ...(content ? [name, firstWord(content)] : ['-d', name]),
      ]);
    else files.write(`${gitDirs.own}/${name}`, content);
  }
  // The lock of this work tree's index does not keep the others from these files.
  for (const name of SHARED_FILES.filter((one) => keys.has(FILE + one)))
    files.replace(`${gitDirs.shared}/${name}`, contentIn(from, name) ?? '', contentIn(to, name));
}

/**
 * Writes one setting, except in two cases. Git refuses if it has several values of which only the
 * last is synced. And a URL with a password stays here, since no state contains that password, so
 * `undo` could not restore it.
 */
async function writeSetting(
  repository: Repository,
  key: string,
  old: string | undefined,
  value: string | null,
): Promise<void> {
  if (!isUtf8(key + (value ?? ''))) return;
  const written =
    repository.isHere && key.endsWith('.url') ? repository.settingsFiles.ownValue(key) : undefined;
  if (written !== undefined && written !== old) return;

  const ofWorkTree = `${repository.gitDirs.own}/config.worktree`;
  const isOfWorkTree =
    repository.settingsFiles.of(ofWorkTree)?.value.some((setting) => setting.key === key) === true;
  const config = [
    'config',
    '--file',
    isOfWorkTree ? ofWorkTree : `${repository.gitDirs.shared}/config`,
  ];

  const [first, ...others] = value?.split('\0') ?? [];
  const isList = others.length > 0 || old?.includes('\0') === true;
  const unset = [isList ? '--unset-all' : '--unset', key];
  const set = isList ? ['--replace-all', key] : [key];
  const args = first === undefined ? unset : [...set, first];
  if (!(await repository.tryRun([...config, ...args])).ok) return;
  for (const other of others) await repository.run([...config, '--add', key, other]);
}
