// At its end, a round takes those secrets out of the tree that may no longer be there. It does so
// by a scan of its own and not by the plan, since a secret has to go even if rounds pause, or if the
// rules now hide it from both scans. What a job has written into it goes on the shelf first.
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import type { TreeRules } from '../../../protocol/sync/tree-rules.ts';
import { pathWord, textOfBytes } from '../../../util/index.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import { placeOn, type WhyExpendable } from '../../endpoint/only-copy.ts';
import { filesOf, hasSameContent, pathsWhere } from '../../rules/round/path-states.ts';
import { Fetcher } from '../contents/fetcher.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import { namesOfPaths, pluralize, quotedCommand } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import { intendedCall } from '../state/intentions.ts';
import { secretsOfOtherJobs, secretsToWithdraw } from '../state/secrets-record.ts';
import { RoundError } from '../tree-client.ts';
import { whyExpendableByShelf } from '../placing/expendable.ts';
import { CHANGED_MEANWHILE } from '../placing/place-there.ts';

/** How often the removal of a secret is tried if the file changes meanwhile. */
const TRIES_MAX = 3;

type Obstacle =
  | { readonly kind: 'open' | 'changed' | 'not shelved' }
  | { readonly kind: 'error'; readonly code: string };

/**
 * Removes the secrets that have to go. It costs no call if there are none.
 * @returns notices for the starting jobs
 * @throws RoundError if jobs are to start, and such a secret is still there
 */
export async function withdrawSecrets(round: Round): Promise<string[]> {
  const { request, report, tree } = round;
  const due = secretsToWithdraw(round);
  const obstacles = new Map<string, Obstacle>();

  let toTry = due;
  for (let tries = 1; tries <= TRIES_MAX && toTry.length > 0; tries++) {
    for (const path of toTry) obstacles.delete(path);
    for (const [path, obstacle] of await tryToRemove(round, toTry)) obstacles.set(path, obstacle);
    toTry = pathsWhere(obstacles, ({ kind }) => kind === 'changed');
  }
  if (due.length > 0) tree.finish({ isSettled: false, repositories: [] });

  const isBeforeStart = request.starting.length > 0;
  for (const [path, obstacle] of obstacles) {
    const { problem, remedy } = describeObstacle(request.nodeName, path, obstacle);
    if (isBeforeStart) throw new RoundError('refused', `${problem}; nothing was run. ${remedy}.`);
    report.notify('only informs', problem);
  }
  return isBeforeStart ? noticesOfSharedSecrets(round) : [];
}

/** @returns the paths that are still there. The others are taken out of the record. */
async function tryToRemove(round: Round, paths: readonly string[]): Promise<Map<string, Obstacle>> {
  const { tree, syncState } = round;
  const toRemove = await findInTree(round, paths);
  const obstacles = new Map<string, Obstacle>();

  // What a program wrote to a removed file would be put back, and the secret with it.
  for (const path of await tree.beingWritten(paths)) obstacles.set(path, { kind: 'open' });
  for (const path of obstacles.keys()) toRemove.delete(path);

  const whyExpendable = await shelveOnlyCopies(round, toRemove);
  for (const [path, entry] of toRemove) {
    const isStillOnlyCopy = entry !== undefined && whyExpendable(path, entry) === null;
    if (!isStillOnlyCopy) continue;
    // Its fetch has failed: for lack of room here, or else because it changed after it was hashed.
    obstacles.set(path, { kind: round.report.whyNoRoom === null ? 'changed' : 'not shelved' });
    toRemove.delete(path);
  }
  for (const [path, obstacle] of await removeFromTree(round, toRemove, whyExpendable))
    obstacles.set(path, obstacle);

  for (const path of paths) if (!obstacles.has(path)) syncState.sentSecrets.delete(path);
  return obstacles;
}

/**
 * What the tree has at these paths, except folders. Where even this scan lists nothing, the agreed
 * entry is given: the node removes a file only if it is as given, and says so if there is none.
 */
export async function findInTree(
  { request, store, syncState, tree }: Round,
  paths: readonly string[],
): Promise<Map<string, Entry | undefined>> {
  const scanned = await store.scanner.scan(request.scan, 'hinted');
  if (!scanned.ok) throw new RoundError(scanned.error.code, scanned.error.message);

  const { entries } = await tree.scan({
    rules: rulesThatList(scanned.value.treeRules, paths),
    outputs: [],
    prepared: request.prepared,
    installed: request.installed,
    repositories: [],
    depth: 'thorough',
    identity: syncState.facts.identities?.there ?? null,
  });
  const listed = new Map(entries);
  await fillInHashes(tree, listed, paths);

  const found = paths.map(
    (path) => [path, listed.get(path) ?? syncState.agreed.get(path)] as const,
  );
  return new Map(found.filter(([, entry]) => entry?.kind !== 'folder'));
}

