// If a failure on another node has counted, and the command then passes here on the same files, the
// track record takes that for a second try. The user may ask for that run, or may just repeat a
// check: a repeat without an edit means doubt, or a fix outside the project, so it runs here.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Logger, type NodeId, RecentMap, tryOrWarn } from '../../../util/index.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import type { Command, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { Home } from '../../../settings/home-paths.ts';
import type { ProjectService } from '../../../sync/index.ts';
import { textOf } from '../../rules/history/command-key.ts';
import type { AttemptPlace } from '../../rules/scheduling/origin-job.ts';
import type { TrackedSpec } from '../../rules/tries/first-try.ts';
import { leftOutByHandText, trustEndsText, whyRepeatStays } from '../../rules/tries/try-texts.ts';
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

/** Which repeats of a check run here. */
export interface Repeats {
  /** If set, only this very line does. Otherwise any filters may follow the check. */
  readonly onlyLine?: Command;
  /** The names of the variables that the failed job was sent. */
  readonly variables?: readonly string[] | undefined;
}

interface Failure extends Pick<AttemptPlace, 'node' | 'name'> {
  /** A run here that is no job is not examined, so only this tells of which lines it is a part. */
  readonly spec: TrackedSpec;
  /** A fingerprint of the project's sources after the failure, or after its last failed repeat. */
  fingerprint: string | null;
  /** Null if a repeat is placed like any other command. */
  repeats: Repeats | null;
  /** A hash of the project's lockfiles, once the command has been started here on the same files. */
  lockfilesOfRetry: string | null;
  hasFailedHere?: true;
}

export class TriesByHand {
  readonly #options: TriesByHandOptions;
  readonly #failures = new RecentMap<string, Failure>(FAILURES_MAX);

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
    repeats: Repeats | null,
    terms?: Parameters<ProjectService['scanForStamp']>[1],
  ): Promise<boolean> {
    if (!this.#options.track.isRuleOn) return false;

    const fingerprint = await this.#options.projects.scanForStamp(spec, terms);
    const earlier = this.#failures.get(this.#keyOf(spec));
    if (repeats === null && earlier?.repeats && earlier.fingerprint === fingerprint) return false;

    const failure = { node, name, spec, fingerprint, repeats, lockfilesOfRetry: null };
    this.#failures.set(this.#keyOf(spec), failure);
    this.#writeFailedList();
    return repeats !== null && fingerprint !== null;
  }

  /**
   * Why a check stays here as a repeat; null if it is none. Only a check with a counted failure costs
   * a scan.
   * @param line the command as it was given, with its filters
   * @param mayReplace whether a run here could stand for one on that node, with those variables
   */
  async whyHere(
    spec: TrackedSpec,
    line: Command,
    mayReplace: (node: NodeId, variables?: readonly string[]) => boolean,
  ): Promise<ReasonToStay | null> {
    const failure = this.#failures.get(this.#keyOf(spec));
    if (failure?.repeats == null || !mayReplace(failure.node, failure.repeats.variables))
      return null;

    const { onlyLine = line } = failure.repeats;
    const isRepeat = textOf(onlyLine) === textOf(line) && (await this.#isOnSameFiles(failure));
    return isRepeat ? { kind: 'earlier run', text: whyRepeatStays(failure.name) } : null;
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

  /** A report that the repeat has rewritten is no edit. */
  async onRepeatFailed(spec: JobSpec): Promise<void> {
    const failure = this.#failures.get(this.#keyOf(spec));
    if (failure) failure.fingerprint = await this.#options.projects.scanForStamp(failure.spec);
  }

  /**
   * @param lockfilesOfRepeat their hash, if `whyHere` has kept the command here
   * @returns a notice if a node is left out, or has lost its trust
   */
  onEndedHere(
    spec: JobSpec,
    { hasPassed }: { readonly hasPassed: boolean },
    lockfilesOfRepeat?: string,
  ): string[] {
    const { track } = this.#options;
    const failure = this.#failures.get(this.#keyOf(spec));
    if (failure === undefined) return [];

    const { node, name, repeats, lockfilesOfRetry, hasFailedHere } = failure;
    failure.lockfilesOfRetry = null;
    if (!hasPassed) failure.hasFailedHere = true;
    // The repeats of a check that fails here too stay here until an edit.
    if (hasPassed || repeats === null) this.#forget(spec);

    const lockfiles = lockfilesOfRepeat ?? lockfilesOfRetry;
    if (!hasPassed || lockfiles === null) return [];

    // The test may be flaky. But with "if_lacking", a node without trust would get no first try.
    const endsTrust = lockfilesOfRepeat !== undefined && !track.isIfLacking;
    if (endsTrust) track.endTrust(failure.spec, node, lockfiles);
    // Both machines have failed, so the fix may have been one for both.
    if (hasFailedHere) return [];
    if (endsTrust) return [trustEndsText(name)];

    track.noteWrongFailure(failure.spec, node, lockfiles);
    return [leftOutByHandText(name)];
  }

  onPassedThere(spec: JobSpec): void {
    this.#forget(spec);
  }

  /** A build changes files that the fingerprint leaves out, so the next check is no repeat. */
  onBuilt({ cwd }: JobSpec): void {
    const { history } = this.#options;
    const { root } = history.placeOf(cwd);
    for (const failure of this.#failures.values())
      if (history.placeOf(failure.spec.cwd).root === root) failure.repeats = null;
  }

  /** The work trees of a repository share the ids of commands, but not their files. */
  #keyOf(spec: JobSpec): string {
    const { track, history } = this.#options;
    return `${track.idOf(spec)} ${history.placeOf(spec.cwd).root}`;
  }

  async #isOnSameFiles({ spec, fingerprint }: Failure): Promise<boolean> {
    if (fingerprint === null) return false;
    return fingerprint === (await this.#options.projects.scanForStamp(spec));
  }

  #forget(spec: JobSpec): void {
    const key = this.#keyOf(spec);
    if (!this.#failures.has(key)) return;

    this.#failures.delete(key);
    this.#writeFailedList();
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
