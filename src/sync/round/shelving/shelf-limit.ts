// Keeps a project's stored contents within `workspaces.shelf_bytes_max`. The shelf holds "sets":
// the changes of one round, for one reason. They are kept in this order: the newest round's sets,
// held sets, base texts for merges, then sets that only serve `undo` (`isUndoOnly`), newer ones
// first. A held set has the only copy of its files. So once held sets fill half of the shelf, the
// user is warned (the set is then `named`), and only a later command evicts it.
import { formatSize, messageOf, systemCodeOf } from '../../../util/index.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import { fileOf } from '../../rules/round/path-states.ts';
import type { RoundRequest, ShelfTerms } from '../../thread/origin-interface.ts';
import { hashesOf, isUndoOnly, SETS_MAX, type ShelfSet } from '../../shelf/shelf.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { quotedCommand, Report } from '../notices/report.ts';
import { removeConflictCopies, shownPaths } from './shelf-writer.ts';
import { fillInHashes } from '../contents/agreed-texts.ts';

/**
 * A full store is brought down to this share of the limit, so that not every round has to rewrite
 * its packs.
 */
const SHARE_AFTER_TIDYING = 7 / 8;
const SHARE_OF_TEXTS_MAX = 1 / 2;
const SHARE_BEFORE_WARNING = 1 / 2;

type Terms = ShelfTerms & Partial<Pick<RoundRequest, 'jobs' | 'batch'>>;

/**
 * Runs after each round, `undo` and `apply`.
 * @returns their outcome, with notices of what was or may be dropped
 */
export async function keepWithinLimit<Outcome extends { readonly notices: readonly string[] }>(
  store: ProjectStore,
  terms: Terms,
  outcome: Outcome,
): Promise<Outcome> {
  const notices = await makeRoom(store, terms).catch((error: unknown) => {
    if (systemCodeOf(error) === '') throw error;
    return [`the shelf could not be kept within its limit: ${messageOf(error)}`];
  });
  return { ...outcome, notices: [...outcome.notices, ...notices] };
}