/** A scan lists what was sent by a decision, even in a folder that it leaves out. */
const rulesThatList = (rules: TreeRules, paths: readonly string[]): TreeRules => ({
  ...rules,
  sent: [...new Set([...paths, ...rules.sent])],
});

/**
 * Holds on the shelf those versions that this machine has never had.
 * @returns why each version may be destroyed now
 */
async function shelveOnlyCopies(
  round: Round,
  found: ReadonlyMap<string, Entry | undefined>,
): Promise<WhyExpendable> {
  const { request, store, syncState, shelfWriter } = round;
  if (request.kind === 'overwrite') return () => 'unwanted';

  const here = await store.endpoint.entriesAt(found.keys());
  await fillInHashes(store.endpoint, here, found.keys());
  const wasHere = (path: string, entry: Entry | undefined): boolean =>
    hasSameContent(entry, syncState.agreed.get(path)) || hasSameContent(entry, here.get(path));
  const whyShelvedEarlier = whyExpendableByShelf(store);
  const onlyCopies = pathsWhere(
    found,
    (entry, path) =>
      entry !== undefined && !wasHere(path, entry) && whyShelvedEarlier(path, entry) === null,
  );

  const fetcher = new Fetcher(round, here);
  const files = filesOf(found, onlyCopies);
  const unfetched = await fetcher.fetch(files);
  for (const file of files) fetcher.keep(file);
  const mustSync = true;
  store.contents.flush(mustSync);

  const changes = onlyCopies
    .filter((path) => !unfetched.includes(path))
    .map((path) => ({
      path,
      before: syncState.agreed.get(path) ?? here.get(path),
      after: found.get(path),
      isApplied: false,
    }));
  shelfWriter.add('secret', changes);

  const whyShelved = whyExpendableByShelf(store);
  return (path, entry) => (wasHere(path, entry) ? 'agreed' : whyShelved(path, entry));
}

/** @returns the paths that are still there */
export async function removeFromTree(
  { store, syncState, tree }: Round,
  found: ReadonlyMap<string, Entry | undefined>,
  whyExpendable: WhyExpendable,
): Promise<Map<string, Obstacle>> {
  const obstacles = new Map<string, Obstacle>();
  if (found.size === 0) return obstacles;

  const placings = [...found].map(([path, seen]) => ({ path, seen }));
  const call = intendedCall(store, syncState);
  const results = await placeOn(
    tree,
    { ...call, placings, body: NO_BYTES, areClocksApart: false },
    whyExpendable,
  );
  call.conclude(placings, results);

  for (const [at, { path }] of placings.entries()) {
    const result = results[at] ?? CHANGED_MEANWHILE;
    if (result === CHANGED_MEANWHILE) obstacles.set(path, { kind: 'changed' });
    else if (result !== true) obstacles.set(path, { kind: 'error', code: result });
  }
  return obstacles;
}

function describeObstacle(
  node: string,
  path: string,
  obstacle: Obstacle,
): Record<'problem' | 'remedy', string> {
  const reasons = {
    open: 'a program there is writing to it',
    changed: 'it keeps changing, or is excluded and has changed',
    'not shelved': 'there is no room here for what a command wrote into it',
  };
  const why = obstacle.kind === 'error' ? obstacle.code : reasons[obstacle.kind];
  const send = quotedCommand(`secrets send ${pathWord(textOfBytes(path))}`);
  return {
    problem: `the secret ${namesOfPaths([path])} cannot be removed from ${node} (${why})`,
    remedy: `Remove it there, or allow it by ${send}`,
  };
}

/** Jobs in one tree see the same files, so one's `--include` also holds for the others. */
function noticesOfSharedSecrets(round: Round): string[] {
  const shared = secretsOfOtherJobs(round.request, round.syncState);
  if (shared.length === 0) return [];

  const areThere = `${namesOfPaths(shared)} ${pluralize(shared, 'is', 'are')} on ${round.request.nodeName}`;
  return [
    `${areThere} for the --include of a command that still runs, ` +
      `so this one can read ${pluralize(shared, 'it', 'them')}, too`,
  ];
}
