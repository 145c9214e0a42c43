// What experience has shown of commands: where each has passed, which nodes have failed it wrongly,
// whether it fails here, how many tests it skips here, and whether it is marked to stay here. A command
// is known by a key, which may also stand for a unit of a suite, or for some tests of a check.
import { z } from 'zod';
import { append, RecentMap } from '../../../util/index.ts';

/** Beyond these limits the oldest entries go, which costs one more try. Using a pass renews it. */
export const PASSED_KEYS_MAX = 8192;
export const LEFT_OUT_MAX = 512;
const FAILING_KEYS_MAX = 1024;
const DOUBTS_MAX = 1024;
const AGREEMENTS_MAX = 1024;
const MARKS_MAX = 1024;
const SKIP_COUNTS_MAX = 2048;
const PASSES_WITH_SIGNS_MAX = 128;
const SIGNS_PER_PASS_MAX = 128;
const PASSES_PER_KEY_MAX = 32;
/** Work trees may have different lockfiles, so a node's passes are kept for several. */
const PASSES_PER_NODE_MAX = 4;

const HASH_CHARS = 12;
/** How the hash of a project without lockfiles begins, which is the SHA-256 of nothing. */
const NO_LOCKFILES = 'e3b0c44298fc';

/**
 * A pass holds only for the lockfiles that it had: a node may lack what later ones ask for. One
 * that is stored as the node alone counts only in projects without lockfiles.
 */
function passOf(node: string, lockfiles: string): string {
  const hash = lockfiles.slice(0, HASH_CHARS);
  return hash === '' || hash === NO_LOCKFILES ? node : `${node} ${hash}`;
}

/** What a wrong failure on a node may be due to, as far as the origin can see it. */
const circumstancesSchema = z.object({
  /** The node's tools with their versions. A version that is not known yet is ''. */
  tools: z.record(z.string(), z.string()),
  /** A hash of the project's lockfiles. */
  lockfiles: z.string(),
});
export type Circumstances = z.infer<typeof circumstancesSchema>;

/** The keys of the paths that some checks run, and of these with all the folders that hold them. */
const reachSchema = z.object({ ends: z.array(z.string()), ways: z.array(z.string()) });
export type Reach = z.infer<typeof reachSchema>;

const overlap = (one: Reach, other: Reach): boolean =>
  one.ends.some((end) => other.ways.includes(end)) ||
  other.ends.some((end) => one.ways.includes(end));

const leftOutSchema = circumstancesSchema.extend({
  key: z.string(),
  /** The node is also left out for all other commands that overlap with this. */
  reach: reachSchema.optional(),
  node: z.string(),
  /** The node's disk was nearly full, so it is left out only while that lasts. */
  until_room: z.boolean().optional(),
  /** The node has not failed, but has skipped tests that run here. */
  has_skipped: z.boolean().optional(),
});
export type LeftOut = z.infer<typeof leftOutSchema>;

/** Each list has its oldest entry first. */
export const trackSnapshotSchema = z.object({
  passed: z.array(z.tuple([z.string(), z.array(z.string())])),
  left_out: z.array(leftOutSchema),
  failing: z.array(z.string()),
  marks: z.array(z.tuple([z.string(), z.string()])).optional(),
  /** Each `sent` once, with the key and the `passOf` of its passes. */
  sent: z.array(z.tuple([z.string(), z.array(z.string())])).optional(),
  /** Each is a key and a node. */
  doubts: z.array(z.string()).optional(),
  /** Each is the hash of a file, and a node. */
  agreements: z.array(z.string()).optional(),
  skips: z.array(z.tuple([z.string(), z.number()])).optional(),
  signs: z.array(z.tuple([z.string(), z.array(z.string())])).optional(),
});
export type TrackSnapshot = z.infer<typeof trackSnapshotSchema>;

export const NO_TRACK: TrackSnapshot = { passed: [], left_out: [], failing: [] };

