// If a failure on another node has counted, and the command then passes here on the same files, the
// track record takes that for a second try. The user may ask for that run, or may just repeat a
// check: a repeat without an edit means doubt, or a fix outside the project, so it runs here once.
// It also knows the lines that have failed both tries once: they go to another node again after an edit.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Logger, messageOf, type NodeId, RecentMap, tryOrWarn } from '../../../util/index.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { hasPassed, type Outcome } from '../../../protocol/jobs/jobs.ts';
import type { Home } from '../../../settings/home-paths.ts';
import type { ProjectService } from '../../../sync/index.ts';
import { textOf } from '../../rules/history/command-key.ts';
import type { AttemptPlace } from '../../rules/scheduling/origin-job.ts';
import { hasFailedByItself, type TrackedSpec } from '../../rules/tries/first-try.ts';
import {
  leftOutByHandText,
  repeatFailedText,
  trustEndsText,
  WHY_UNEDITED_STAYS,
  whyRepeatStays,
} from '../../rules/tries/try-texts.ts';
import type { HistoryStore } from './history-store.ts';
import type { TrackStore } from './track-store.ts';

const FAILURES_MAX = 64;

interface TriesByHandOptions {
  readonly home: Pick<Home, 'shims'>;
  readonly log: Logger;
  readonly projects: Pick<ProjectService, 'scanForStamp'>;
  readonly history: Pick<HistoryStore, 'placeOf'>;
  readonly track: Pick<
    TrackStore,
    'idOf' | 'isRuleOn' | 'isIfLacking' | 'hashOfLockfiles' | 'noteWrongFailure' | 'endTrust'
  >;
}

interface Failure extends Pick<AttemptPlace, 'node' | 'name'> {
  /** A run here that is no job is not examined, so only this tells its checks. */
  readonly spec: TrackedSpec;
  /** A fingerprint of the project's sources after the failure. */
  readonly fingerprint: string | null;
  /** If not, a repeat is placed like any other command. */
  readonly isRepeatedHere: boolean;
  /** A hash of the project's lockfiles, once the command has been started here on the same files. */
  lockfilesOfRetry: string | null;
}

export class TriesByHand {
  readonly #options: TriesByHandOptions;
  readonly #failures = new RecentMap<string, Failure>(FAILURES_MAX);
  /** For a line whose two tries have failed once, a fingerprint of the sources after that. */
  readonly #failedOnBoth = new RecentMap<string, Promise<string | null>>(FAILURES_MAX);

  constructor(options: TriesByHandOptions) {
    this.#options = options;
    this.#writeFailedList();
  }

