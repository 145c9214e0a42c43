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
import { shownPath } from '../../protocol/sync/tree-path.ts';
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
const SET_INTENT_TO_ADD = ['add', '-N', '-f', '--pathspec-from-file=-', '--pathspec-file-nul'];
const SET_ASSUME_UNCHANGED = ['update-index', '--assume-unchanged', '-z', '--stdin'];
const SET_SKIP_WORKTREE = ['update-index', '--skip-worktree', '-z', '--stdin'];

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
  const indexEntries = delta.filter(([key]) => isIndex(key));
  const settings = delta.filter(([key]) => key.startsWith(CONFIG));
  const to = withDelta(from.state, delta);
  const symbolicRefs = delta.filter(([key, value]) => isRef(key) && isSymbolic(value));
  if (settings.length + symbolicRefs.length > SINGLE_CHANGES_MAX)
    throw new GitFailure(`more than ${SINGLE_CHANGES_MAX} settings and symbolic refs have changed`);

  return repository.files.withTemporary(repository.gitDirs.own, async (newIndex) => {
    if (indexEntries.length > 0)
      await buildIndex(repository, indexEntries, nullIdOf(from), newIndex);

    const move = async (): Promise<Snapshot | null> => {
      const { fingerprint, busy } = repository.scan();
      const now = fingerprint === from.fingerprint ? from : await repository.read();
      if (busy === 'rebase' || outdatesDelta(from.state, now.state, delta)) return null;

      await moveRefs(repository, from, delta, who);
      await moveHead(repository, from.state.get('HEAD') ?? '', to.get('HEAD') ?? '');
      const hasNewIndex = lstatOrNull(newIndex) !== null;
      if (hasNewIndex) renameSync(bufferOf(newIndex), bufferOf(indexOf(repository)));
      await writeFiles(repository, from.state, to, delta);
      for (const [key, value] of settings)
        await writeSetting(repository, key.slice(CONFIG.length), from.state.get(key), value);
      return repository.read();
    };
    return repository.inTurn(() => underLock(repository, move));
  });
}

/** Names the settings of a delta that `applyDelta` has left as they were: see `writeSetting`. */
export function noticesOfKeptSettings(from: Snapshot, delta: GitDelta, moved: Snapshot): string[] {
  const kept = delta
    .filter(([key]) => key.startsWith(CONFIG) && moved.state.get(key) === from.state.get(key))
    .map(([key]) => shownPath(key.slice(CONFIG.length)));
  if (kept.length === 0) return [];
  return [
    "meshwork changes no setting of git that has a password or several values, or is not the repository's own, " +
      `so this stayed as it was here: ${kept.join(', ')}`,
  ];
}

/**
 * Updates the index with the times and inodes of files that were placed. Does nothing if git is
 * busy.
 */