interface Pass {
  /** As `passOf` gives it. */
  readonly id: string;
  /** The hashes of the names of the variables that the run was sent, with blanks between them. */
  readonly sent: string;
}

export class TrackRecord {
  /** By key, the command's passes on other nodes. */
  readonly #passed = new RecentMap<string, readonly Pass[]>(PASSED_KEYS_MAX);
  /** The commands that have failed both on another node and here, and have not passed since. */
  readonly #failing = new RecentMap<string, true>(FAILING_KEYS_MAX);
  /** The keys and nodes that are in doubt until the next pass there. */
  readonly #doubts = new RecentMap<string, true>(DOUBTS_MAX);
  /** The files and nodes that have come out as here, although under another locale. */
  readonly #agreements = new RecentMap<string, true>(AGREEMENTS_MAX);
  /** By key, why the command stays here, whatever passes later. */
  readonly #marks = new RecentMap<string, string>(MARKS_MAX);
  /** By key, how many tests the command skips here. */
  readonly #skips = new RecentMap<string, number>(SKIP_COUNTS_MAX);
  /** By key and node, the hashes of the signs of lack that the last pass there has printed, or both tries since. */
  readonly #signs = new RecentMap<string, readonly string[]>(PASSES_WITH_SIGNS_MAX);
  #leftOut: readonly LeftOut[];

  constructor({
    passed,
    left_out: leftOut,
    failing,
    marks = [],
    sent = [],
    doubts = [],
    agreements = [],
    skips = [],
    signs = [],
  }: TrackSnapshot = NO_TRACK) {
    const sentTo = new Map(sent.flatMap(([hashes, passes]) => passes.map((one) => [one, hashes])));
    for (const [key, ids] of passed) {
      const passes = ids.map((id) => ({ id, sent: sentTo.get(`${key} ${id}`) ?? '' }));
      this.#passed.set(key, passes);
    }
    for (const key of failing) this.#failing.set(key, true);
    for (const doubt of doubts) this.#doubts.set(doubt, true);
    for (const agreement of agreements) this.#agreements.set(agreement, true);
    for (const [key, why] of marks) this.#marks.set(key, why);
    // A stored key may be followed by a hash of lockfiles. The newest count holds for all of them.
    for (const [key, count] of skips) this.#skips.set(key.replace(/ .*/, ''), count);
    for (const [key, hashes] of signs) this.#signs.set(key, hashes);
    this.#leftOut = leftOut.slice(-LEFT_OUT_MAX);
  }

  hasPassedOn(key: string, node: string, lockfiles: string): boolean {
    return this.#passOn(key, node, lockfiles) !== undefined;
  }

  hasPassedWithAnyLockfiles(key: string, node: string): boolean {
    return this.#passed.get(key)?.some(({ id }) => id.split(' ')[0] === node) === true;
  }

  /** The hashes that `notePassThere` was last given. */
  variablesOfPass(key: string, node: string, lockfiles: string): string[] {
    return this.#passOn(key, node, lockfiles)?.sent.split(' ') ?? [];
  }

  isInDoubt(key: string, node: string): boolean {
    return this.#doubts.has(`${key} ${node}`);
  }

  /** Makes the key's passes the last to be pushed out. */
  renew(key: string): void {
    const passes = this.#passed.get(key);
    if (passes !== undefined) this.#passed.set(key, passes);
  }

  failsHere(key: string): boolean {
    return this.#failing.has(key);
  }

  skipsHere(key: string): number | undefined {
    return this.#skips.get(key);
  }

  /** @returns whether that was news */
  noteSkipsHere(key: string, count: number): boolean {
    const isNews = this.skipsHere(key) !== count;
    this.#skips.set(key, count);
    return isNews;
  }

  signsOfPass(key: string, node: string): readonly string[] {
    return this.#signs.get(`${key} ${node}`) ?? [];
  }

