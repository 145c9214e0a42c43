import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import { killTrees, type Runner } from '../../processes/index.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import {
  bytesOfText,
  err,
  escapeControls,
  formatDuration,
  isProvidedBy,
  type JobId,
  KeyedQueue,
  makeJobId,
  namesOf,
  type NodeId,
  ok,
  type Result,
  shortened,
  textOfBytes,
} from '../../util/index.ts';
import { checkExecPolicy } from '../../commands/rules/exec-policy.ts';
import { recipesFor, recipeOf } from '../rules/dependency-recipes.ts';
import {
  fixUpCommand,
  differencesOf,
  differencesText,
  isIdentical,
} from '../rules/package-differences.ts';
import type {
  CopiesBeside,
  OpenedTree,
  SiblingTree,
  TreeRefusal,
} from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import type {
  InstalledPackage,
  PrepareStep,
  TreeRequest,
} from '../../protocol/sync/tree-session.ts';
import type { ThisNode } from '../../mesh/index.ts';
import type { Config } from '../../settings/config-schema.ts';
import { jobEnvironment } from '../../commands/index.ts';
import { afterRemoving, copyBuildLine, copyLine } from './copy-build-folder.ts';
import { InstallReader } from './install-reader.ts';
import type { ProjectPlace } from './project-path.ts';
import { runPreparation, type StepRun } from './prepare-run.ts';
import {
  type PrepareNote,
  ENTRIES_MAX,
  entryOf,
  keyOf,
  packagesHash,
  NO_NOTE,
  NOTE,
  parseNote,
  stampOf,
} from './prepare-stamps.ts';

const NOTICE_FOLDERS_MAX = 3;
const LABEL_CHARS_MAX = 100;
const REFUSAL_CHARS_MAX = 3500;
const OUTCOME_CHARS_MAX = 200;
/** Variables that keep install steps from prompting and from installing git hooks. */
const UNATTENDED = { CI: 'true', HUSKY: '0', COREPACK_ENABLE_DOWNLOAD_PROMPT: '0' };

const STILL_RUNNING: TreeRefusal = {
  code: 'prepare_failed',
  message: 'an earlier preparation of this folder is still running there and cannot be ended',
};

export interface DependencyInstallerOptions extends Pick<
  ThisNode,
  'runner' | 'login' | 'user' | 'audit' | 'log'
> {
  readonly files: Pick<
    ExecutorFiles,
    | 'digest'
    | 'beforeInstall'
    | 'afterInstall'
    | 'readNote'
    | 'writeNote'
    | 'siblings'
    | 'readInstall'
  >;
  readonly probe: Pick<NodeProbe, 'facts' | 'whenProbed' | 'hasTool'> &
    Partial<Pick<NodeProbe, 'managers'>>;
  readonly exec: Pick<Config['exec'], 'mode' | 'allow' | 'deny' | 'env_allow' | 'timeout_max_s'>;
}

export interface PrepareRequest {
  readonly by: NodeId;
  readonly wish: Pick<TreeRequest, 'job' | 'builds' | 'env' | 'umask'> & {
    readonly prepare: readonly PrepareStep[];
  };
  /** The project's files must be in place there. */
  readonly openedTree: Pick<OpenedTree, 'id' | 'tree'>;
  /** The steps see the project as commands do. */
  readonly place: Pick<ProjectPlace, 'root' | 'enter' | 'links'>;
  /** Ends the running step; `prepare` resolves once its processes are gone. */
  readonly signal: AbortSignal;
  /** Gets the command when a step begins, then the last line of its output. */
  readonly onProgress: (line: string) => void;
}

/** With the code `needs_prepare`, another node may be able to do what this one could not. */
type Prepared<T> = Promise<Result<T, TreeRefusal>>;

interface Ready {
  readonly notices: readonly string[];
  /** Those of them which say that the packages differ from the origin's. */
  readonly noticesOnPackages?: readonly string[];
  readonly ms: number;
  readonly hasRun?: boolean;
  /** Names, for a message, the packages that have changed since the install; null if none has. */
  readonly changesSince?: () => Promise<string | null>;
}

/**
 * Installs dependencies in a tree. Each step runs like a job, with this node's policy, account and
 * environment.
 */
