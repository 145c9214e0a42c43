// No built-in list knows all commands that need this machine. So a command gets a "mark", which
// keeps it here, once it has failed on another node and then passed here on the same files, or once
// it has left processes running there.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { type Logger, MeshError, cliCommand, RecentMap, tryOrWarn } from '../../../util/index.ts';
import { readJsonFile, writeJsonFile } from '../../../platform/json-file.ts';
import type { StaysHere } from '../../../commands/rules/placement-request.ts';
import type { JobSpec } from '../../../protocol/job-spec.ts';
import type { Home } from '../../../settings/home-paths.ts';
import type { ProjectService } from '../../../sync/index.ts';
import type { HistoryStore } from './history-store.ts';

const MARKS_MAX = 1024;
const FAILURES_MAX = 64;
/** Maps a command's key within its project to the reason why the command stays here. */
const marksSchema = z.record(z.string(), z.string());

interface CommandMarksOptions {
  readonly home: Pick<Home, 'jobs' | 'shims'>;
  readonly log: Logger;
  readonly history: Pick<HistoryStore, 'idOf'>;
  readonly projects: Pick<ProjectService, 'scanForStamp'>;
}

interface Failure {
  readonly node: string;
  /** The folder and the words of the command, by which a shim recognises it. */
  readonly line: string;
  /** A fingerprint of the project's sources after the failure. */
  readonly fingerprint: string | null;
  /** The command has been started here since, and the sources still had that fingerprint. */
  isRetriedOnSameFiles: boolean;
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
    return why === undefined
      ? null
      : { code: 'files', text: `${why} (\`${cliCommand(`unmark ${id}`)}\` lets it go)` };
  }

  async onFailedThere(spec: JobSpec, node: string): Promise<void> {
    const { command, cwd } = spec;
    const line = `${cwd} ${command.kind === 'line' ? command.line : command.argv.join(' ')}`;
    const fingerprint = await this.#options.projects.scanForStamp(spec);
    this.#failures.set(this.#options.history.idOf(spec), {
      node,
      line,
      fingerprint,
      isRetriedOnSameFiles: false,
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
    failure.isRetriedOnSameFiles = fingerprint === failure.fingerprint;
  }

  /** @returns a notice if the command got a mark */
  onEndedHere(spec: JobSpec, { hasPassed }: { readonly hasPassed: boolean }): string[] {
    const id = this.#options.history.idOf(spec);
    const failure = this.#takeFailure(id);
    if (failure?.isRetriedOnSameFiles !== true || !hasPassed) return [];
    return this.#mark(id, `it failed on ${failure.node} and passed here on the same files`);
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
  onLeftRunning(spec: JobSpec, node: string): string[] {
    return this.#mark(
      this.#options.history.idOf(spec),
      `it leaves processes running, which end on ${node}`,
    );
  }

  /** @throws MeshError `bad_argument`, and the file system's error */
  unmark(id: string): void {
    if (!this.#marks.has(id)) {
      const remedy = `\`${cliCommand('explain -- COMMAND')}\` names the mark of a command`;
      throw new MeshError('bad_argument', `there is no such mark: ${remedy}; nothing was changed`);
    }

    const otherMarks = [...this.#marks].filter(([markId]) => markId !== id);
    writeJsonFile(this.#path, Object.fromEntries(otherMarks));
    this.#marks.delete(id);
  }

  #mark(id: string, why: string): string[] {
    this.#marks.set(id, why);
    this.#writeOrWarn(() =>
      writeJsonFile(this.#path, Object.fromEntries(this.#marks), { makesFolder: true }),
    );
    return [`${why}, so it stays here from now on`];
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
