import { allowedValues, isDiskSetting } from '../../protocol/sync/git-config.ts';
import { filePathProblem, shownPath } from '../../protocol/sync/tree-path.ts';
import { foldersAbove } from './round/path-states.ts';

/**
 * The pure rules for syncing git. A `GitState` is all of a repository but its objects, as a map of
 * byte strings:
 * - `HEAD` and `refs/…`: an object, or `ref: refs/…`
 * - `index:PATH`: `MODE OBJECT STAGE FLAGS` for each stage, joined by commas. The flags are `a`
 *   (assume-unchanged), `s` (skip-worktree) and `i` (intent-to-add)
 * - `stash`: the lines of its log without their first word, oldest first
 * - `file:NAME`: the content of one of GIT_FILES
 * - `config:KEY`: the values of a setting that may travel, joined by NULs
 * - `excludes`: the patterns that the user ignores in all repositories
 * - `hook:PATH` and `refused:KEY`: nothing. They name a hook or a setting in a node's tree that
 *   never comes home
 */
export type GitState = ReadonlyMap<string, string>;
export type GitDelta = readonly (readonly [key: string, value: string | null])[];

export const INDEX = 'index:';
export const FILE = 'file:';
export const CONFIG = 'config:';
export const HOOK = 'hook:';
export const REFUSED = 'refused:';
export const SYMBOLIC = 'ref: ';
export const BRANCHES = 'refs/heads/';
export const TAGS = 'refs/tags/';
export const SHALLOW = 'file:shallow';
export const EXCLUDE = 'file:info/exclude';
export const NO_STATE: GitState = new Map();

const OTHER_HEADS = ['MERGE_HEAD', 'CHERRY_PICK_HEAD', 'REVERT_HEAD'];
const MERGE_FILES = [...OTHER_HEADS, 'MERGE_MSG', 'MERGE_MODE', 'MERGE_AUTOSTASH', 'SQUASH_MSG'];
export const WORK_TREE_FILES = [...MERGE_FILES, 'ORIG_HEAD', 'FETCH_HEAD', 'info/sparse-checkout'];
/**
 * All work trees of a repository share these files, while each has its own copy of
 * `WORK_TREE_FILES`.
 */
export const SHARED_FILES = ['shallow', 'info/exclude', 'info/attributes'];
const GIT_FILES: ReadonlySet<string> = new Set(
  [...WORK_TREE_FILES, ...SHARED_FILES].map((name) => FILE + name),
);
export const GIT_FILE_BYTES_MAX = 4 * 1024 * 1024;
const REF_BYTES_MAX = 1024;
const SHORT_ID_CHARS = 7;

