// What is learned of commands without a second try. One that has left processes running on another
// node gets a "mark", which keeps it here. If a failure there has counted, and the user then runs
// the command here on the same files and it passes, the track record takes that for a second try.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { type Logger, MeshError, cliCommand, RecentMap, tryOrWarn } from '../../../util/index.ts';
import { readJsonFile, writeJsonFile } from '../../../platform/files/json-file.ts';
import type { StaysHere } from '../../../commands/rules/placement-request.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { Home } from '../../../settings/home-paths.ts';
import type { ProjectService } from '../../../sync/index.ts';
import type { AttemptPlace } from '../../rules/scheduling/origin-job.ts';
import { leftOutText } from '../../rules/tries/try-texts.ts';
import type { HistoryStore } from './history-store.ts';
import type { TrackStore } from './track-store.ts';

const MARKS_MAX = 1024;
const FAILURES_MAX = 64;
/** Maps a command's key within its project to the reason why the command stays here. */
const marksSchema = z.record(z.string(), z.string());

interface CommandMarksOptions {
  readonly home: Pick<Home, 'jobs' | 'shims'>;
  readonly log: Logger;
  readonly history: Pick<HistoryStore, 'idOf'>;
  readonly projects: Pick<ProjectService, 'scanForStamp'>;
  readonly track: Pick<
    TrackStore,
    'isRuleOn' | 'hashOfLockfiles' | 'noteWrongFailure' | 'forgetFailures'
  >;
}

interface Failure extends Pick<AttemptPlace, 'node' | 'name'> {
  /** The folder and the words of the command, by which a shim recognises it. */
  readonly line: string;
  /** A fingerprint of the project's sources after the failure. */
  readonly fingerprint: string | null;
  /** A hash of the project's lockfiles, once the command has been started here on the same files. */
  lockfilesOfRetry: string | null;
}

export class CommandMarks {
  readonly #options: CommandMarksOptions;
  readonly #path: string;
  readonly #marks = new RecentMap<string, string>(MARKS_MAX);
  readonly #failures = new RecentMap<string, Failure>(FAILURES_MAX);

  constructor(options: CommandMarksOptions) {
    this.#options = options;
    this.#path = join(options.home.jobs, 'marks.json');

    this.#loadMarks();
    this.#writeFailedList();
  }

  #loadMarks(): void {
    const read = readJsonFile(this.#path, marksSchema);
    if (!read.ok) {
      const details = { path: this.#path, error: read.error.what };
      this.#options.log.warn('the marks of commands begin anew', details);
      return;
    }

    for (const [id, why] of Object.entries(read.value ?? {})) this.#marks.set(id, why);
  }

  /** Why automatic routing keeps the command here; null if it has no mark. */
  whyHere(spec: JobSpec): StaysHere | null {
    const id = this.#options.history.idOf(spec);
    const why = this.#marks.get(id);
    if (why === undefined) return null;
    const step = cliCommand(`unmark ${id}`);
    return { code: 'files', text: `${why} (\`${step}\` lets it go)`, step };
  }

  async onFailedThere(spec: JobSpec, { node, name }: AttemptPlace): Promise<void> {
    if (!this.#options.track.isRuleOn) return;

    const { command, cwd } = spec;
    const line = `${cwd} ${command.kind === 'line' ? command.line : command.argv.join(' ')}`;
    const fingerprint = await this.#options.projects.scanForStamp(spec);
    this.#failures.set(this.#options.history.idOf(spec), {
      node,
      name,
      line,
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
    const failure = this.#failures.get(this.#options.history.idOf(spec));
    if (failure === undefined || failure.fingerprint === null) return;

    const fingerprint = await this.#options.projects.scanForStamp(spec);
    const isOnSameFiles = fingerprint === failure.fingerprint;
    failure.lockfilesOfRetry = isOnSameFiles
      ? await this.#options.track.hashOfLockfiles(spec)
      : null;
  }

  /** @returns a notice if a node is left out from now on */
  onEndedHere(spec: JobSpec, { hasPassed }: { readonly hasPassed: boolean }): string[] {
    const failure = this.#takeFailure(this.#options.history.idOf(spec));
    if (failure === undefined || failure.lockfilesOfRetry === null || !hasPassed) return [];

    const { node, name, lockfilesOfRetry } = failure;
    this.#options.track.noteWrongFailure(spec, node, lockfilesOfRetry);
    return [`it failed on ${name} and passed here on the same files, so ${leftOutText(name)}`];
  }

  onPassedThere(spec: JobSpec): void {
    this.#takeFailure(this.#options.history.idOf(spec));
  }

  /** Forgets the command's last failure on another node, and returns it. */
  #takeFailure(id: string): Failure | undefined {
    const failure = this.#failures.get(id);
    if (failure === undefined) return undefined;

    this.#failures.delete(id);
    this.#writeFailedList();
    return failure;
  }

  /**
   * Marks a command that left processes running on another node.
   * @returns the notice for the user
   */
  onLeftRunning(spec: JobSpec, nodeName: string): string[] {
    const why = `it leaves processes running, which end on ${nodeName}`;
    this.#marks.set(this.#options.history.idOf(spec), why);
    this.#writeOrWarn(() =>
      writeJsonFile(this.#path, Object.fromEntries(this.#marks), { makesFolder: true }),
    );
    return [`${why}, so it stays here from now on`];
  }

  /**
   * Removes the command's mark, and forgets its failures.
   * @throws MeshError `bad_argument`, and the file system's error
   */
  unmark(id: string): void {
    const hadFailures = this.#options.track.forgetFailures(id);
    if (!this.#marks.has(id)) {
      if (hadFailures) return;
      const remedy = `\`${cliCommand('explain -- COMMAND')}\` names the mark of a command`;
      throw new MeshError('bad_argument', `there is no such mark: ${remedy}; nothing was changed`);
    }

    const otherMarks = [...this.#marks].filter(([markId]) => markId !== id);
    writeJsonFile(this.#path, Object.fromEntries(otherMarks));
    this.#marks.delete(id);
  }

  /**
   * Lists the failed commands in a file. With MESHWORK=off, shims and hooks hand only those to
   * meshwork.
   */
  #writeFailedList(): void {
    const path = join(this.#options.home.shims, 'failed');
    this.#writeOrWarn(() => {
      if (this.#failures.size === 0) return rmSync(path, { force: true });

      const lines = [...this.#failures.values()].map(({ line }) => `${line}\n`);
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      writeFileSync(path, lines.join(''), { mode: 0o600 });
    });
  }

  /** A failed write is only logged, since a job's result must not depend on these files. */
  #writeOrWarn(write: () => void): void {
    tryOrWarn(this.#options.log, 'what was learnt about a command cannot be written', {}, write);
  }
}
