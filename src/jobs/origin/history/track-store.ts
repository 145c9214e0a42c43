// Keeps the track record of this node's commands in `jobs/track-record.json`, and tells placement
// what follows from it.
import { join } from 'node:path';
import { z } from 'zod';
import { onlyShapesOutput, WHOLE_PACKAGE } from '../../../commands/rules/known-check.ts';
import type { LineChecks } from '../../../commands/rules/line-checks.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import { readJsonFile, writeJsonFile } from '../../../platform/files/json-file.ts';
import type { ApiResults } from '../../../protocol/control-reports.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import { nodeIdSchema } from '../../../protocol/mesh/trust.ts';
import { isIfLacking } from '../../../settings/load-config.ts';
import type { ProjectService } from '../../../sync/index.ts';
import { cliCommand, isNodeId, MeshError, type NodeId, tryOrWarn } from '../../../util/index.ts';
import {
  type CommandId,
  commandIdOf,
  fileHashOf,
  keyWithin,
  variableHashOf,
} from '../../rules/history/command-key.ts';
import type { Refusals } from '../../rules/scheduling/origin-job.ts';
import { CheckKeys, keysThatHold, reachOfAll } from '../../rules/tries/check-keys.ts';
import type { TrackedSpec } from '../../rules/tries/first-try.ts';
import {
  areUnchanged,
  type Circumstances,
  type LeftOut,
  NO_TRACK,
  type Reach,
  TrackRecord,
  type TrackSnapshot,
  trackSnapshotSchema,
} from '../../rules/tries/track-record.ts';
import {
  CODE_WOULD_BE_LOST,
  whyFailingStays,
  whyLeftOut,
  whyLeftOutForSkips,
  whyLeftOutUntilRoom,
} from '../../rules/tries/try-texts.ts';
import type { HistoryStore } from './history-store.ts';

/** A batch may bring hundreds of first passes in a second. They share one write in this time. */
const WRITE_INTERVAL_MS = 1000;

const NOT_PASSED_ALL = reasonOf('other', 'has not passed all commands of this group yet');

const LEFT_STATES_MAX = 256;

/** A build or data of coverage that is the project's newest, and of use only on its node. */
const leftStateSchema = z.object({
  /** The top of the work tree. */
  root: z.string(),
  kind: z.enum(['build', 'coverage']),
  key: z.string(),
  node: nodeIdSchema,
  name: z.string(),
  /** The state is outdated once one of the paths `signs` is newer than this, by the wall clock. */
  since_ms: z.number(),
  signs: z.array(z.string()),
  /** If a build does not serve every ctest: `UNTESTED`, or the selection of tests that has passed in it. */
  limit: z.string().optional(),
});
export type LeftState = z.infer<typeof leftStateSchema>;

const storedSchema = trackSnapshotSchema.extend({
  /** The oldest comes first. */
  left_states: z.array(leftStateSchema).optional(),
});

interface TrackStoreOptions extends Pick<
  ThisNode,
  'home' | 'config' | 'log' | 'self' | 'mesh' | 'link' | 'factsOfNode' | 'hasThisPlatform'
> {
  readonly history: Pick<HistoryStore, 'placeOf'>;
  readonly projects: Pick<ProjectService, 'hashOfLockfiles'>;
}

export type CommandInFolder = Pick<TrackedSpec, 'cwd' | 'command' | 'known'>;

interface Completeness {
  /** If the output may not have told all, it only adds to what is known. */
  readonly isComplete: boolean;
}

export class TrackStore {
  readonly #options: TrackStoreOptions;
  readonly #path: string;
  readonly #record: TrackRecord;
  #leftStates: readonly LeftState[];
  #writeTimer: NodeJS.Timeout | null = null;
  #hasUnwrittenNews = false;

