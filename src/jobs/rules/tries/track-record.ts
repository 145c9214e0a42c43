// What experience has shown of commands: where each has passed, which nodes have failed it wrongly,
// whether it fails here, and whether it is marked to stay here. A command is known by a key, which
// may also stand for a unit of a suite, or for all parts of a line.
import { z } from 'zod';
import { RecentMap } from '../../../util/index.ts';

/** Beyond these limits the oldest entries go. That costs at most one more try for each. */
export const PASSED_KEYS_MAX = 8192;
export const LEFT_OUT_MAX = 512;
const FAILING_KEYS_MAX = 1024;
const MARKS_MAX = 1024;
const PASSES_PER_KEY_MAX = 32;
/** Work trees may have different lockfiles, so a node's passes are kept for several. */
const PASSES_PER_NODE_MAX = 4;

const HASH_CHARS = 12;
/** How the hash of a project without lockfiles begins, which is the SHA-256 of nothing. */
const NO_LOCKFILES = 'e3b0c44298fc';

/**
 * A pass holds only for the lockfiles that it had: a node may lack what later ones ask for. Releases
 * up to 1.4.0 stored the node alone, so their passes count only in projects without lockfiles.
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

const leftOutSchema = circumstancesSchema.extend({ key: z.string(), node: z.string() });
type LeftOut = z.infer<typeof leftOutSchema>;

/** Each list has its oldest entry first. */
export const trackSnapshotSchema = z.object({
  passed: z.array(z.tuple([z.string(), z.array(z.string())])),
  left_out: z.array(leftOutSchema),
  failing: z.array(z.string()),
  /** Absent in the records of releases up to 1.2.0. */
  marks: z.array(z.tuple([z.string(), z.string()])).optional(),
});
export type TrackSnapshot = z.infer<typeof trackSnapshotSchema>;

export const NO_TRACK: TrackSnapshot = { passed: [], left_out: [], failing: [] };

export class TrackRecord {
  /** By key, a `passOf` for each of the command's passes on other nodes. */
  readonly #passed = new RecentMap<string, readonly string[]>(PASSED_KEYS_MAX);
  /** The commands that have failed both on another node and here, and have not passed since. */
  readonly #failing = new RecentMap<string, true>(FAILING_KEYS_MAX);
  /** By key, why the command stays here, whatever passes later. */
  readonly #marks = new RecentMap<string, string>(MARKS_MAX);
  #leftOut: readonly LeftOut[];

  constructor({ passed, left_out: leftOut, failing, marks = [] }: TrackSnapshot = NO_TRACK) {
    for (const [key, nodes] of passed) this.#passed.set(key, nodes);
    for (const key of failing) this.#failing.set(key, true);
    for (const [key, why] of marks) this.#marks.set(key, why);
    this.#leftOut = leftOut.slice(-LEFT_OUT_MAX);
  }

  hasPassedOn(key: string, node: string, lockfiles: string): boolean {
    return this.#passed.get(key)?.includes(passOf(node, lockfiles)) === true;
  }

  failsHere(key: string): boolean {
    return this.#failing.has(key);
  }

  markOf(key: string): string | undefined {
    return this.#marks.get(key);
  }

  /** Whether `leftOutNodes` could name a node, so that the circumstances are worth finding out. */
  hasWrongFailures(key: string): boolean {
    return this.#leftOut.some((entry) => entry.key === key);
  }

  /**
   * The nodes that have failed the command wrongly, in circumstances that still hold.
   * @param circumstancesOf returns null for a node that is not known any more
   */
  leftOutNodes(key: string, circumstancesOf: (node: string) => Circumstances | null): string[] {
    return this.#leftOut
      .filter((entry) => entry.key === key && areUnchanged(entry, circumstancesOf(entry.node)))
      .map(({ node }) => node);
  }

  /** @returns whether that was news */
  notePassThere(key: string, node: string, lockfiles: string): boolean {
    const wasKnown = this.hasPassedOn(key, node, lockfiles);
    const passes = [...this.#otherPasses(key, node, lockfiles), passOf(node, lockfiles)];
    const oldest = passes
      .filter((pass) => pass.startsWith(`${node} `))
      .slice(0, -PASSES_PER_NODE_MAX);
    const kept = passes.filter((pass) => !oldest.includes(pass));
    this.#passed.set(key, kept.slice(-PASSES_PER_KEY_MAX));
    if (!wasKnown) this.#removeLeftOut(key, node);

    const wasFailing = this.#failing.delete(key);
    return wasFailing || !wasKnown;
  }

  /** @returns whether that was news */
  notePassHere(key: string): boolean {
    return this.#failing.delete(key);
  }

  /** The command has failed on the node, and then passed here. Its pass there is void. */
  noteWrongFailure(key: string, node: string, { tools, lockfiles }: Circumstances): void {
    this.voidPass(key, node, lockfiles);
    this.#removeLeftOut(key, node);
    this.#leftOut = [...this.#leftOut, { key, node, tools, lockfiles }].slice(-LEFT_OUT_MAX);
    this.#failing.delete(key);
  }

  voidPass(key: string, node: string, lockfiles: string): void {
    if (this.hasPassedOn(key, node, lockfiles))
      this.#passed.set(key, this.#otherPasses(key, node, lockfiles));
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
    const hadWrongFailures = this.hasWrongFailures(key);
    this.#leftOut = this.#leftOut.filter((entry) => entry.key !== key);
    const wasMarked = this.#marks.delete(key);
    return this.#failing.delete(key) || wasMarked || hadWrongFailures;
  }

  snapshot(): TrackSnapshot {
    return {
      passed: [...this.#passed].map(([key, nodes]) => [key, [...nodes]]),
      left_out: [...this.#leftOut],
      failing: [...this.#failing.keys()],
      marks: [...this.#marks],
    };
  }

  #otherPasses(key: string, node: string, lockfiles: string): string[] {
    return (this.#passed.get(key) ?? []).filter((pass) => pass !== passOf(node, lockfiles));
  }

  #removeLeftOut(key: string, node: string): void {
    this.#leftOut = this.#leftOut.filter((entry) => entry.key !== key || entry.node !== node);
  }
}

function areUnchanged(before: Circumstances, now: Circumstances | null): boolean {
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
