// Merges a node's changes of a repository with those here, key by key of their `GitState`. Where
// they conflict, here wins, and the node's ref gets another name, so that no commit is lost.
import type { DoubtKind } from '../../commands/rules/doubts.ts';
import {
  BRANCHES,
  branchOf,
  clashesWith,
  commitOf,
  deltaOf,
  type GitDelta,
  type GitStates,
  isEmpty,
  isIndex,
  isOfMerge,
  isRef,
  mergedStashes,
  objectsOf,
  REF_THAT_COMES_HOME,
  SHALLOW,
  shortName,
  SYMBOLIC,
  withDelta,
} from './git-state.ts';

interface GitInputs extends GitStates {
  readonly nodeName: string;
  /**
   * The endpoints are on different branches, so HEAD, the index and a merge under way stay as they
   * are here.
   */
  readonly isOnOtherBranch: boolean;
  /** These branches must not move, since a work tree here has them checked out. */
  readonly taken: ReadonlySet<string>;
  /** Puts the node's commits of a branch on top of those here. Returns null if they don't fit. */
  replay(agreed: string | null, here: string, there: string): Promise<string | null>;
  /** Merges the entries of a path in the index. Returns null if they conflict. */
  merge(agreed: string | null, here: string, there: string): Promise<string | null>;
  notify(kind: DoubtKind, notice: string): void;
}

/** The new values of keys here. Null deletes a key. */
type NewValues = Map<string, string | null>;

interface DisplacedRef {
  readonly ref: string;
  readonly value: string;
}

type Decision =
  | { readonly kind: 'keep' }
  | { readonly kind: 'set'; readonly value: string | null }
  /** The ref here stays, and the node's value needs another name. */
  | { readonly kind: 'displace'; readonly value: string };

const KEEP: Decision = { kind: 'keep' };

export async function reconcileGit(inputs: GitInputs): Promise<GitDelta> {
  const { agreed, here, there } = inputs;
  const newValues: NewValues = new Map();
  const displaced: DisplacedRef[] = [];

  for (const [key, valueThere] of deltaOf(agreed, there)) {
    const valueHere = here.get(key) ?? null;
    if (valueHere === valueThere || !isMergedByKey(inputs, key)) continue;

    const decision = await decideKey(inputs, key, valueThere);
    if (decision.kind === 'displace') displaced.push({ ref: key, value: decision.value });
    if (decision.kind === 'set' && decision.value !== valueHere) newValues.set(key, decision.value);
  }

  storeDisplaced(inputs, newValues, [...displaced, ...strandedHead(inputs, newValues)]);
  const delta = [...newValues];
  return agreed.size > 0 ? delta : [...delta, ...indexOfWinningHead(inputs, delta)];
}

function isMergedByKey({ agreed, isOnOtherBranch }: GitInputs, key: string): boolean {
  if (key === SHALLOW) return false;
  const followsWinningHead = isIndex(key) && agreed.size === 0;
  if (followsWinningHead) return false;

  const belongsToCheckout = key === 'HEAD' || isIndex(key) || isOfMerge(key);
  return !(isOnOtherBranch && belongsToCheckout);
}

async function decideKey(inputs: GitInputs, key: string, there: string | null): Promise<Decision> {
  if (inputs.taken.has(key)) return there === null ? KEEP : { kind: 'displace', value: there };
  if (key === 'HEAD' && inputs.taken.has(branchOf(inputs.there) ?? '')) {
    inputs.notify(
      'only informs',
      `${shortName(there ?? '')} is checked out in another work tree, so HEAD here stays as it is`,
    );
    return KEEP;
  }

  const agreed = inputs.agreed.get(key) ?? null;
  const here = inputs.here.get(key) ?? null;
  if (here === agreed) return { kind: 'set', value: there };

  // Both sides have changed the key.
  if (key === 'stash') return { kind: 'set', value: mergedStashes(agreed, here, there) };
  if (here === null || there === null) return { kind: 'set', value: here ?? there };
  if (isIndex(key))
    return { kind: 'set', value: (await inputs.merge(agreed, here, there)) ?? here };

  const mayHoldNodesCommits =
    isRef(key) && !key.startsWith('refs/remotes/') && !there.startsWith(SYMBOLIC);
  if (!mayHoldNodesCommits) return KEEP;

  const isBranch = key.startsWith(BRANCHES) && !here.startsWith(SYMBOLIC);
  const replayed = isBranch
    ? await inputs.replay(objectsOf(key, agreed)[0] ?? null, here, there)
    : null;
  return replayed === null ? { kind: 'displace', value: there } : { kind: 'set', value: replayed };
}