export async function refreshIndex(repository: Repository): Promise<void> {
  const index = indexOf(repository);
  const indexStamp = stampOf(lstatOrNull(index));
  const hasIndex = indexStamp !== '';
  if (!hasIndex || repository.scan().busy === 'locked') return;
  // Reading the settings tells `Repository` which git filters it has to switch off.
  if (repository.isHere) await repository.read();

  await repository.files.withTemporary(repository.gitDirs.own, async (copy) => {
    copyIndex(repository, copy);
    const copyStamp = stampOf(lstatOrNull(copy));
    await refreshCopy(repository, copy);
    const wasFreshAlready = stampOf(lstatOrNull(copy)) === copyStamp;
    if (wasFreshAlready) return;

    await underLock(repository, () => {
      const isIndexUnchanged = stampOf(lstatOrNull(index)) === indexStamp;
      if (isIndexUnchanged) renameSync(bufferOf(copy), bufferOf(index));
    });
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

/** Runs `work` while holding `index.lock`. Returns null if somebody else holds it. */
async function underLock<T>(
  { files, gitDirs }: Repository,
  work: () => T | Promise<T>,
): Promise<T | null> {
  const forgetLeftovers = files.lock(
    `${gitDirs.own}/index`,
    `meshwork holds this lock (${randomUUID()})\n`,
  );
  if (forgetLeftovers === null) return null;
  try {
    return await work();
  } finally {
    files.remove(`${gitDirs.own}/index.lock`);
    forgetLeftovers();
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

interface WantedEntry {
  readonly path: string;
  readonly stages: ReturnType<typeof stagesOf>;
}

/** Copies the index to the file `copy`, and changes these entries in the copy. */
async function buildIndex(
  repository: Repository,
  entries: GitDelta,
  nullId: string,
  copy: string,
): Promise<void> {
  const wanted = entries.map(([key, value]) => ({
    path: key.slice(INDEX.length),
    stages: stagesOf(value),
  }));
  const env = { GIT_INDEX_FILE: copy };
  const hasOldEntries = copyIndex(repository, copy);

  const lines = wanted.flatMap((entry) => {
    const mustRemoveOld = hasOldEntries && !replacesOldEntry(entry);
    const added = linesThatAdd(entry);
    return mustRemoveOld ? [`0 ${nullId}\t${entry.path}\0`, ...added] : added;
  });
  await repository.run(['update-index', '-z', '--index-info'], { input: lines.join(''), env });

  await setFlags(repository, wanted, copy);
  await refreshCopy(repository, copy);
}

/**
 * Git shifts all later entries for each one that it adds or removes, so only what can't be replaced
 * is removed.
 */
const replacesOldEntry = ({ stages: [first] }: WantedEntry): boolean =>
  first?.stage === '0' && !first.flags.includes(FLAG.intentToAdd);

/** Lines for `update-index --index-info`. What is only intended is left to `setFlags`. */
const linesThatAdd = ({ path, stages }: WantedEntry): string[] =>
  stages
    .filter(({ flags }) => !flags.includes(FLAG.intentToAdd))
    .map(({ mode, id, stage }) => `${mode} ${id} ${stage}\t${path}\0`);

/** A flag that git refuses is missing in the state that is read afterwards. */
async function setFlags(
  repository: Repository,
  wanted: readonly WantedEntry[],
  copy: string,
): Promise<void> {
  const env = { GIT_INDEX_FILE: copy };
  const pathsWith = (flag: string): string[] =>
    wanted.filter(({ stages }) => stages[0]?.flags.includes(flag)).map(({ path }) => path);
  const runFor = async (paths: readonly string[], args: readonly string[]): Promise<void> => {
    if (paths.length > 0) await repository.tryRun(args, { input: `${paths.join('\0')}\0`, env });
  };

  const intended = pathsWith(FLAG.intentToAdd).filter(
    (path) => lstatOrNull(`${repository.workTree}/${path}`)?.isDirectory() === false,
  );
  await runFor(intended, SET_INTENT_TO_ADD);
  await runFor(pathsWith(FLAG.assumeUnchanged), SET_ASSUME_UNCHANGED);
  await runFor(pathsWith(FLAG.skipWorktree), SET_SKIP_WORKTREE);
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
  const hasRefsAlready = [...from.state.keys()].some(isRef);
  if (hasRefsAlready) return false;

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

async function moveHead(repository: Repository, from: string, to: string): Promise<void> {
  if (from === to) return;

  const nameOf = (value: string): string => value.replace(SYMBOLIC + BRANCHES, '');
  // Only UTF-8 can be passed to git, and a branch with another name must still be left.
  const canNameOldBranch = isUtf8(from);
  // `git checkout -` reads this line in the log of HEAD.
  const logLine = canNameOldBranch
    ? `checkout: moving from ${nameOf(from)} to ${nameOf(to)}`
    : 'checkout';
  const command = isSymbolic(to) ? ['symbolic-ref'] : ['update-ref', '--no-deref'];
  await repository.run([...command, '-m', logLine, 'HEAD', to.replace(SYMBOLIC, '')]);
}

/** Writes the small files of the git folder that a state has, such as MERGE_HEAD. */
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
    const isKeptAsRef = repository.hasReftables && ROOT_REFS.includes(name);
    if (isKeptAsRef) await writeRootRef(repository, name, content);
    else files.write(`${gitDirs.own}/${name}`, content);
  }

  // The lock of this work tree's index does not keep the others from these files.
  for (const name of SHARED_FILES.filter((one) => keys.has(FILE + one)))
    files.replace(`${gitDirs.shared}/${name}`, contentIn(from, name) ?? '', contentIn(to, name));
}

/** Git refuses an ORIG_HEAD whose object is missing. It then stays as it is. */
async function writeRootRef(
  repository: Repository,
  name: string,
  content: string | null,
): Promise<void> {
  const setOrDelete = content ? [name, firstWord(content)] : ['-d', name];
  await repository.tryRun(['update-ref', '--no-deref', ...setOrDelete]);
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
  const isUsersUrl = repository.isHere && key.endsWith('.url');
  const urlInFile = isUsersUrl ? repository.settingsFiles.ownValue(key) : undefined;
  const mayHavePassword = urlInFile !== undefined && urlInFile !== old;
  if (mayHavePassword) return;

  const config = ['config', '--file', fileOfSetting(repository, key)];
  const [first, ...others] = value?.split('\0') ?? [];
  const isList = others.length > 0 || old?.includes('\0') === true;
  const unset = [isList ? '--unset-all' : '--unset', key];
  const set = isList ? ['--replace-all', key] : [key];
  const args = first === undefined ? unset : [...set, first];

  const written = await repository.tryRun([...config, ...args]);
  if (!written.ok) return;
  for (const other of others) await repository.run([...config, '--add', key, other]);
}

/** A setting goes into the shared file, unless the work tree's own file has it already. */
function fileOfSetting({ gitDirs, settingsFiles }: Repository, key: string): string {
  const ofWorkTree = `${gitDirs.own}/config.worktree`;
  const settings = settingsFiles.of(ofWorkTree)?.value ?? [];
  return settings.some((setting) => setting.key === key) ? ofWorkTree : `${gitDirs.shared}/config`;
}