  /** @returns whether that was news */
  noteSignsOfPass(key: string, node: string, hashes: readonly string[]): boolean {
    const kept = [...new Set(hashes)].slice(0, SIGNS_PER_PASS_MAX);
    const isNews = kept.join() !== this.signsOfPass(key, node).join();
    if (kept.length === 0) this.#signs.delete(`${key} ${node}`);
    else this.#signs.set(`${key} ${node}`, kept);
    return isNews;
  }

  hasAgreedOn(file: string, node: string): boolean {
    return this.#agreements.has(`${file} ${node}`);
  }

  noteAgreement(file: string, node: string): void {
    this.#agreements.set(`${file} ${node}`, true);
  }

  markOf(key: string): string | undefined {
    return this.#marks.get(key);
  }

  /** The wrong failures that concern a command, whether or not their circumstances still hold. */
  wrongFailuresOf(key: string, reach?: Reach): LeftOut[] {
    return this.#leftOut.filter(
      (entry) => entry.key === key || (reach && entry.reach && overlap(reach, entry.reach)),
    );
  }

  /**
   * The nodes that have failed the command wrongly, in circumstances that still hold.
   * @param circumstancesOf returns null for a node that is not known any more
   */
  leftOutNodes(key: string, circumstancesOf: (node: string) => Circumstances | null): string[] {
    return this.wrongFailuresOf(key)
      .filter((entry) => areUnchanged(entry, circumstancesOf(entry.node)))
      .map(({ node }) => node);
  }

  /**
   * The node has passed all tests of these paths, in whichever words.
   * @returns whether that was news
   */
  endWrongFailuresAt(ends: readonly string[], node: string): boolean {
    const before = this.#leftOut.length;
    this.#leftOut = this.#leftOut.filter(
      (entry) =>
        entry.node !== node || entry.reach?.ends.every((one) => ends.includes(one)) !== true,
    );
    return this.#leftOut.length < before;
  }

  #leftOutEntry(key: string, node: string): LeftOut | undefined {
    return this.#leftOut.find((one) => one.key === key && one.node === node);
  }

  /**
   * @param variables hashes of the names of those that the run was sent
   * @returns whether that was news
   */
  notePassThere(
    key: string,
    node: string,
    lockfiles: string,
    variables: readonly string[] = [],
  ): boolean {
    const earlier = this.#passOn(key, node, lockfiles);
    const pass = { id: passOf(node, lockfiles), sent: variables.toSorted().join(' ') };
    const passes = [...this.#otherPasses(key, node, lockfiles), pass];
    const oldest = passes
      .filter(({ id }) => id.startsWith(`${node} `))
      .slice(0, -PASSES_PER_NODE_MAX);
    const kept = passes.filter((one) => !oldest.includes(one));
    this.#passed.set(key, kept.slice(-PASSES_PER_KEY_MAX));

    const isNews =
      earlier?.sent !== pass.sent || this.#leftOutEntry(key, node)?.until_room === true;
    if (isNews) this.#removeLeftOut(key, node);
    const wasInDoubt = this.#doubts.delete(`${key} ${node}`);
    return this.#failing.delete(key) || isNews || wasInDoubt;
  }

  /** @returns whether that was news */
  notePassHere(key: string): boolean {
    return this.#failing.delete(key);
  }

  /** The node has failed the command, or has skipped tests, and this machine has not. All trust in that node ends. */
  noteWrongFailure(
    key: string,
    node: string,
    { tools, lockfiles }: Circumstances,
    { hasSkipped = false, reach }: { hasSkipped?: boolean; reach?: Reach | undefined } = {},
  ): void {
    this.voidPasses(node, (one) => one === key);
    const how = { ...(hasSkipped && { has_skipped: true }), ...(reach && { reach }) };
    this.#leaveOut({ key, node, tools, lockfiles, ...how });
  }

  /** The disk may have been the cause of a wrong failure, so the node keeps its pass. */
  leaveOutUntilRoom(key: string, node: string, circumstances: Circumstances, reach?: Reach): void {
    this.#leaveOut({ key, node, ...circumstances, until_room: true, ...(reach && { reach }) });
  }

  /** Forgets the node's passes of some keys, with any lockfiles. */
  voidPasses(node: string, isVoid: (key: string) => boolean): void {
    // A copy is walked, since setting a key moves it to the end.
    for (const [key, passes] of Array.from(this.#passed).filter(([one]) => isVoid(one))) {
      const ofOthers = passes.filter(({ id }) => id.split(' ')[0] !== node);
      this.#passed.set(key, ofOthers);
    }
  }

  /** Forgets what the node has passed, and for what it is left out. */
  forgetNode(node: string): void {
    this.voidPasses(node, () => true);
    for (const key of Array.from(this.#signs.keys()))
      if (key.endsWith(` ${node}`)) this.#signs.delete(key);
    this.#leftOut = this.#leftOut.filter((entry) => entry.node !== node);
  }

  noteDoubt(key: string, node: string): void {
    this.#doubts.set(`${key} ${node}`, true);
  }

  /** The command has failed on another node, and then here too. */
  noteFailureHere(key: string): void {
    this.#failing.set(key, true);
  }

  mark(key: string, why: string): void {
    this.#marks.set(key, why);
  }

  /**
   * Forgets all that keeps the command from other nodes.
   * @returns false if nothing did
   */
  unmark(key: string): boolean {
    const hadWrongFailures = this.wrongFailuresOf(key).length > 0;
    this.#leftOut = this.#leftOut.filter((entry) => entry.key !== key);
    const wasMarked = this.#marks.delete(key);
    return this.#failing.delete(key) || wasMarked || hadWrongFailures;
  }

  snapshot(): TrackSnapshot {
    // Thousands of passes were sent the same few sets of variables.
    const passesBySent = new Map<string, string[]>();
    for (const [key, passes] of this.#passed)
      for (const { id, sent } of passes)
        if (sent !== '') append(passesBySent, sent, `${key} ${id}`);

    return {
      passed: [...this.#passed].map(([key, passes]) => [key, passes.map(({ id }) => id)]),
      left_out: [...this.#leftOut],
      failing: [...this.#failing.keys()],
      marks: [...this.#marks],
      sent: [...passesBySent],
      ...(this.#doubts.size > 0 && { doubts: [...this.#doubts.keys()] }),
      ...(this.#agreements.size > 0 && { agreements: [...this.#agreements.keys()] }),
      ...(this.#skips.size > 0 && { skips: [...this.#skips] }),
      ...(this.#signs.size > 0 && {
        signs: [...this.#signs].map(([key, hashes]) => [key, [...hashes]]),
      }),
    };
  }

  #passOn(key: string, node: string, lockfiles: string): Pass | undefined {
    return this.#passed.get(key)?.find(({ id }) => id === passOf(node, lockfiles));
  }

  #otherPasses(key: string, node: string, lockfiles: string): Pass[] {
    return (this.#passed.get(key) ?? []).filter(({ id }) => id !== passOf(node, lockfiles));
  }

  #leaveOut(entry: LeftOut): void {
    this.#removeLeftOut(entry.key, entry.node);
    this.#leftOut = [...this.#leftOut, entry].slice(-LEFT_OUT_MAX);
    this.#failing.delete(entry.key);
  }

  #removeLeftOut(key: string, node: string): void {
    this.#leftOut = this.#leftOut.filter((entry) => entry.key !== key || entry.node !== node);
  }
}

export function areUnchanged(before: Circumstances, now: Circumstances | null): boolean {
  if (now?.lockfiles !== before.lockfiles) return false;

  const toolsBefore = Object.entries(before.tools);
  if (toolsBefore.length !== Object.keys(now.tools).length) return false;
  // A node that has just started lists its tools before it knows their versions.
  return toolsBefore.every(([tool, version]) => {
    const versionNow = now.tools[tool];
    const isVersionUnknown = !version || !versionNow;
    return versionNow !== undefined && (version === versionNow || isVersionUnknown);
  });
}