async function makeRoom(store: ProjectStore, terms: Terms): Promise<string[]> {
  const { shelf, contents } = store;
  const { shelfBytesMax: bytesMax, jobs = [] } = terms;
  // An open intention may be the only reference to the content that its placing replaced.
  if (store.intentions.all.size > 0) return [];
  const hasChanged = shelf.takeChanged();
  const hasEnded = jobs.some(({ stage }) => stage !== 'running');
  if (!hasChanged && !(hasEnded && contents.bytes > bytesMax)) return [];
  let shelved: ReadonlySet<string> | undefined;
  contents.dropLarge((hash) => (shelved ??= shelf.hashes()).has(hash));
  if (contents.bytes > bytesMax) await keepDifferences(store);
  const sets = shelf.all.filter(([, { isGone }]) => isGone !== true).toReversed();
  if (contents.bytes <= bytesMax * SHARE_BEFORE_WARNING && sets.length <= SETS_MAX) return [];
  const isFull = contents.bytes > bytesMax;
  const report = new Report();
  const kept = new Set<string>();
  let keptBytes = 0;
  const costOf = (hashes: Iterable<string>): number =>
    [...hashes].reduce((sum, hash) => sum + (kept.has(hash) ? 0 : contents.bytesOf(hash)), 0);
  const keep = (hashes: Iterable<string>, counts = true): void => {
    if (counts) keptBytes += costOf(hashes);
    for (const hash of hashes) kept.add(hash);
  };
  const roomBytes = isFull ? bytesMax * SHARE_AFTER_TIDYING : bytesMax;
  const isNewest = ({ atMs }: ShelfSet): boolean => atMs === sets[0]?.[1].atMs;
  const wasWarnedOf = ({ named }: ShelfSet): boolean =>
    named !== undefined &&
    (named.batch === undefined || named.batch !== terms.batch) &&
    jobs.some(({ sinceMs }) => sinceMs > named.atMs);
  const mayEvict = (set: ShelfSet): boolean =>
    (isUndoOnly(set) && !isNewest(set)) || wasWarnedOf(set);
  const isValued = ([, set]: (typeof sets)[number]): boolean => isNewest(set) || !isUndoOnly(set);
  const evicted: ShelfSet[] = [];
  const named: ShelfSet[] = [];
  let count = 0;
  const decideOn = ([id, set]: (typeof sets)[number], bytesAllowed: number): void => {
    const hashes = hashesOf(set);
    const fits = keptBytes + costOf(hashes) <= bytesAllowed;
    if (((isFull && !fits) || count >= SETS_MAX) && mayEvict(set)) {
      shelf.evict(id);
      removeConflictCopies(shelf, set, terms.conflicts);
      return void evicted.push(set);
    }
    count += 1;
    // A set that alone exceeds the limit is evicted by the next command. Until then it does not
    // count against others.
    keep(hashes, costOf(hashes) <= bytesMax);
    const isAtRisk =
      !fits ||
      count > SETS_MAX ||
      (!isUndoOnly(set) && keptBytes > bytesMax * SHARE_BEFORE_WARNING);
    if (!isAtRisk || set.named !== undefined || (isUndoOnly(set) && !isNewest(set))) return;
    shelf.put({ ...set, named: { atMs: Date.now(), batch: terms.batch } }, id);
    named.push(set);
  };
  for (const one of sets.filter(isValued)) decideOn(one, bytesMax);
  const textBytesMax = Math.min(roomBytes, keptBytes + bytesMax * SHARE_OF_TEXTS_MAX);
  for (const hash of isFull ? store.agreedHashes() : [])
    if (contents.hasText(hash) && keptBytes + costOf([hash]) <= textBytesMax) keep([hash]);
  for (const one of sets.filter((each) => !isValued(each))) decideOn(one, roomBytes);
  shelf.takeChanged();
  if (isFull) contents.keepOnly((hash) => kept.has(hash), roomBytes);
  const limit = `${formatSize(bytesMax)} (workspaces.shelf_bytes_max)`;
  const what = `to stay within ${limit}, the shelf let go of what it kept for \`undo\` and \`apply\``;
  report.notifyOf(
    [...new Set(evicted.flatMap((set) => set.jobs))],
    (names) => `${what} of ${names}`,
    3,
  );
  for (const set of named) {
    const command = quotedCommand(`${isUndoOnly(set) ? 'undo' : 'apply'} ${set.jobs[0] ?? ''}`);
    const risk = `a later command may push them out: run ${command} before that if you need them, or raise the limit`;
    const text = (names: string): string =>
      `the shelf, with ${limit}, is short of room for versions of ${names}; ${risk}`;
    report.notifyOf(shownPaths(set.files), text, 3);
  }
  return [...report.notices];
}

/**
 * Stores a large version as its difference to the file here, which `undo` and `apply` need
 * unchanged anyway.
 */
async function keepDifferences({ shelf, contents, endpoint }: ProjectStore): Promise<void> {
  const users = new Map<string, number>();
  for (const [, set] of shelf.all)
    for (const hash of hashesOf(set)) users.set(hash, (users.get(hash) ?? 0) + 1);
  for (const [, { why, files, named }] of shelf.all) {
    const hashes = files.map(
      ({ before, after, isApplied }) => fileOf(isApplied ? before : after)?.hash,
    );
    for (const { path, before, after, isApplied } of why === 'came home' && named === undefined
      ? files
      : []) {
      const [stored, base] = (isApplied ? [before, after] : [after, before]).map(fileOf);
      const hash = stored?.hash ?? '';
      if (
        stored === undefined ||
        stored.size <= TEXT_BYTES_MAX ||
        base === undefined ||
        !contents.has(hash)
      )
        continue;
      if (users.get(hash) !== 1 || hashes.indexOf(hash) !== hashes.lastIndexOf(hash)) continue;
      const here = await endpoint.entriesAt([path]);
      await fillInHashes(endpoint, here, [path]);
      if (fileOf(here.get(path))?.hash === base.hash)
        await contents.keepAsDifference(hash, await endpoint.chunks(path));
    }
  }
}