const OBJECT_AT_LINE_START = /(?<=^|\n)(?:[0-9a-f]{40}|[0-9a-f]{64})(?!\S)/g;
/** The keys besides HEAD, refs and the index whose lines begin with an object. */
const NAMES_OBJECTS = /^(?:stash|file:(?:[A-Z_]+_HEAD|MERGE_AUTOSTASH))$/;
export const REF_THAT_COMES_HOME = /^refs\/(?:heads|tags|remotes|notes)\//;
/** See git-check-ref-format(1). */
// oxlint-disable-next-line no-control-regex -- that is what must not be there
const INVALID_IN_REF = /[\0-\x20\x7f~^:?*[\\]|\.\.|@\{|\/[./]|\.lock(?:\/|$)|[./]$/;
/**
 * Settings that never come home: they describe the repository's format or disk, or allow missing
 * objects.
 */
const LOCAL_SETTING =
  /^config:(?:core\.(?:filemode|symlinks|bare|repositoryformatversion)|extensions\..*|remote\..*\.(?:promisor|partialclonefilter))$/s;

export const isRef = (key: string): boolean => key.startsWith('refs/');
export const isIndex = (key: string): boolean => key.startsWith(INDEX);
export const isRefName = (name: string): boolean =>
  name.length <= REF_BYTES_MAX && !INVALID_IN_REF.test(name);
export const isOfMerge = (key: string): boolean =>
  key.startsWith(FILE) && MERGE_FILES.includes(key.slice(FILE.length));
/** Whether git writes this key as a side effect, so that it does not count as a change. */
export const isIncidental = (key: string): boolean =>
  key === 'file:ORIG_HEAD' || key === 'file:FETCH_HEAD' || key === SHALLOW;
export const linesOf = (text: string | null | undefined): string[] =>
  (text ?? '').split('\n').filter((line) => line !== '');
export const textOf = (lines: readonly string[]): string =>
  lines.map((line) => `${line}\n`).join('');
export const firstWord = (line: string): string => /^\S*/.exec(line)?.[0] ?? '';

export function deltaOf(from: GitState, to: GitState): GitDelta {
  const delta: [string, string | null][] = [];
  if (from === to) return delta;
  for (const key of from.keys()) if (!to.has(key)) delta.push([key, null]);
  for (const [key, value] of to) if (from.get(key) !== value) delta.push([key, value]);
  return delta;
}

export function withDelta(state: GitState, delta: GitDelta): GitState {
  if (delta.length === 0) return state;
  const changed = new Map(state);
  for (const [key, value] of delta) {
    if (value === null) changed.delete(key);
    else changed.set(key, value);
  }
  return changed;
}

/**
 * Whether a delta that was made for the state `read` no longer fits the state `now`. Other work
 * trees change refs and settings at any time. Of these, only what the delta changes counts, and the
 * branch that is checked out. Stashes never count: they go separately, to `changeStashes`, which
 * joins the change with the list as it is by then.
 */
export function outdatesDelta(read: GitState, now: GitState, delta: GitDelta): boolean {
  const changed = deltaOf(read, now);
  if (changed.length === 0) return false;

  const keysThatCount = new Set([
    ...delta.map(([key]) => key),
    branchOf(read),
    branchOf(withDelta(read, delta)),
  ]);
  const isUnrelated = (key: string): boolean =>
    (isRef(key) || key.startsWith(CONFIG)) && !keysThatCount.has(key);
  return changed.some(([key]) => key !== 'stash' && !isUnrelated(key));
}

/**
 * The state that a delta alone has led to, given the state that was read afterwards. That one also
 * has what others did meanwhile, which `undo` must not take back.
 */
export function withAppliedDelta(
  before: GitState,
  delta: GitDelta,
  afterwards: GitState,
): GitState {
  // Others may have moved a ref or the stash since. For the other keys, what git has stored counts.
  const mayHaveMovedOn = (key: string): boolean => key === 'stash' || isRef(key);
  return withDelta(
    before,
    delta.map(([key, value]) => [key, mayHaveMovedOn(key) ? value : (afterwards.get(key) ?? null)]),
  );
}

/**
 * Whether a key is only sent from the origin to the tree. A job's change to such a key stays in the
 * tree.
 */
export const onlyGoesThere = (key: string): boolean =>
  isRef(key) ? !REF_THAT_COMES_HOME.test(key) : key === 'excludes' || LOCAL_SETTING.test(key);

/**
 * Tells whether a setting from a node would change where git here pushes to or fetches from. A new
 * repository and a new submodule may bring their addresses, and a branch may begin or cease to
 * follow one of the user's remotes.
 */
export function changesRemote(here: GitState, key: string, value: string | null): boolean {
  const valueHere = here.get(key) ?? null;
  if (valueHere === value || (valueHere === null && isEmpty(here))) return false;

  const replacesValue = valueHere !== null && value !== null;
  if (/^config:branch\..*\.remote$/s.test(key)) {
    const remote = valueHere ?? value;
    // The remote `.` is the repository itself.
    const isKnownRemote = remote === '.' || here.has(`${CONFIG}remote.${remote}.url`);
    return replacesValue || !isKnownRemote;
  }
  if (key.startsWith(`${CONFIG}remote.`)) return true;
  return /^config:submodule\..*\.url$/s.test(key) && replacesValue;
}

const STAGE = /^1(?:00644|00755|20000|60000) \S+ [0-3] a?s?i?$/;
const MERGED_OR_CONFLICT_STAGES = /^(?:0|1?2?3?)$/;
const NONZERO_HEX = /^0*[1-9a-f][0-9a-f]*$/;
const STASH_LINE = /^\S+ [^<>\0]*<[^<>\0]*> \d+ [+-]\d{4}(?:\t[^\0]*)?$/;

/**
 * Tells whether a node may give a key this value, in a repository whose objects have names of so
 * many digits.
 */
export function isAcceptable(key: string, value: string | null, digits: number): boolean {
  const isBytes = !/[^\0-\xff]/.test(key + value);
  if (!isBytes || (value?.length ?? 0) > GIT_FILE_BYTES_MAX) return false;

  if (key === 'HEAD') return value !== null && isRefValue(value, BRANCHES, digits);
  if (isRef(key)) return isAcceptableRef(key, value, digits);
  if (isIndex(key)) return isAcceptableIndexEntry(key.slice(INDEX.length), value, digits);
  if (key.startsWith(CONFIG)) return isAcceptableSetting(key.slice(CONFIG.length), value);
  return isAcceptableFile(key, linesOf(value), digits);
}

const isObjectId = (word: string, digits: number): boolean =>
  word.length === digits && NONZERO_HEX.test(word);

/** Whether a value names an object, or another ref in this folder. */
function isRefValue(value: string, folder: string, digits: number): boolean {
  if (isObjectId(value, digits)) return true;
  return value.startsWith(SYMBOLIC + folder) && isRefName(value.slice(SYMBOLIC.length));
}

function isAcceptableRef(ref: string, value: string | null, digits: number): boolean {
  const folder = REF_THAT_COMES_HOME.exec(ref)?.[0];
  if (folder === undefined || !isRefName(ref)) return false;
  return value === null || isRefValue(value, folder, digits);
}

function isAcceptableIndexEntry(path: string, value: string | null, digits: number): boolean {
  const stages = stagesOf(value);
  const isWellFormed = (value?.split(',') ?? []).every((text) => STAGE.test(text));
  const namesObjects = stages.every(({ id }) => isObjectId(id, digits));
  const isInOrder = MERGED_OR_CONFLICT_STAGES.test(stages.map(({ stage }) => stage).join(''));
  return isWellFormed && namesObjects && isInOrder && filePathProblem(path) === null;
}

function isAcceptableSetting(name: string, value: string | null): boolean {
  // A setting may be removed if it could be set to a harmless word.
  const values = value ?? 'x';
  const allowed = allowedValues(values.split('\0').map((one) => ({ key: name, value: one })));
  return !isDiskSetting(name) && allowed.get(name)?.join('\0') === values;
}

function isAcceptableFile(key: string, lines: readonly string[], digits: number): boolean {
  const beginsWithObject = (line: string): boolean => isObjectId(firstWord(line), digits);

  if (key === SHALLOW) return lines.every((line) => isObjectId(line, digits));
  if (key === 'stash')
    return lines.every((line) => STASH_LINE.test(line) && beginsWithObject(line));
  if (!GIT_FILES.has(key)) return false;
  return !NAMES_OBJECTS.test(key) || lines.every(beginsWithObject);
}

export function stagesOf(
  value: string | null | undefined,
): Record<'mode' | 'id' | 'stage' | 'flags', string>[] {
  return (value?.split(',') ?? []).map((text) => {
    const [mode = '', id = '', stage = '', flags = ''] = text.split(' ');
    return { mode, id, stage, flags };
  });
}

export const SUBMODULE_MODE = '160000';
export const plainEntry = (mode: string, id: string): string => `${mode} ${id} 0 `;

/** Lists the objects that a key names: blobs for the index, else mostly commits. */
export function objectsOf(key: string, value: string | null | undefined): string[] {
  if (isIndex(key))
    return stagesOf(value).flatMap(({ mode, id, flags }) =>
      mode === SUBMODULE_MODE || flags.includes('i') ? [] : id,
    );
  if (key !== 'HEAD' && !isRef(key) && !NAMES_OBJECTS.test(key)) return [];
  return value?.match(OBJECT_AT_LINE_START) ?? [];
}

/** Lists the objects of which a repository in this state has the whole history. */
export function tipsOf(state: GitState): string[] {
  const tips = new Set<string>();
  for (const [key, value] of state) {
    if (isRef(key) || key === 'HEAD' || key === 'stash')
      for (const id of objectsOf(key, value)) tips.add(id);
  }
  return [...tips];
}

export function isEmpty(state: GitState): boolean {
  for (const key of state.keys()) if (isRef(key) || isIndex(key)) return false;
  return tipsOf(state).length === 0;
}

/** Returns the ref of the branch that is checked out, or null if HEAD is detached. */
export function branchOf(state: GitState): string | null {
  const head = state.get('HEAD') ?? '';
  return head.startsWith(SYMBOLIC) ? head.slice(SYMBOLIC.length) : null;
}

/** Returns the commit that HEAD points to, or null on a branch that has no commit yet. */
export function commitOf(state: GitState): string | null {
  const value = state.get(branchOf(state) ?? 'HEAD');
  return value === undefined || value.startsWith(SYMBOLIC) ? null : value;
}

export const shortId = (id: string): string => id.slice(0, SHORT_ID_CHARS);
export const shortName = (ref: string): string =>
  shownPath(ref.replace(/^(?:ref: )?refs\/[^/]+\//, ''));

export function namesOfKeys(keys: readonly string[]): string[] {
  const nameOf = (key: string): string => {
    if (key.startsWith(BRANCHES)) return `branch ${shortName(key)}`;
    if (key.startsWith(TAGS)) return `tag ${shortName(key)}`;
    if (isRef(key)) return key.startsWith('refs/notes/') ? 'notes' : 'remote branches';
    if (isOfMerge(key)) return 'merge';
    if (key.startsWith(FILE)) return key.slice(FILE.length);
    if (isIndex(key)) return 'index';
    return key.startsWith(CONFIG) ? 'settings' : key;
  };
  return [...new Set(keys.filter((key) => !isIncidental(key)).map(nameOf))].toSorted();
}

export interface GitStates {
  readonly agreed: GitState;
  readonly here: GitState;
  readonly there: GitState;
}

/** What goes with the files of a work tree: HEAD and the index. */
export const checkoutOf = (state: GitState): GitState =>
  new Map([...state].filter(([key]) => isIndex(key) || key === 'HEAD'));

export const isOfHistory = (key: string): boolean =>
  key === 'HEAD' || key === 'stash' || key.startsWith(BRANCHES);

/**
 * Whether the endpoints work on different branches, so that the node's files don't belong in the
 * folder here.
 */
export function areOnOtherBranches(
  { agreed, here, there }: GitStates,
  sourcesChangedThere: boolean,
): boolean {
  if (agreed.size === 0 || here.get('HEAD') === there.get('HEAD')) return false;
  const hasMoved = (state: GitState): boolean =>
    deltaOf(agreed, state).some(([key]) => isOfHistory(key) || isIndex(key));

  if (!hasMoved(here)) return false;
  return hasMoved(there) || (sourcesChangedThere && commitOf(here) !== commitOf(agreed));
}

/**
 * Returns the delta that takes back what the node had staged beyond its last commit, and its merge
 * under way.
 */
export function withoutUncommitted({ agreed, there }: GitStates, lastCommit: GitState): GitDelta {
  return deltaOf(agreed, there).flatMap(([key]) =>
    isIndex(key) || isOfMerge(key) ? [[key, lastCommit.get(key) ?? null] as const] : [],
  );
}

/**
 * Merges the stash lists. A stash that either side dropped is removed. New ones are kept, the
 * node's on top.
 */
export function mergedStashes(
  agreed: string | null,
  here: string | null,
  there: string | null,
): string | null {
  const idsAgreed = new Set(stashIdsOf(agreed));
  const idsHere = new Set(stashIdsOf(here));
  const idsThere = new Set(stashIdsOf(there));
  const wasDroppedThere = (id: string): boolean => idsAgreed.has(id) && !idsThere.has(id);
  const isNew = (id: string): boolean => !idsAgreed.has(id) && !idsHere.has(id);

  const kept = linesOf(here).filter((line) => !wasDroppedThere(firstWord(line)));
  const added = linesOf(there).filter((line) => isNew(firstWord(line)));
  return kept.length + added.length === 0 ? null : [...kept, ...added].join('\n');
}

/** The state's list of stashes without those of another list. */
export const withoutStashes = (state: GitState, others: string | null): string | null =>
  mergedStashes(others, state.get('stash') ?? null, null);

/** The commits of a list of stashes, oldest first. */
export const stashIdsOf = (list: string | null | undefined): string[] =>
  linesOf(list).map(firstWord);

/**
 * Returns a test for paths that can't exist beside these, because one would be a folder of the
 * other.
 */
export function clashesWith(paths: readonly string[]): (path: string) => boolean {
  const files = new Set(paths);
  const folders = new Set(paths.flatMap(foldersAbove));
  return (path) => folders.has(path) || foldersAbove(path).some((folder) => files.has(folder));
}
