// Keeps the track record of this node's commands in `jobs/track-record.json`, and tells placement
// what follows from it.
import { join } from 'node:path';
import { z } from 'zod';
import type { LineChecks } from '../../../commands/rules/line-checks.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import { readJsonFile, writeJsonFile } from '../../../platform/files/json-file.ts';
import type { ApiResults } from '../../../protocol/control-reports.ts';
import { isInheritedVariable } from '../../../protocol/jobs/inherited-variables.ts';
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
  type PartsKey,
  partsKeyOf,
  variableHashOf,
} from '../../rules/history/command-key.ts';
import type { Refusals } from '../../rules/scheduling/origin-job.ts';
import type { TrackedSpec } from '../../rules/tries/first-try.ts';
import {
  type Circumstances,
  NO_TRACK,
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

type CommandInFolder = Pick<JobSpec, 'cwd' | 'command'> &
  Partial<Pick<TrackedSpec, 'env' | 'named_env' | 'tests'>>;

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

  /** @param lockfiles their hash; absent for a job without a project */
  hasPassedOn(spec: CommandInFolder, node: NodeId, lockfiles = ''): boolean {
    const id = this.idOf(spec);
    this.#record.renew(id);
    const isInDoubt = this.#ownPartsKeys(spec).some((key) => this.#record.isInDoubt(key, node));
    return !isInDoubt && this.#record.hasPassedOn(id, node, lockfiles);
  }

  /** Whether the node has passed a line of which this one is a part. */
  hasPassedWholeOn(spec: CommandInFolder, node: NodeId, lockfiles = ''): boolean {
    if (this.#options.config.jobs.second_try === 'exact') return false;
    return this.#renewWholes(spec).some((id) => this.#record.hasPassedOn(id, node, lockfiles));
  }

  /** Those of the variables that none of these passes is known to have been sent. */
  variablesNewToWholes(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles: string,
    names: readonly string[],
  ): string[] {
    const ids = this.#partsKeys(spec, spec.tests?.wholes);
    const sent = new Set(ids.flatMap((id) => this.#record.variablesOfPass(id, node, lockfiles)));
    return names.filter((name) => !sent.has(variableHashOf(name)));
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
   * How many tests the line is known to skip here. Without such a count, that of the smallest suite
   * which contains the line is used.
   * @param node the suite's count is not used if this node has skipped more tests of the suite
   */
  skipsHere(spec: CommandInFolder, node?: NodeId): number {
    const countsOf = (keys: readonly string[]): number[] =>
      keys.flatMap((key) => this.#record.skipsHere(key) ?? []);
    const [own] = countsOf(this.#ownKeys(spec));
    if (own !== undefined || this.#options.config.jobs.second_try === 'exact') return own ?? 0;

    const { tests } = spec;
    const wholes = this.#partsKeys(spec, tests && [...tests.wholes, ...tests.ofRunner.wholes]);
    if (node !== undefined && wholes.some((key) => this.#record.isInDoubt(key, node))) return 0;
    const ofWholes = countsOf(wholes);
    return ofWholes.length === 0 ? 0 : Math.min(...ofWholes);
  }

  noteSkipsHere(spec: CommandInFolder, count: number, { isComplete }: Completeness): void {
    if (!isComplete && count <= this.skipsHere(spec)) return;
    const news = this.#ownKeys(spec).map((key) => this.#record.noteSkipsHere(key, count));
    if (news.includes(true)) this.#writeThrottled();
  }

  /** The hashes of the signs of lack that the line's last pass on the node has printed, or both tries since. */
  signsOfPass(spec: CommandInFolder, node: NodeId): readonly string[] {
    return this.#record.signsOfPass(this.idOf(spec), node);
  }

  noteSignsOfPass(
    spec: CommandInFolder,
    node: NodeId,
    hashes: readonly string[],
    { isComplete }: Completeness,
  ): void {
    const all = isComplete ? hashes : [...hashes, ...this.signsOfPass(spec, node)];
    if (this.#record.noteSignsOfPass(this.idOf(spec), node, all)) this.#writeThrottled();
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
  async leftOutNodes(spec: JobSpec, withFullDisk: readonly NodeId[] = []): Promise<Refusals> {
    const id = this.idOf(spec);
    if (!this.isRuleOn || !this.#record.hasWrongFailures(id)) return new Map();

    const lockfiles = await this.hashOfLockfiles(spec);
    const nodes = this.#record.leftOutNodes(id, (node) => this.#circumstancesOf(node, lockfiles));
    const refusals = nodes.filter(isNodeId).flatMap((node) => {
      const { until_room: isUntilRoom, has_skipped: hasSkipped } =
        this.#record.leftOutEntry(id, node) ?? {};
      if (isUntilRoom && !withFullDisk.includes(node)) return [];
      const why = hasSkipped ? whyLeftOutForSkips : whyLeftOut;
      const reasons = [reasonOf('other', isUntilRoom ? whyLeftOutUntilRoom(id) : why(id))];
      return [[node, reasons] as const];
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
  nodesUnfitForGroup(checks: readonly CommandInFolder[], lockfiles = ''): Refusals | null {
    if (!this.isRuleOn || checks.length === 0) return new Map();
    if (checks.some((item) => this.whyHere(item) !== null)) return null;

    const { link, hasThisPlatform } = this.#options;
    const hasPassedAll = (node: NodeId): boolean =>
      checks.every((item) => this.hasPassedOn(item, node, lockfiles));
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

  /** @param variables the names of those that the run was sent */
  notePass(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles = '',
    variables: readonly string[] = [],
  ): void {
    this.#renewWholes(spec);
    const hashes = variables.map(variableHashOf);
    const id = this.idOf(spec);
    const forParts = this.#ownPartsKeys(spec);
    const news =
      node === this.#options.self()
        ? [this.#record.notePassHere(id)]
        : [
            this.#record.notePassThere(id, node, lockfiles),
            ...forParts.map((one) => this.#record.notePassThere(one, node, lockfiles, hashes)),
          ];
    if (news.includes(true)) this.#writeThrottled();
  }

  /**
   * The node also loses its trust for all parts of each line that the command is a part of.
   * @param lockfiles their hash at the time of the failure
   */
  noteWrongFailure(
    spec: CommandInFolder,
    node: NodeId,
    lockfiles: string,
    how: { readonly hasSkipped?: boolean } = {},
  ): void {
    const circumstances = this.#circumstancesOf(node, lockfiles) ?? { tools: {}, lockfiles };
    this.#record.noteWrongFailure(this.idOf(spec), node, circumstances, how);
    if (how.hasSkipped) for (const key of this.#ownKeys(spec)) this.#record.noteDoubt(key, node);
    for (const id of this.#partsKeys(spec, spec.tests?.wholes))
      this.#record.voidPass(id, node, lockfiles);
    this.#write();
  }

  /**
   * The node gets a first try again for the command, and for each suite that holds it. A suite has
   * many spellings, whose ids are not known here, so the doubt is noted for the key that they share.
   */
  endTrust(spec: CommandInFolder, node: NodeId, lockfiles: string): void {
    this.#record.voidPass(this.idOf(spec), node, lockfiles);
    for (const key of this.#partsKeys(spec, spec.tests?.wholes)) {
      this.#record.voidPass(key, node, lockfiles);
      this.#record.noteDoubt(key, node);
    }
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
    this.#record.leaveOutUntilRoom(this.idOf(spec), node, circumstances);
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

  /**
   * A line's pass vouches for its parts under an id of its own, so that this trust can end while the
   * line keeps its pass. Variables that were given with `--env` count like those on the line.
   */
  #partsKeys(
    { cwd, env = {}, named_env: named = [] }: CommandInFolder,
    lines: readonly (readonly string[])[] = [],
  ): PartsKey[] {
    const given = Object.entries(env).filter(
      ([name]) => named.includes(name) || !isInheritedVariable(name),
    );
    const place = this.#options.history.placeOf(cwd);
    return lines.flatMap((words) => partsKeyOf(place, [...given.flat(), ...words]) ?? []);
  }

  #ownPartsKeys(spec: CommandInFolder): PartsKey[] {
    const { own, plain } = spec.tests ?? {};
    return this.#partsKeys(
      spec,
      [own, plain].filter((words) => words !== undefined),
    );
  }

  /**
   * The keys of a line's count of skips, of which the most widely shared comes first. A line with
   * other commands than its runner may count further tests, so it does not have the runner's key.
   */
  #ownKeys(spec: CommandInFolder): string[] {
    const tests = spec.tests?.ofRunner;
    const ofRunner = this.#partsKeys(spec, tests?.isAlone === true ? [tests.own] : []);
    return [...ofRunner, ...this.#ownPartsKeys(spec), this.idOf(spec)];
  }

  /** @returns the keys of the lines of which this one is a part */
  #renewWholes(spec: CommandInFolder): PartsKey[] {
    const ids = this.#partsKeys(spec, spec.tests?.wholes);
    for (const id of ids) this.#record.renew(id);
    return ids;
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

/** Beside a record without `marks`, they are stored in a file of their own. */
function separateMarksIn(folder: string): TrackSnapshot['marks'] {
  const read = readJsonFile(join(folder, 'marks.json'), z.record(z.string(), z.string()));
  return Object.entries((read.ok ? read.value : null) ?? {});
}
