// Decides for each install step of a command whether it is up to date, can be copied from the tree
// of another git work tree, or has to run. That follows from what the tree's note says of earlier
// runs, and from what the origin has installed now.
import { isProvidedBy } from '../../toolchains/tables/managed-tools.ts';
import { checkExecPolicy } from '../../commands/rules/exec-policy.ts';
import { killTrees } from '../../processes/index.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import {
  bytesOfText,
  err,
  fillScript,
  formatDuration,
  type JobId,
  ok,
  type Result,
  textOfBytes,
} from '../../util/index.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { recipeOf, recipesFor } from '../rules/dependency-recipes.ts';
import { differencesOf, fixUpCommand, isIdentical } from '../rules/package-differences.ts';
import {
  isVirtualEnv,
  PNPM_ANSWER_S_MAX,
  PNPM_OFFLINE,
  PNPM_RECORD,
} from '../rules/sent-dependencies.ts';
import type { SiblingTree, TreeRefusal } from '../thread/executor-interface.ts';
import { afterRemoving, copyBuildLine, copyLine } from './copy-build-folder.ts';
import type { NoteKeeper } from './note-keeper.ts';
import type { DependencyInstallerOptions, WaitingCommand } from './prepare-request.ts';
import {
  entryOf,
  keyOf,
  type NoteEntry,
  packagesHash,
  parseNote,
  stampOf,
} from './prepare-stamps.ts';
import {
  copiedText,
  keptText,
  labelOf,
  NO_INSTALL_HINT,
  refusalOfStep,
  unmadeNotices,
  withoutInstallText,
} from './prepare-texts.ts';
import type { StepJobs } from './step-jobs.ts';
import type { TreePackages } from './tree-packages.ts';
import FIT_PNPM_RECORD from './fit-pnpm-record.sh' with { type: 'text' };

const STILL_RUNNING: TreeRefusal = {
  code: 'prepare_failed',
  message: 'an earlier preparation of this folder is still running there and cannot be ended',
};

/** With the code `needs_prepare`, another node may be able to do what this one could not. */
export type Prepared<T> = Promise<Result<T, TreeRefusal>>;

type Notices = readonly string[];

/** What the tree's note says of a step that has to run. */
interface EarlierRun {
  /** The step's stamp now. */
  readonly stamp: string;
  readonly noted: NoteEntry | undefined;
  /** The step has run with this stamp, and its result is outdated all the same. */
  readonly wasMadeWithStamp: boolean;
  readonly wasCutOff: boolean;
}

interface CopySource {
  readonly tree: string;
  readonly made: string[];
}

/** One pass over the install steps of a command. */
export class Preparation {
  readonly #node: DependencyInstallerOptions;
  readonly #command: WaitingCommand;
  readonly #tree: string;
  readonly #note: NoteKeeper;
  readonly #packages: TreePackages;
  readonly #jobs: StepJobs;

  constructor(
    node: DependencyInstallerOptions,
    command: WaitingCommand,
    { note, packages, jobs }: { note: NoteKeeper; packages: TreePackages; jobs: StepJobs },
  ) {
    this.#node = node;
    this.#command = command;
    this.#tree = command.openedTree.tree;
    this.#note = note;
    this.#packages = packages;
    this.#jobs = jobs;
  }