/**
 * The node's detached HEAD, if it has moved, HEAD here does not follow, and no ref has its commit.
 */
function strandedHead({ agreed, here, there }: GitInputs, newValues: NewValues): DisplacedRef[] {
  const head = there.get('HEAD') ?? '';
  const headHere = newValues.get('HEAD') ?? here.get('HEAD');
  if (branchOf(there) !== null || head === agreed.get('HEAD') || head === headHere) return [];

  const hasRef = [...there].some(([key, value]) => isRef(key) && value === head);
  return hasRef ? [] : [{ ref: `${BRANCHES}detached`, value: head }];
}

/**
 * Without an agreed state it is unknown who staged what, so the index follows the endpoint whose
 * HEAD wins.
 */
function indexOfWinningHead({ here, there }: GitInputs, delta: GitDelta): GitDelta {
  const commit = commitOf(withDelta(here, delta));
  const followsThere = isEmpty(here) || (commit !== commitOf(here) && commit === commitOf(there));
  return followsThere ? deltaOf(here, there).filter(([key]) => isIndex(key)) : [];
}

/** Whether a ref would be the folder of one that stays here, or lie below one. */
type Clashes = (ref: string) => boolean;

/** Gives other names to the displaced refs, and to the new ones that clash with a ref here. */
function storeDisplaced(
  inputs: GitInputs,
  newValues: NewValues,
  displaced: readonly DisplacedRef[],
): void {
  const { here, nodeName } = inputs;
  if (displaced.length === 0 && ![...newValues.keys()].some(isRef)) return;

  const isDeleted = (key: string): boolean => newValues.get(key) === null;
  const clashes = clashesWith([...here.keys()].filter((key) => isRef(key) && !isDeleted(key)));
  const clashing = takeOutClashingRefs(newValues, clashes);

  for (const { ref, value } of [...displaced, ...clashing]) {
    const name = freeNameFor({ ref, value }, inputs, newValues, clashes);
    if (here.get(name) !== value) newValues.set(name, value);
    inputs.notify(
      'displaced commits',
      `the commits of ${nodeName} are in ${shortName(name)}, since ${shortName(ref)} here can't take them`,
    );
  }
}

/** @returns those that need another name. A remote's branch can be fetched again. */
function takeOutClashingRefs(newValues: NewValues, clashes: Clashes): DisplacedRef[] {
  const displaced: DisplacedRef[] = [];
  for (const [ref, value] of newValues) {
    if (!isRef(ref) || value === null || !clashes(ref)) continue;

    newValues.delete(ref);
    if (newValues.get('HEAD') === SYMBOLIC + ref) newValues.delete('HEAD');
    if (!ref.startsWith('refs/remotes/')) displaced.push({ ref, value });
  }
  return displaced;
}

/** The first of `NAME.NODE`, `NAME.NODE.2` and so on that is unused, or has this value already. */
function freeNameFor(
  { ref, value }: DisplacedRef,
  { here, there, nodeName }: GitInputs,
  newValues: NewValues,
  clashes: Clashes,
): string {
  // Git allows no ref that ends in `.lock`.
  const suffix = nodeName.replaceAll(/[^\w-]|^lock$/g, '_');
  const folder = REF_THAT_COMES_HOME.exec(ref)?.[0] ?? '';
  const flattened = folder + ref.slice(folder.length).replaceAll('/', '-');
  const firstChoice = clashes(`${ref}.${suffix}`) ? `${flattened}.${suffix}` : `${ref}.${suffix}`;
  const isFree = (name: string): boolean =>
    !clashes(name) &&
    [here, there, newValues].every((state) => (state.get(name) ?? value) === value);

  let name = firstChoice;
  for (let number = 2; !isFree(name); number++) name = `${firstChoice}.${number}`;
  return name;
}