  /**
   * @param terms rule out a fingerprint with edits that the failed run may not have seen
   * @returns whether a repeat will run here
   */
  async onFailedThere(
    spec: TrackedSpec,
    { node, name }: Pick<AttemptPlace, 'node' | 'name'>,
    isRepeatedHere: boolean,
    terms?: Parameters<ProjectService['scanForStamp']>[1],
  ): Promise<boolean> {
    if (!this.#options.track.isRuleOn) return false;

    const fingerprint = await this.#options.projects.scanForStamp(spec, terms);
    const failure = { node, name, spec, fingerprint, isRepeatedHere, lockfilesOfRetry: null };
    this.#failures.set(this.#keyOf(spec), failure);
    this.#writeFailedList();
    return isRepeatedHere && fingerprint !== null;
  }

  /**
   * Why a check stays here as a repeat; null if it is none. Only a check with a counted failure costs
   * a scan.
   * @param mayReplace whether a run here could stand for one on that node
   */
  async whyHere(
    spec: TrackedSpec,
    mayReplace: (node: NodeId) => boolean,
  ): Promise<ReasonToStay | null> {
    const failure = this.#failures.get(this.#keyOf(spec));
    if (failure?.isRepeatedHere !== true || !mayReplace(failure.node)) return null;

    const isRepeat = await this.#isOnSameFiles(failure);
    return isRepeat ? { kind: 'earlier run', text: whyRepeatStays(failure.name) } : null;
  }

  /** Whether both tries of the line have failed, and it has not passed since. */
  hasFailedOnBoth(spec: JobSpec): boolean {
    return this.#failedOnBoth.has(this.#keyOf(spec));
  }

  onFailedOnBoth(spec: JobSpec): void {
    // The client gets its result before the scan ends, and may edit at once.
    const unlessEdited = { sinceMs: Date.now(), except: [] };
    const { projects, log } = this.#options;
    const fingerprint = projects.scanForStamp(spec, { unlessEdited }).catch((error: unknown) => {
      log.warn('the sources of a failed check cannot be scanned', { error: messageOf(error) });
      return null;
    });
    this.#failedOnBoth.set(this.#keyOf(spec), fingerprint);
  }

  /** Without an edit, another first try would only fail on both machines again. */
  async whyUneditedStays(spec: JobSpec): Promise<ReasonToStay | null> {
    const fingerprint = (await this.#failedOnBoth.get(this.#keyOf(spec))) ?? null;
    const isUnedited = await this.#isOnSameFiles({ spec, fingerprint });
    return isUnedited ? { kind: 'earlier run', text: WHY_UNEDITED_STAYS } : null;
  }

  /**
   * Notes whether the sources are as at the failure. Call it before a local run, which may change
   * them itself.
   */
  async onBeginsHere(spec: JobSpec): Promise<void> {
    const failure = this.#failures.get(this.#keyOf(spec));
    if (failure === undefined) return;

    failure.lockfilesOfRetry = (await this.#isOnSameFiles(failure))
      ? await this.#options.track.hashOfLockfiles(spec)
      : null;
  }

  /**
   * After a failure on another node, only one run is kept here. The next one may go to that node
   * again, which may have been repaired.
   * @param lockfilesOfRepeat the hash of the lockfiles, if `whyHere` has kept the command here
   * @returns a notice if a repeat has failed, or if a node is left out or has lost its trust
   */
  onEndedHere(spec: JobSpec, outcome: Outcome, lockfilesOfRepeat?: string): string[] {
    const { track } = this.#options;
    const failure = this.#failures.get(this.#keyOf(spec));
    if (hasPassed(outcome)) this.forget(spec);
    else this.#forgetCountedFailure(spec);
    if (failure === undefined) return [];

    const { node, name, lockfilesOfRetry } = failure;
    const isRepeat = lockfilesOfRepeat !== undefined;
    if (isRepeat && hasFailedByItself(outcome)) return [repeatFailedText(name)];

    const lockfiles = lockfilesOfRepeat ?? lockfilesOfRetry;
    if (!hasPassed(outcome) || lockfiles === null) return [];

    // The test may be flaky. But with "if_lacking", a node without trust would get no first try.
    if (isRepeat && !track.isIfLacking) {
      track.endTrust(failure.spec, node);
      return [trustEndsText(name)];
    }
    track.noteWrongFailure(failure.spec, node, lockfiles);
    return [leftOutByHandText(name)];
  }

  /** The work trees of a repository share the ids of commands, but not their files. */
  #keyOf(spec: JobSpec): string {
    const { track, history } = this.#options;
    return `${track.idOf(spec)} ${history.placeOf(spec.cwd).root}`;
  }

  async #isOnSameFiles({
    spec,
    fingerprint,
  }: Pick<Failure, 'spec' | 'fingerprint'>): Promise<boolean> {
    if (fingerprint === null) return false;
    return fingerprint === (await this.#options.projects.scanForStamp(spec));
  }

  /** Ends what is known of the line's failures, as when it has passed. */
  forget(spec: JobSpec): void {
    this.#failedOnBoth.delete(this.#keyOf(spec));
    this.#forgetCountedFailure(spec);
  }

  #forgetCountedFailure(spec: JobSpec): void {
    if (this.#failures.delete(this.#keyOf(spec))) this.#writeFailedList();
  }

  /**
   * Lists the failed commands in a file. With MESHWORK=off, shims and hooks hand only those to
   * meshwork.
   */
  #writeFailedList(): void {
    const path = join(this.#options.home.shims, 'failed');
    tryOrWarn(this.#options.log, 'the commands that have failed cannot be listed', {}, () => {
      if (this.#failures.size === 0) return rmSync(path, { force: true });

      const lines = [...this.#failures.values()].map(
        ({ spec }) => `${spec.cwd} ${textOf(spec.command)}\n`,
      );
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      writeFileSync(path, lines.join(''), { mode: 0o600 });
    });
  }
}