export class DependencyInstaller {
  /** The job ids of the running steps. Nobody has submitted these jobs. */
  readonly running = new Set<string>();
  readonly #options: DependencyInstallerOptions;
  /**
   * A tree has one install at a time, since the commands that share it wait for the same
   * dependencies.
   */
  readonly #queue = new KeyedQueue();
  readonly #reader: InstallReader;

  constructor(options: DependencyInstallerOptions) {
    this.#options = options;
    this.#reader = new InstallReader(options.files);
  }

  /**
   * Runs the steps, such as `npm ci`, that make the dependencies that are not sent. Skips
   * up-to-date steps.
   */
  async prepare(request: PrepareRequest): Prepared<Ready> {
    const { prepare, builds = [] } = request.wish;
    if (prepare.length + builds.length === 0) return ok({ notices: [], ms: 0 });

    const runner = this.#options.runner();
    if (runner === null)
      return err({ code: 'needs_prepare', message: 'the runner of that node is starting again' });

    request.onProgress('');
    return this.#queue.run(request.openedTree.tree, () => this.#prepareNow(request, runner));
  }

  async #prepareNow(request: PrepareRequest, runner: Runner): Prepared<Ready> {
    const startedMs = performance.now();
    const own = { runner, running: this.running, reader: this.#reader };
    const preparation = new Preparation({ ...this.#options, ...request, ...own });

    const notices = await preparation.runSteps();
    if (!notices.ok) return notices;

    return ok({
      notices: notices.value,
      noticesOnPackages: preparation.noticesOnPackages,
      ms: performance.now() - startedMs,
      hasRun: preparation.hasRun,
      changesSince: () => preparation.changesSince(),
    });
  }
}

/** Says which path of the install steps leads out of the project; null if none does. */
export function stepPathProblem({
  prepare,
  builds = [],
}: Pick<TreeRequest, 'prepare' | 'builds'>): string | null {
  const paths = [
    ...prepare.flatMap(({ folder, inputs, makes }) => [folder, ...inputs, ...makes]),
    ...builds,
  ];
  const wrong = paths.find(
    (path) => path.startsWith('/') || path.includes('\0') || path.split('/').includes('..'),
  );
  return wrong === undefined ? null : `${shownPath(wrong)} is not in the project`;
}

interface Context extends Omit<DependencyInstallerOptions, 'runner'>, PrepareRequest {
  readonly runner: Runner;
  readonly running: Set<string>;
  readonly reader: InstallReader;
}

/**
 * One pass over a job's install steps. What the tree's note says of earlier runs, and what the
 * origin has installed now, decide which of them have to run.
 */
class Preparation {
  hasRun = false;
  readonly #context: Context;
  readonly #tree: string;
  readonly #env: Readonly<Record<string, string>>;
  /** The notices of `runSteps` which say that the packages differ from the origin's. */
  readonly noticesOnPackages: string[] = [];
  #note = NO_NOTE;
  /**
   * The packages last seen in the tree, for each step whose result is compared with the origin's
   * (`step.here`).
   */
  readonly #seen = new Map<PrepareStep, readonly InstalledPackage[]>();

  constructor(context: Context) {
    const { wish, exec, openedTree, probe } = context;
    const login = probe.managers?.loginFor(wish.job, context.login) ?? context.login;
    // NODE_ENV would change what is installed.
    const { NODE_ENV: _, ...env } = jobEnvironment(
      login,
      wish,
      { job: wish.job, home: null },
      exec,
    );
    this.#context = context;
    this.#tree = openedTree.tree;
    this.#env = { ...env, ...UNATTENDED };
  }

  async runSteps(): Prepared<readonly string[]> {
    const { prepare: steps, builds = [] } = this.#context.wish;
    this.#note = await this.#readNote();

    // A step that is noted as begun was cancelled, or ended with its daemon. A note that was copied
    // from another tree names that tree.
    const cutOff = this.#note.begun?.tree === this.#tree ? this.#note.begun : null;
    if (cutOff !== null && (await this.#outlivesKill(cutOff.job))) return err(STILL_RUNNING);

    const notices: string[] = [];
    for (const step of steps) {
      const made = await this.#installStep(step, cutOff?.key === keyOf(step));
      if (!made.ok) return err(refusalOfStep(step, made.error));

      const compared = this.#compareWithOrigin(step);
      if (!compared.ok) return compared;
      notices.push(...made.value, ...compared.value);
      this.noticesOnPackages.push(...compared.value);
    }

    for (const path of builds) notices.push(...(await this.#copyBuild(path, cutOff?.key)));
    return ok(notices);
  }

  async #readNote(): Promise<PrepareNote> {
    const { files, openedTree, log } = this.#context;
    const note = parseNote(await files.readNote(openedTree.id, NOTE));
    if (note !== null) return note;

    log.warn('a note of what was prepared is damaged: it is prepared again', { tree: this.#tree });
    return NO_NOTE;
  }

  /**
   * Ends the processes of a step that an earlier daemon's runner may still be ending. Two installs
   * at once would corrupt their output.
   */
  async #outlivesKill(job: JobId): Promise<boolean> {
    const survivors = await killTrees([{ job, attempt: 1 }], new Map(), this.#context.log);
    return survivors > 0;
  }

  /**
   * @returns a notice if the step's packages differ from the origin's, or a refusal if they must
   *   not
   */
  #compareWithOrigin(step: PrepareStep): Result<readonly string[], TreeRefusal> {
    const differences = differencesOf(step.here?.packages ?? [], this.#seen.get(step) ?? []);
    if (differences.length === 0) return ok([]);

    const message = `dependencies there, made by ${labelOf(step)}, differ from those here: ${differencesText(differences)}`;
    if (step.here?.must_match === true)
      return err({ code: 'needs_prepare', message, differs: true });
    return ok([message]);
  }

  async changesSince(): Promise<string | null> {
    const names: string[] = [];
    for (const [step, before] of this.#seen) {
      const changes = differencesOf(before, await this.#readInstalled(step), isIdentical);
      names.push(...changes.map(({ name }) => name));
    }
    return names.length === 0 ? null : shortList(names);
  }

  /**
   * Lists the packages installed in a step's folders. The list is empty if the origin sent none to
   * compare with.
   */
  async #readInstalled(step: PrepareStep): Promise<readonly InstalledPackage[]> {
    const { here, ...plain } = step;
    if (here === undefined) return [];
    const { reader, place } = this.#context;
    const request = {
      root: this.#tree,
      shownRoot: place.root,
      isTree: true,
      step: plain,
      env: this.#env,
    };
    const { packages } = await reader.read(request);
    this.#seen.set(step, packages);
    return packages;
  }

  /**
   * Whether to run a step again although its inputs are the same. That helps if the origin has
   * installed since, as with another patch, or if a command has changed packages that must match.
   */
  async #isOutdated(step: PrepareStep, known: PrepareNote['entries'][number]): Promise<boolean> {
    const { here } = step;
    const there = await this.#readInstalled(step);
    if (here === undefined) return false;

    const isOriginAsBefore = known.print === here.print;
    if (isOriginAsBefore) {
      const mayHaveGoneWrong = here.must_match && known.left !== packagesHash(there);
      return mayHaveGoneWrong && differencesOf(here.packages, there).length > 0;
    }
    if (differencesOf(here.packages, there, isIdentical).length > 0) return true;

    // The origin's new install has the same packages as the tree, so the note is brought up to
    // date.
    const now = { ...known, print: here.print, left: packagesHash(there) };
    await this.#write({
      ...this.#note,
      entries: this.#note.entries.map((entry) => (entry === known ? now : entry)),
    });
    return false;
  }

  /**
   * Runs a command that completes a fresh install. If it fails, the comparison says what differs.
   * @returns notices
   */
  async #amend(step: PrepareStep): Promise<readonly string[]> {
    const line = fixUpCommand(step, step.here?.packages ?? [], await this.#readInstalled(step));
    if (line === null || !checkExecPolicy({ kind: 'line', line }, this.#context.exec).ok) return [];
    const ran = await this.#run(step, line);
    await this.#readInstalled(step);
    return ran.ok ? [] : [`${labelOf({ ...step, run: line })} ${ran.error}`];
  }

  /**
   * Runs a step or copies what it would make, unless nothing has changed since the last time.
   * @returns notices
   */
  async #installStep(step: PrepareStep, wasCutOff: boolean): Prepared<readonly string[]> {
    const { files, openedTree, place, probe, wish, signal } = this.#context;
    if (signal.aborted)
      return err({ code: 'prepare_failed', message: 'was cancelled before it began' });

    // The stamp is taken before the step runs, so that inputs that change meanwhile make it run
    // again.
    const digests = await files.digest(openedTree.id, step.inputs);
    const installed = probe.managers?.chosenFor(wish.job) ?? [];
    const path = this.#env['PATH'] ?? '';
    const stamp = await stampOf(step, { root: place.root, path, digests, probe, installed });

    const known = entryOf(this.#note, step);
    const isMade = known?.stamp === stamp && known.made.every(this.#exists);
    if (isMade && !(await this.#isOutdated(step, known))) return ok([]);

    const obstacle = await this.#whyNotRunHere(step, installed);
    if (obstacle !== null) return err({ code: 'needs_prepare', message: obstacle });

    const copies = await files.beforeInstall(openedTree.id, step.makes);
    const made = await this.#make(step, { stamp, known, isMade, wasCutOff });
    const inputs = step.inputs.map((input, at) => [input, digests[at] ?? null] as const);
    const install = { folders: step.makes, inputs: made.ok ? inputs : null, copies };
    const kept = await files.afterInstall(openedTree.id, install);

    if (kept === null) return made;
    const notice = keptText(kept, this.#tree);
    if (made.ok) return ok([...made.value, notice]);
    return err({ ...made.error, message: `${made.error.message}\n${notice}` });
  }

  /** @param installed the tools that version managers give to the job */
  async #whyNotRunHere(
    { run, tool }: PrepareStep,
    installed: readonly string[],
  ): Promise<string | null> {
    const { exec, probe } = this.#context;
    const checked = checkExecPolicy({ kind: 'line', line: run }, exec);
    if (!checked.ok) return `is not run here: ${checked.error.text}`;

    const hasTool = tool === '' || isProvidedBy(installed, tool) || (await probe.hasTool(tool));
    return hasTool ? null : `needs ${tool}, which this node has not`;
  }

  /**
   * Copies what a step would make from another tree, or else runs it.
   * @returns notices
   */
  async #make(
    step: PrepareStep,
    { stamp, known, isMade, wasCutOff }: EarlierRun,
  ): Prepared<readonly string[]> {
    if (isMade) {
      // Package managers skip a package of the right version, even if its files differ.
      const outdated = known?.made.filter((path) => recipesFor(path).length > 0) ?? [];
      return this.#removeAndRun(outdated, step, stamp);
    }

    if (recipeOf(step)?.copy !== 'works') {
      const wasMadeAtThisPath = known?.tree === this.#context.place.root;
      return this.#removeAndRun(wasMadeAtThisPath ? [] : this.#boundToTheirPath(step), step, stamp);
    }

    const source = await this.#findCopySource(step, stamp);
    const copied = source && (await this.#copy(step, stamp, source));
    if (copied !== null) return ok([copied]);

    // Some package managers would take half a copy for a whole one.
    const halfCopied = wasCutOff ? step.makes : (source?.made ?? []);
    return this.#removeAndRun(halfCopied, step, stamp);
  }

  /** The step's folders that work only where they were made, and that it would not replace. */
  #boundToTheirPath({ makes }: PrepareStep): string[] {
    const isBound = (path: string): boolean =>
      recipesFor(path).some(({ copy }) => copy === 'is removed');
    return makes.filter((path) => isBound(path) && this.#exists(path));
  }

  /** @returns notices */
  async #removeAndRun(
    staleFolders: readonly string[],
    step: PrepareStep,
    stamp: string,
  ): Prepared<readonly string[]> {
    const ran = await this.#run(step, afterRemoving(this.#tree, staleFolders, step.run));
    const amended = ran.ok ? await this.#amend(step) : [];

    const made = step.makes.filter(this.#exists);
    const hasSucceeded = ran.ok && !this.#context.signal.aborted;
    await this.#noteEnd(step, hasSucceeded ? { stamp, made } : null);
    if (!ran.ok) return err({ code: 'prepare_failed', message: ran.error });

    const prepared = `prepared there: ${labelOf(step)} (${formatDuration(ran.value)})`;
    return ok([prepared, ...amended, ...unmadeNotices(step, made)]);
  }

  /**
   * Finds the tree of another git work tree in which this step has run with the same stamp, to copy
   * its result.
   */
  async #findCopySource(step: PrepareStep, stamp: string): Promise<CopySource | null> {
    for (const { tree, note } of await this.#idleSiblings()) {
      const entry = entryOf(parseNote(note), step);
      if (entry?.stamp !== stamp || entry.made.length === 0) continue;
      return entry.made.some(this.#exists) ? null : { tree, made: entry.made };
    }
    return null;
  }

  /** @returns a notice; null if the copy is of no use, so that the step has to run */
  async #copy(
    step: PrepareStep,
    stamp: string,
    { tree, made }: CopySource,
  ): Promise<string | null> {
    const ran = await this.#run(step, copyLine(tree, this.#tree, { ...step, makes: made }));
    const isStillIdle = (await this.#idleSiblings()).some((sibling) => sibling.tree === tree);
    const isWhole = ran.ok && isStillIdle && made.every(this.#exists);
    const isLike =
      isWhole &&
      differencesOf(step.here?.packages ?? [], await this.#readInstalled(step)).length === 0;
    await this.#noteEnd(step, isLike ? { stamp, made } : null);
    if (isLike) return copiedText(made, ran.value);

    const whyNotWhole = ran.ok ? 'a command has begun there' : ran.error;
    const why = isWhole ? 'they differ from those of the origin' : whyNotWhole;
    this.#context.log.info('dependencies are made, not copied', { from: tree, why });
    return null;
  }

  /**
   * Copies a build folder, which its tool then brings up to date.
   * @returns a notice if there was one to copy
   */
  async #copyBuild(path: string, cutOffKey: string | undefined): Promise<readonly string[]> {
    const step = {
      folder: '',
      run: `copy of ${textOfBytes(path)}`,
      tool: '',
      inputs: [],
      makes: [path],
    };
    const isTorn = cutOffKey === keyOf(step);
    if (!isTorn && this.#exists(path)) return [];
    const trees = (await this.#idleSiblings()).map(({ tree }) => tree);
    if (!isTorn && trees.length === 0) return [];
    const ran = await this.#run(step, copyBuildLine(trees, this.#tree, path));
    await this.#noteEnd(step, null);
    return ran.ok ? [copiedText([path], ran.value)] : [];
  }

  /**
   * A command that installs or builds leaves files half-written until it ends, so only idle trees
   * are copied from.
   */
  async #idleSiblings(): Promise<readonly SiblingTree[]> {
    const siblings = await this.#context.files.siblings(this.#context.openedTree.id, NOTE);
    return siblings.filter(({ isInUse }) => !isInUse);
  }

  /**
   * Runs a shell line for a step.
   * @returns how long it took in ms, or how it failed
   */
  async #run(step: PrepareStep, line: string): Promise<Result<number, string>> {
    const { audit, login, runner, running, log, signal, onProgress, by, place } = this.#context;
    const job = makeJobId(Date.now(), randomBytes(16));
    const cwd = join(place.root, textOfBytes(step.folder));

    await this.#noteBegin(step, job);
    audit.append({ event: 'start', job, attempt: 1, by, command: line, cwd, user: login.user });
    // This report also restarts the origin's timeout, so that each silent step gets the whole time.
    onProgress(`running ${escapeControls(labelOf(step))}`);

    const run = { job, ...this.#launchOf(step, line, cwd) };
    this.hasRun = true;
    running.add(job);
    const { result, failure } = await runPreparation(runner, run, signal, onProgress).finally(() =>
      running.delete(job),
    );

    const outcome = JSON.stringify(result.outcome).slice(0, OUTCOME_CHARS_MAX);
    const duration_ms = Math.round(result.duration_ms);
    audit.append({ event: 'end', job, attempt: 1, by, outcome, duration_ms });
    log.info('dependencies', { command: line, cwd, outcome, duration_ms });
    return failure === null ? ok(result.duration_ms) : err(failure);
  }

  /** @param shownCwd the step's folder, as the line sees it */
  #launchOf({ folder }: PrepareStep, line: string, shownCwd: string): Omit<StepRun, 'job'> {
    const { place, user, wish, exec } = this.#context;
    return {
      command: place.enter({ kind: 'line', line }, shownCwd),
      cwd: join(this.#tree, textOfBytes(folder)),
      env: { ...this.#env, PWD: shownCwd },
      links: place.links,
      user,
      umask: wish.umask,
      timeoutMaxS: exec.timeout_max_s,
    };
  }

  /**
   * The step's output may be incomplete from now on, so its entry is removed until the step has
   * succeeded. Entries of earlier commands that made the same folders are removed, too.
   */
  #noteBegin(step: PrepareStep, job: JobId): Promise<void> {
    const key = keyOf(step);
    const entries = this.#note.entries.filter(
      (entry) => entry.key !== key && !entry.made.some((path) => step.makes.includes(path)),
    );
    return this.#write({ v: 1, begun: { job, tree: this.#tree, key }, entries });
  }

  /** Notes that no process of the step runs any more, and what it has made if it succeeded. */
  async #noteEnd(
    step: PrepareStep,
    success: { stamp: string; made: string[] } | null,
  ): Promise<void> {
    // A cancelled step stays noted as begun: it may have been killed before it had removed half a
    // copy.
    if (success === null && this.#context.signal.aborted) return;
    const compared = step.here && {
      print: step.here.print,
      left: packagesHash(this.#seen.get(step) ?? []),
    };
    const added =
      success === null
        ? []
        : [{ key: keyOf(step), tree: this.#context.place.root, ...success, ...compared }];
    await this.#write({
      v: 1,
      begun: null,
      entries: [...this.#note.entries, ...added].slice(-ENTRIES_MAX),
    });
  }

  #write(note: PrepareNote): Promise<void> {
    this.#note = note;
    return this.#context.files.writeNote(this.#context.openedTree.id, NOTE, JSON.stringify(note));
  }

  readonly #exists = (path: string): boolean =>
    lstatOrNull(`${bytesOfText(this.#tree)}/${path}`) !== null;
}

/** What the tree's note says of a step that has to run. */
interface EarlierRun {
  /** The step's stamp now. */
  readonly stamp: string;
  readonly known: PrepareNote['entries'][number] | undefined;
  /** The step has run with this stamp, and its result is outdated all the same. */
  readonly isMade: boolean;
  readonly wasCutOff: boolean;
}

interface CopySource {
  readonly tree: string;
  readonly made: string[];
}

export function labelOf({ run, folder }: PrepareStep, charsMax = LABEL_CHARS_MAX): string {
  const line = run.replace(/^set -e\n/, '').replaceAll('\n', '; ');
  const shown = shortened(line, charsMax);
  return folder === '' ? `\`${shown}\`` : `\`${shown}\` in ${textOfBytes(folder)}`;
}

function refusalOfStep(step: PrepareStep, refusal: TreeRefusal): TreeRefusal {
  return { ...refusal, message: `${labelOf(step)} ${refusal.message}`.slice(0, REFUSAL_CHARS_MAX) };
}

function unmadeNotices(step: PrepareStep, made: readonly string[]): string[] {
  const missing = step.makes.filter((path) => !made.includes(path));
  if (missing.length === 0) return [];
  return [`${labelOf(step)} did not make ${shortList(missing)}, which this side has`];
}

const shortList = (paths: readonly string[]): string =>
  namesOf(paths.map(textOfBytes), paths.length, NOTICE_FOLDERS_MAX);

const copiedText = (paths: readonly string[], tookMs: number): string =>
  `copied there from another work tree: ${shortList(paths)} (${formatDuration(tookMs)})`;

const keptText = ({ folder, paths }: CopiesBeside, tree: string): string =>
  `the install has replaced what commands had written there (${shortList(paths)}); it is kept in ${join(tree, '..', folder)} until you delete it`;