  /**
   * @param builds the build folders that are worth copying from another tree
   * @returns all notices, and those of them which say that the packages differ from the origin's
   */
  async runSteps(
    steps: readonly PrepareStep[],
    builds: readonly string[],
  ): Prepared<{ notices: Notices; noticesOnPackages: Notices }> {
    // A step that is still noted as begun was cancelled, or ended with its daemon.
    const cutOff = this.#note.begun;
    if (cutOff !== null && (await this.#outlivesKill(cutOff.job))) return err(STILL_RUNNING);

    const notices: string[] = [];
    const noticesOnPackages: string[] = [];
    for (const step of steps) {
      const outcome = await this.#installStep(step, cutOff?.key === keyOf(step));
      if (!outcome.ok) {
        const refusal = refusalOfStep(step, outcome.error);
        const { wish, signal } = this.#command;
        if (wish.only_containers !== true || signal.aborted) return err(refusal);
        notices.push(withoutInstallText(refusal.message), NO_INSTALL_HINT);
        continue;
      }

      const compared = this.#packages.compareWithOrigin(step);
      if (!compared.ok) return compared;
      notices.push(...outcome.value, ...compared.value);
      noticesOnPackages.push(...compared.value);
    }

    for (const path of builds) notices.push(...(await this.#copyBuild(path, cutOff?.key)));
    return ok({ notices, noticesOnPackages });
  }

  /**
   * Puts the tree's store into pnpm's record. Only pnpm can tell it, and only where commands run. If
   * it can't, the record goes, since pnpm does better without one than with a foreign one.
   */
  async fitPnpmRecord(folder: string): Promise<void> {
    const step = { folder, run: 'pnpm store path', tool: 'pnpm', inputs: [], makes: [] };
    const managedTools = this.#node.probe.managers?.chosenFor(this.#command.wish.job) ?? [];
    const canAsk = (await this.#whyNodeCannotRun(step, managedTools)) === null;

    const fit = fillScript(FIT_PNPM_RECORD, { record: PNPM_RECORD });
    const terms = { variables: PNPM_OFFLINE, limitS: PNPM_ANSWER_S_MAX };
    const isFitted = canAsk && (await this.#jobs.run(step, fit, terms)).ok;
    if (!isFitted) await this.#jobs.run(step, `rm -f ${PNPM_RECORD}`);
    await this.#noteEndWithoutResult();
  }

  /**
   * Ends the processes of a step that an earlier daemon's runner may still be ending. Two installs
   * at once would corrupt their output.
   */
  async #outlivesKill(job: JobId): Promise<boolean> {
    const survivors = await killTrees([{ job, attempt: 1 }], new Map(), this.#node.log);
    return survivors > 0;
  }

  async #installStep(step: PrepareStep, wasCutOff: boolean): Prepared<Notices> {
    const { files, probe } = this.#node;
    const { wish, openedTree, place, env, signal } = this.#command;
    if (signal.aborted)
      return err({ code: 'prepare_failed', message: 'was cancelled before it began' });

    // The stamp is taken before the step runs, so that inputs that change meanwhile make it run
    // again.
    const digests = await files.digest(openedTree.id, step.inputs);
    const managedTools = probe.managers?.chosenFor(wish.job) ?? [];
    const path = env['PATH'] ?? '';
    const stamp = await stampOf(step, { root: place.root, path, digests, probe, managedTools });

    const noted = this.#note.entryOf(step);
    const wasMadeWithStamp = noted?.stamp === stamp && noted.made.every(this.#exists);
    if (wasMadeWithStamp && !(await this.#isOutdated(step, noted))) return ok([]);

    const obstacle = await this.#whyNodeCannotRun(step, managedTools);
    if (obstacle !== null) return err({ code: 'needs_prepare', message: obstacle });

    return this.#makeKeepingWrittenFiles(step, digests, {
      stamp,
      noted,
      wasMadeWithStamp,
      wasCutOff,
    });
  }

  /**
   * Whether to run a step again although its inputs are the same. That helps if the origin has
   * installed since, as with another patch, or if a command has changed packages that must match.
   */
  async #isOutdated(step: PrepareStep, noted: NoteEntry): Promise<boolean> {
    const { here } = step;
    const packagesThere = await this.#packages.read(step);
    if (here === undefined) return false;

    const isOriginAsBefore = noted.print === here.print;
    if (isOriginAsBefore) {
      const mayNoLongerMatch = here.must_match && noted.left !== packagesHash(packagesThere);
      return mayNoLongerMatch && differencesOf(here.packages, packagesThere).length > 0;
    }
    if (differencesOf(here.packages, packagesThere, isIdentical).length > 0) return true;

    // The origin's new install has the same packages as the tree, so the note is brought up to
    // date.
    await this.#note.replace(noted, {
      ...noted,
      print: here.print,
      left: packagesHash(packagesThere),
    });
    return false;
  }

  /** @param managedTools the tools that version managers give to the job */
  async #whyNodeCannotRun(
    { run, tool }: PrepareStep,
    managedTools: readonly string[],
  ): Promise<string | null> {
    const { exec, probe } = this.#node;
    const checked = checkExecPolicy({ kind: 'line', line: run }, exec);
    if (!checked.ok) return `is not run here: ${checked.error.text}`;

    const hasTool = tool === '' || isProvidedBy(managedTools, tool) || (await probe.hasTool(tool));
    return hasTool ? null : `needs ${tool}, which this node has not`;
  }

  /**
   * An install may remove what commands have written into its folders, so that is copied first.
   * @param digests those of the step's inputs
   */
  async #makeKeepingWrittenFiles(
    step: PrepareStep,
    digests: readonly (string | null)[],
    earlier: EarlierRun,
  ): Prepared<Notices> {
    const { files } = this.#node;
    const { id } = this.#command.openedTree;

    const copies = await files.beforeInstall(id, step.makes);
    const outcome = await this.#make(step, earlier);
    const inputs = step.inputs.map((input, at) => [input, digests[at] ?? null] as const);
    const install = { folders: step.makes, inputs: outcome.ok ? inputs : null, copies };
    const kept = await files.afterInstall(id, install);

    if (kept === null) return outcome;
    const notice = keptText(kept, this.#tree);
    if (outcome.ok) return ok([...outcome.value, notice]);
    return err({ ...outcome.error, message: `${outcome.error.message}\n${notice}` });
  }

  async #make(
    step: PrepareStep,
    { stamp, noted, wasMadeWithStamp, wasCutOff }: EarlierRun,
  ): Prepared<Notices> {
    if (wasMadeWithStamp) {
      // Package managers skip a package of the right version, even if its files differ.
      const outdated = noted?.made.filter((path) => recipesFor(path).length > 0) ?? [];
      return this.#removeAndRun(outdated, step, stamp);
    }

    if (recipeOf(step)?.copy !== 'works') {
      const wasMadeAtThisPath = noted?.tree === this.#command.place.root;
      return this.#removeAndRun(wasMadeAtThisPath ? [] : this.#boundToTheirPath(step), step, stamp);
    }

    const source = await this.#findCopySource(step, stamp);
    const copyNotice = source && (await this.#copy(step, stamp, source));
    if (copyNotice !== null) return ok([copyNotice]);

    // Some package managers would take half a copy for a whole one.
    const halfCopied = wasCutOff ? step.makes : (source?.made ?? []);
    return this.#removeAndRun(halfCopied, step, stamp);
  }

  /** The step's folders that work only where they were made, and that it would not replace. */
  #boundToTheirPath({ makes }: PrepareStep): string[] {
    return makes.filter((path) => isVirtualEnv(path) && this.#exists(path));
  }

  async #removeAndRun(
    staleFolders: readonly string[],
    step: PrepareStep,
    stamp: string,
  ): Prepared<Notices> {
    const ran = await this.#jobs.run(step, afterRemoving(this.#tree, staleFolders, step));
    const fixUpNotices = ran.ok ? await this.#fixUp(step) : [];

    const made = step.makes.filter(this.#exists);
    if (ran.ok && !this.#command.signal.aborted) await this.#noteMade(step, stamp, made);
    else await this.#noteEndWithoutResult();
    if (!ran.ok) return err({ code: 'prepare_failed', message: ran.error });

    const notice = `prepared there: ${labelOf(step)} (${formatDuration(ran.value)})`;
    return ok([notice, ...fixUpNotices, ...unmadeNotices(step, made)]);
  }

  /** Runs a command that completes a fresh install. If it fails, the comparison says what differs. */
  async #fixUp(step: PrepareStep): Promise<Notices> {
    const line = fixUpCommand(step, step.here?.packages ?? [], await this.#packages.read(step));
    if (line === null || !checkExecPolicy({ kind: 'line', line }, this.#node.exec).ok) return [];

    const ran = await this.#jobs.run(step, line);
    // The note and the comparison with the origin take the packages that were read last.
    await this.#packages.read(step);
    return ran.ok ? [] : [`${labelOf({ ...step, run: line })} ${ran.error}`];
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
    const ran = await this.#jobs.run(step, copyLine(tree, this.#tree, { ...step, makes: made }));
    const isStillIdle = (await this.#idleSiblings()).some((sibling) => sibling.tree === tree);
    const isWhole = ran.ok && isStillIdle && made.every(this.#exists);
    if (isWhole && (await this.#hasPackagesOfOrigin(step))) {
      await this.#noteMade(step, stamp, made);
      return copiedText(made, ran.value);
    }

    await this.#noteEndWithoutResult();
    const whyNotWhole = ran.ok ? 'a command has begun there' : ran.error;
    const why = isWhole ? 'they differ from those of the origin' : whyNotWhole;
    this.#node.log.info('dependencies are made, not copied', { from: tree, why });
    return null;
  }

  async #hasPackagesOfOrigin(step: PrepareStep): Promise<boolean> {
    const packagesThere = await this.#packages.read(step);
    return differencesOf(step.here?.packages ?? [], packagesThere).length === 0;
  }

  /**
   * Copies a build folder, which its tool then brings up to date.
   * @returns a notice if there was one to copy
   */
  async #copyBuild(path: string, cutOffKey: string | undefined): Promise<Notices> {
    const step = {
      folder: '',
      run: `copy of ${textOfBytes(path)}`,
      tool: '',
      inputs: [],
      makes: [path],
    };

    // Half a copy has to go, even if there is nothing to copy now.
    const isHalfCopied = cutOffKey === keyOf(step);
    if (!isHalfCopied && this.#exists(path)) return [];
    const trees = (await this.#idleSiblings()).map(({ tree }) => tree);
    if (!isHalfCopied && trees.length === 0) return [];

    const ran = await this.#jobs.run(step, copyBuildLine(trees, this.#tree, path));
    await this.#noteEndWithoutResult();
    return ran.ok ? [copiedText([path], ran.value)] : [];
  }

  /**
   * A command that installs or builds leaves files half-written until it ends, so only idle trees
   * are copied from.
   */
  async #idleSiblings(): Promise<readonly SiblingTree[]> {
    const siblings = await this.#node.files.siblings(this.#command.openedTree.id);
    return siblings.filter(({ isInUse }) => !isInUse);
  }

  #noteMade(step: PrepareStep, stamp: string, made: string[]): Promise<void> {
    const entry = { key: keyOf(step), tree: this.#command.place.root, stamp, made };
    if (step.here === undefined) return this.#note.end(entry);

    const left = packagesHash(this.#packages.lastRead(step));
    return this.#note.end({ ...entry, print: step.here.print, left });
  }

  /**
   * A cancelled step stays noted as begun: it may have been killed before it had removed half a
   * copy.
   */
  async #noteEndWithoutResult(): Promise<void> {
    if (!this.#command.signal.aborted) await this.#note.end(null);
  }

  readonly #exists = (path: string): boolean =>
    lstatOrNull(`${bytesOfText(this.#tree)}/${path}`) !== null;
}