  /** Starts empty if the file is unusable. */
  constructor(options: TrackStoreOptions) {
    this.#options = options;
    this.#path = join(options.home.jobs, 'track-record.json');

    const read = readJsonFile(this.#path, storedSchema);
    if (!read.ok) {
      const details = { path: this.#path, error: read.error.what };
      options.log.warn('the record of where commands have passed begins anew', details);
    }
    const stored: z.infer<typeof storedSchema> = (read.ok ? read.value : null) ?? NO_TRACK;
    const marks = stored.marks ?? separateMarksIn(options.home.jobs);
    this.#record = new TrackRecord({ ...stored, marks });
    this.#leftStates = stored.left_states ?? [];
  }

  /** If not, a failure counts wherever it happens, and earlier ones keep nothing from a node. */
  get isRuleOn(): boolean {
    return this.#options.config.jobs.second_try !== false;
  }

  get isIfLacking(): boolean {
    return isIfLacking(this.#options.home.config, this.#options.config);
  }

  /**
   * Whether the node has passed this very line, and since then has failed none of its checks wrongly.
   * @param lockfiles the hash of those whose dependencies the node does not get from here
   */
  hasPassedOn(spec: CommandInFolder, node: NodeId, lockfiles = ''): boolean {
    const id = this.idOf(spec);
    const doubted = this.#checksOf(spec).filter(({ key }) => this.#record.isInDoubt(key, node));
    const keys = [id, ...doubted.map(({ key }) => keyWithin(key, id))];
    return keys.every((key) => this.#usePass(key, node, lockfiles));
  }

  /**
   * Whether the node has passed all tests of all the line's checks, in whichever lines.
   * @param isDoubtHeeded false to ask whether it would have, but for a `conftest.py`
   */
  hasPassedChecksOn(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles = '',
    { isDoubtHeeded = true } = {},
  ): boolean {
    const passes = this.#passesOfPaths(spec, node, lockfiles, isDoubtHeeded);
    return !this.#isExact && passes.length > 0 && passes.every((keys) => keys.length > 0);
  }

  /** Those of the variables that may choose tests, and that some of these passes were not sent. */
  variablesNewToChecks(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles: string,
    names: readonly string[],
  ): string[] {
    const sent = this.#passesOfPaths(spec, node, lockfiles, true).map(
      (keys) => new Set(keys.flatMap((key) => this.#record.variablesOfPass(key, node, lockfiles))),
    );
    return names.filter(
      (name) => !onlyShapesOutput(name) && sent.some((one) => !one.has(variableHashOf(name))),
    );
  }

  /**
   * Whether the user trusts a node with a check that it has not passed with the present lockfiles.
   * If it has with others, the new dependencies may well be why it fails.
   */
  trustsWithoutPass(spec: CommandInFolder, node: NodeId): boolean {
    if (!this.isIfLacking) return false;
    return !this.#record.hasPassedWithAnyLockfiles(this.idOf(spec), node);
  }

  /**
   * How many tests the line is known to skip here. Without such a count, the smallest one is used of
   * the runs that include all its tests.
   * @param node a wider count is not used if this node has skipped more of those tests
   */
  skipsHere(spec: CommandInFolder, node?: NodeId): number {
    const countsOf = (keys: readonly string[]): number[] =>
      keys.flatMap((key) => this.#record.skipsHere(key) ?? []);
    const [runner, ...more] = this.#runnersOf(spec);
    const sole = more.length === 0 ? runner : undefined;
    const [own] = countsOf([...this.#keysOfCount(spec), sole?.ofCount ?? []].flat());
    if (own !== undefined || sole === undefined || this.#isExact) return own ?? 0;

    const isSettled = (key: string): boolean =>
      node !== undefined && this.#record.hasPassedWithAnyLockfiles(key, node);
    const [first = [], ...others] = sole.ofWiderCounts.map((one) => keysThatHold(one, isSettled));
    const wider = first.filter((key) => others.every((keys) => keys.includes(key)));
    if (node !== undefined && wider.some((key) => this.#record.isInDoubt(key, node))) return 0;
    const counts = countsOf(wider);
    return counts.length === 0 ? 0 : Math.min(...counts);
  }

  noteSkipsHere(spec: CommandInFolder, count: number, { isComplete }: Completeness): void {
    if (!isComplete && count <= this.skipsHere(spec)) return;
    const news = this.#keysOfCount(spec).map((key) => this.#record.noteSkipsHere(key, count));
    if (news.includes(true)) this.#writeThrottled();
  }

  /** The hashes of the signs of lack that the line's tests have printed in passes on the node, or in both tries. */
  signsOfPass(spec: CommandInFolder, node: NodeId): readonly string[] {
    return this.#keysOfSigns(spec).flatMap((key) => this.#record.signsOfPass(key, node));
  }

  /** Only a pass of all tests replaces the earlier signs. */
  noteSignsOfPass(
    spec: CommandInFolder,
    node: NodeId,
    hashes: readonly string[],
    { isComplete }: Completeness,
  ): void {
    const isOfAll = this.#runnersOf(spec).every(
      ({ passesAllItReaches, check }) =>
        passesAllItReaches && check.paths?.some(({ own }) => own === WHOLE_PACKAGE),
    );
    const news = this.#keysOfSigns(spec).map((key) => {
      const earlier = isComplete && isOfAll ? [] : this.#record.signsOfPass(key, node);
      return this.#record.noteSignsOfPass(key, node, [...hashes, ...earlier]);
    });
    if (news.includes(true)) this.#writeThrottled();
  }

  /**
   * Why automatic routing keeps the command here; null if neither a mark nor its failures do.
   * @param checks the checks of the line, by which its passes and failures are known
   */
  whyHere(line: CommandInFolder, checks = line): ReasonToStay | null {
    const isLineMarked = this.#record.markOf(this.idOf(line)) !== undefined;
    const id = this.idOf(isLineMarked ? line : checks);
    const mark = this.#record.markOf(id);
    const step = cliCommand(`unmark ${id}`);
    if (mark !== undefined)
      return {
        kind: 'marked line',
        text: `${mark} (\`${step}\` lets it run elsewhere again)`,
        step,
      };

    if (!this.isRuleOn || !this.#record.failsHere(id)) return null;
    return { kind: 'earlier run', text: whyFailingStays(id), step };
  }

  /** The nodes that automatic routing leaves out for the command, each with the reason. */
  async leftOutNodes(spec: TrackedSpec, withFullDisk: readonly NodeId[] = []): Promise<Refusals> {
    const failures = this.#record.wrongFailuresOf(
      this.idOf(spec),
      reachOfAll(this.#checksOf(spec)),
    );
    if (!this.isRuleOn || failures.length === 0) return new Map();

    const lockfiles = await this.hashOfLockfiles(spec);
    const refusals = failures.flatMap((failure) => {
      const { node, until_room: isUntilRoom } = failure;
      if (!isNodeId(node) || (isUntilRoom && !withFullDisk.includes(node))) return [];
      if (!areUnchanged(failure, this.#circumstancesOf(node, lockfiles))) return [];
      return [[node, [reasonOf('other', whyAvoided(failure))]] as const];
    });
    return new Map(refusals);
  }

  /**
   * The nodes on which a first try of this line would come to no verdict, so that a failure that only
   * such a node has would be read on every call.
   */
  nodesUnfitForFirstTry({ codes }: LineChecks): Refusals {
    if (!this.isRuleOn || codes !== 'lost') return new Map();

    const reasons = [reasonOf('other', CODE_WOULD_BE_LOST)];
    return new Map(this.#otherNodes.map((node) => [node, reasons]));
  }

  /**
   * The items of a group share one attempt, so none of them could get a second try. Therefore a
   * group may go only to nodes that have passed all of its checks and builds.
   * @returns the other nodes; null if the items should be submitted singly, to get their first tries
   */
  nodesUnfitForGroup(
    checks: readonly CommandInFolder[],
    lockfilesOn?: (node: NodeId) => string,
  ): Refusals | null {
    if (!this.isRuleOn || checks.length === 0) return new Map();
    if (checks.some((item) => this.whyHere(item) !== null)) return null;

    const { link, hasThisPlatform } = this.#options;
    const hasPassedAll = (node: NodeId): boolean =>
      checks.every((item) => this.hasPassedOn(item, node, lockfilesOn?.(node)));
    const likelyNodes = this.#otherNodes.filter(
      (node) => link(node) !== null && hasThisPlatform(node),
    );
    if (likelyNodes.length > 0 && !likelyNodes.some(hasPassedAll)) return null;

    const unfit = this.#otherNodes.filter((node) => !hasPassedAll(node));
    return new Map(unfit.map((node) => [node, [NOT_PASSED_ALL]]));
  }

  hashOfLockfiles(spec: JobSpec): Promise<string> {
    return this.#options.projects.hashOfLockfiles(spec);
  }

  /**
   * For a split run, which keeps a track record of its own units. `forgetNodes` can't reach that, so a
   * node's answer about secret variables counts there as a part of the lockfiles.
   */
  async circumstances(
    spec: JobSpec,
    answerFor: (node: NodeId) => string | undefined,
  ): Promise<ApiResults['circumstances']> {
    if (!this.isRuleOn) return { by_node: null };

    const lockfiles = await this.hashOfLockfiles(spec);
    const circumstancesByNode = this.#otherNodes.flatMap((node) => {
      const circumstances = this.#circumstancesOf(node, `${answerFor(node) ?? ''}${lockfiles}`);
      return circumstances === null ? [] : [[node, circumstances] as const];
    });
    return { by_node: Object.fromEntries(circumstancesByNode) };
  }

  /**
   * @param lockfiles as for `hasPassedOn`
   * @param variables the names of those that the run was sent
   */
  notePass(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles = '',
    variables: readonly string[] = [],
  ): void {
    const id = this.idOf(spec);
    if (node === this.#options.self()) {
      if (this.#record.notePassHere(id)) this.#writeThrottled();
      return;
    }

    // A suite whose tests are in use is not to be pushed out by their passes.
    this.#passesOfPaths(spec, node, lockfiles, true);
    const checks = this.#checksOf(spec);
    const hashes = variables.map(variableHashOf);
    const doubted = checks.filter(({ key }) => this.#record.isInDoubt(key, node));
    const ofLine = [id, ...doubted.map(({ key }) => keyWithin(key, id))];
    const { ends } = reachOfAll(checks.filter((one) => one.passesAllItReaches));
    const news = [
      ...ofLine.map((key) => this.#record.notePassThere(key, node, lockfiles)),
      ...checks
        .flatMap(({ earned }) => earned)
        .map((key) => this.#record.notePassThere(key, node, lockfiles, hashes)),
      this.#record.endWrongFailuresAt(ends, node),
    ];
    if (news.includes(true)) this.#writeThrottled();
  }

  /**
   * The node is left out for the line, and for all lines whose tests overlap with its own.
   * @param lockfiles their hash at the time of the failure
   */
  noteWrongFailure(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles: string,
    { hasSkipped = false } = {},
  ): void {
    const circumstances = this.#circumstancesOf(node, lockfiles) ?? { tools: {}, lockfiles };
    const how = { hasSkipped, reach: this.#blamedIn(spec) };
    this.#record.noteWrongFailure(this.idOf(spec), node, circumstances, how);
    if (hasSkipped) for (const key of this.#keysOfCount(spec)) this.#record.noteDoubt(key, node);
    this.endTrust(spec, node);
  }

  /**
   * The node gets a first try again for all lines with one of these checks. Their ids are not known here,
   * so the doubt is noted for the check. Only the passes of lines that come after it count then.
   */
  endTrust(spec: CommandInFolder, node: NodeId): void {
    const checks = this.#checksOf(spec).map(({ key }) => key);
    const starts = [this.idOf(spec), ...checks];
    this.#record.voidPasses(node, (key) => starts.some((start) => key.startsWith(start)));
    for (const key of checks) this.#record.noteDoubt(key, node);
    this.#write();
  }

  /** Each command gets a first try on these nodes again, and none avoids them any more. */
  forgetNodes(nodes: readonly NodeId[]): void {
    for (const node of nodes) this.#record.forgetNode(node);
    if (nodes.length > 0) this.#write();
  }

  /** The command has failed on a node whose disk was nearly full, and then passed here. */
  noteFailureOnFullDisk(spec: CommandInFolder, node: NodeId, lockfiles: string): void {
    const circumstances = this.#circumstancesOf(node, lockfiles) ?? { tools: {}, lockfiles };
    this.#record.leaveOutUntilRoom(this.idOf(spec), node, circumstances, this.#blamedIn(spec));
    this.#write();
  }

  noteFailureHere(spec: CommandInFolder): void {
    this.#record.noteFailureHere(this.idOf(spec));
    this.#write();
  }

  /** Whether the node has made of that file what this machine made of it, despite its locale. */
  hasAgreedOn({ cwd }: CommandInFolder, node: NodeId, path: string): boolean {
    return this.#record.hasAgreedOn(fileHashOf(this.#options.history.placeOf(cwd), path), node);
  }

  noteAgreement({ cwd }: CommandInFolder, node: NodeId, paths: readonly string[]): void {
    const place = this.#options.history.placeOf(cwd);
    for (const path of paths) this.#record.noteAgreement(fileHashOf(place, path), node);
    this.#write();
  }

  /** The states that commands of the project around this directory have left on other nodes. */
  statesElsewhere(cwd: string): LeftState[] {
    const { root } = this.#options.history.placeOf(cwd);
    return this.#leftStates.filter((state) => state.root === root);
  }

  /**
   * Notes that a node has built or measured, which replaces the builds that it had left before.
   * @param left null if this machine has the result too, so that no node has a newer one
   */
  noteStates(
    cwd: string,
    maker: Pick<LeftState, 'kind' | 'node' | 'name'>,
    left: readonly Pick<LeftState, 'key' | 'signs' | 'since_ms' | 'limit'>[] | null,
  ): void {
    const { root } = this.#options.history.placeOf(cwd);
    const isReplaced = ({ node, key }: LeftState): boolean =>
      left === null ||
      (maker.kind === 'build' && node === maker.node) ||
      left.some((one) => one.key === key);
    const kept = this.#leftStates.filter(
      (state) => state.root !== root || state.kind !== maker.kind || !isReplaced(state),
    );
    const added = (left ?? []).map((state) => ({ root, ...maker, ...state }));
    if (added.length === 0 && kept.length === this.#leftStates.length) return;

    this.#leftStates = [...kept, ...added].slice(-LEFT_STATES_MAX);
    this.#writeThrottled();
  }

  mark(line: CommandInFolder, why: string): void {
    this.#record.mark(this.idOf(line), why);
    this.#write();
  }

  /**
   * Removes the command's mark, and forgets its failures.
   * @throws MeshError `bad_argument` if it had neither
   */
  unmark(id: string): void {
    if (this.#record.unmark(id)) return this.#write();
    const remedy = `\`${cliCommand('explain -- COMMAND')}\` names the mark of a command`;
    throw new MeshError('bad_argument', `there is no such mark: ${remedy}; nothing was changed`);
  }

  close(): void {
    clearTimeout(this.#writeTimer ?? undefined);
    this.#writeTimer = null;
    if (this.#hasUnwrittenNews) this.#write();
  }

  get #otherNodes(): NodeId[] {
    const { mesh, self } = this.#options;
    return [...mesh().trust.members.keys()].filter((node) => node !== self());
  }

  idOf({ cwd, command }: CommandInFolder): CommandId {
    return commandIdOf(this.#options.history.placeOf(cwd), command);
  }

  get #isExact(): boolean {
    return this.#options.config.jobs.second_try === 'exact';
  }

  #checksOf({ cwd, known = [] }: CommandInFolder): CheckKeys[] {
    const place = this.#options.history.placeOf(cwd);
    return known.map((check) => new CheckKeys(place, check));
  }

  #runnersOf(spec: CommandInFolder): CheckKeys[] {
    return this.#checksOf(spec).filter(({ check }) => check.kind === 'tests');
  }

  /** Nobody knows which command of a line has failed. Tests need far more of a machine than linters do. */
  #blamedIn(spec: CommandInFolder): Reach | undefined {
    const runners = this.#runnersOf(spec);
    return spec.known && reachOfAll(runners.length > 0 ? runners : this.#checksOf(spec));
  }

  /** Using a pass renews it. */
  #usePass(key: string, node: NodeId, lockfiles: string): boolean {
    this.#record.renew(key);
    return this.#record.hasPassedOn(key, node, lockfiles);
  }

  /** For each path of each check, the keys of the node's passes that hold for it. */
  #passesOfPaths(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles: string,
    isDoubtHeeded: boolean,
  ): string[][] {
    const hasPassed = (key: string): boolean => this.#usePass(key, node, lockfiles);
    const isSettled = isDoubtHeeded ? hasPassed : () => true;
    return this.#checksOf(spec).flatMap(
      ({ vouchers }) =>
        vouchers?.map((one) => keysThatHold(one, isSettled).filter(hasPassed)) ?? [[]],
    );
  }

  /** A line's count of skips is also that of its runner, if no other command can have added to it. */
  #keysOfCount(spec: CommandInFolder): string[] {
    const [sole, ...others] = this.#checksOf(spec).filter(({ check }) => check.kind !== 'tool');
    const isOfRunner = others.length === 0 && sole?.check.kind === 'tests' && sole.check.isSure;
    return [...(isOfRunner && sole.ofCount !== null ? [sole.ofCount] : []), this.idOf(spec)];
  }

  #keysOfSigns(spec: CommandInFolder): string[] {
    const keys = this.#runnersOf(spec).map(({ key }) => key);
    return keys.length > 0 ? keys : [this.idOf(spec)];
  }

  #circumstancesOf(node: string, lockfiles: string): Circumstances | null {
    const facts = isNodeId(node) ? this.#options.factsOfNode(node) : null;
    return facts === null ? null : { tools: facts.tools, lockfiles };
  }

  #writeThrottled(): void {
    this.#hasUnwrittenNews = true;
    if (this.#writeTimer !== null) return;

    this.#write();
    this.#writeTimer = setTimeout(() => {
      this.#writeTimer = null;
      if (this.#hasUnwrittenNews) this.#writeThrottled();
    }, WRITE_INTERVAL_MS).unref();
  }

  /** A failed write is only logged, since a job's result must not depend on this file. */
  #write(): void {
    this.#hasUnwrittenNews = false;
    const stored = {
      ...this.#record.snapshot(),
      ...(this.#leftStates.length > 0 && { left_states: this.#leftStates }),
    };
    tryOrWarn(this.#options.log, 'where commands have passed cannot be written', {}, () =>
      writeJsonFile(this.#path, stored, { makesFolder: true }),
    );
  }
}

/** It names the id under which the failure was noted, whichever line is kept from the node. */
function whyAvoided({ key, until_room: isUntilRoom, has_skipped: hasSkipped }: LeftOut): string {
  if (isUntilRoom) return whyLeftOutUntilRoom(key);
  return hasSkipped ? whyLeftOutForSkips(key) : whyLeftOut(key);
}

/** Beside a record without `marks`, they are stored in a file of their own. */
function separateMarksIn(folder: string): TrackSnapshot['marks'] {
  const read = readJsonFile(join(folder, 'marks.json'), z.record(z.string(), z.string()));
  return Object.entries((read.ok ? read.value : null) ?? {});
}
