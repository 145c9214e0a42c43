// If a failure on another node has counted, and the user then runs the command here on the same
// files and it passes, the track record takes that for a second try.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Logger, RecentMap, tryOrWarn } from '../../../util/index.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { Home } from '../../../settings/home-paths.ts';
import type { ProjectService } from '../../../sync/index.ts';
import { textOf } from '../../rules/history/command-key.ts';
import type { AttemptPlace } from '../../rules/scheduling/origin-job.ts';
import type { TrackedSpec } from '../../rules/tries/first-try.ts';
import { leftOutText } from '../../rules/tries/try-texts.ts';
import type { TrackStore } from './track-store.ts';

const FAILURES_MAX = 64;

interface TriesByHandOptions {
  readonly home: Pick<Home, 'shims'>;
  readonly log: Logger;
  readonly projects: Pick<ProjectService, 'scanForStamp'>;
  readonly track: Pick<TrackStore, 'idOf' | 'isRuleOn' | 'hashOfLockfiles' | 'noteWrongFailure'>;
}

interface Failure extends Pick<AttemptPlace, 'node' | 'name'> {
  /** A run here that is no job is not examined, so only this tells of which lines it is a part. */
  readonly spec: TrackedSpec;
  /** A fingerprint of the project's sources after the failure. */
  readonly fingerprint: string | null;
  /** A hash of the project's lockfiles, once the command has been started here on the same files. */
  lockfilesOfRetry: string | null;
}

export class TriesByHand {
  readonly #options: TriesByHandOptions;
  readonly #failures = new RecentMap<string, Failure>(FAILURES_MAX);

  constructor(options: TriesByHandOptions) {
    this.#options = options;
    this.#writeFailedList();
  }

  async onFailedThere(spec: TrackedSpec, { node, name }: AttemptPlace): Promise<void> {
    if (!this.#options.track.isRuleOn) return;

    const fingerprint = await this.#options.projects.scanForStamp(spec);
    this.#failures.set(this.#options.track.idOf(spec), {
      node,
      name,
      spec,
      fingerprint,
      lockfilesOfRetry: null,
    });
    this.#writeFailedList();
  }

  /**
   * Notes whether the sources are as at the failure. Call it before a local run, which may change
   * them itself.
   */
  async onBeginsHere(spec: JobSpec): Promise<void> {
    const failure = this.#failures.get(this.#options.track.idOf(spec));
    if (failure === undefined || failure.fingerprint === null) return;

    const fingerprint = await this.#options.projects.scanForStamp(spec);
    const isOnSameFiles = fingerprint === failure.fingerprint;
    failure.lockfilesOfRetry = isOnSameFiles
      ? await this.#options.track.hashOfLockfiles(spec)
      : null;
  }

  /** @returns a notice if a node is left out from now on */
  onEndedHere(spec: JobSpec, { hasPassed }: { readonly hasPassed: boolean }): string[] {
    const failure = this.#takeFailure(spec);
    if (failure === undefined || failure.lockfilesOfRetry === null || !hasPassed) return [];

    const { node, name, lockfilesOfRetry } = failure;
    this.#options.track.noteWrongFailure(failure.spec, node, lockfilesOfRetry);
    return [`it failed on ${name} and passed here on the same files, so ${leftOutText(name)}`];
  }

  onPassedThere(spec: JobSpec): void {
    this.#takeFailure(spec);
  }

  /** Forgets the command's last failure on another node, and returns it. */
  #takeFailure(spec: JobSpec): Failure | undefined {
    const id = this.#options.track.idOf(spec);
    const failure = this.#failures.get(id);
    if (failure === undefined) return undefined;

    this.#failures.delete(id);
    this.#writeFailedList();
    return failure;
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
