import { lookUpCommand, viewTrialWords } from '../../processes/index.ts';
import {
  cliCommand,
  DAY_MS,
  err,
  escapeControls,
  MIB,
  MS_PER_SECOND,
  ok,
  optionIn,
  type Result,
  type Variables,
} from '../../util/index.ts';
import { runProgram } from '../../platform/run-program.ts';
import { withoutClusterVariables } from './launcher.ts';
import { type Machine, machinesOf, reasonsOf, SINFO_WORDS, SQUEUE_WORDS } from './slurm-answers.ts';
import { withLoginOptions } from './srun-options.ts';

const ANSWER_MS_MAX = 15_000;
const ANSWER_BYTES_MAX = 16 * MIB;
/** A probe job that may wait without limit is given up after a week, and then submitted again. */
const QUEUED_MS_MAX = 7 * DAY_MS;
const OUTPUT_CHARS_MAX = 160;
const PROBE_SCRIPT = 'if [ -w "$0" ]; then echo seen; fi; "$@" 2>&1 && echo passed; exit 0';
/** Options by which a job takes one task on one machine, whatever the cluster's defaults are. */
export const ONE_TASK = ['--nodes=1', '--ntasks=1', '--chdir=/'];

export interface MachineSurvey {
  /** The job could write to the folder that it was given. */
  readonly seesFolder: boolean;
  /** The first line that the attempt to make a view printed, if that failed; else null. */
  readonly whyNoViews: string | null;
}

const notStarted = (file: string): string =>
  `${file} cannot be started: put Slurm's programs into the PATH of a login shell, and restart meshwork`;

/**
 * Queries Slurm through its command-line programs. Errors are returned as messages for the user.
 */
export class SlurmClient {
  readonly options: readonly string[];
  readonly #env: Variables;
  readonly #stopped = new AbortController();

  constructor(login: Variables, options: readonly string[]) {
    this.#env = withoutClusterVariables(login);
    this.options = withLoginOptions(login, options);
  }

  /**
   * Aborts the running Slurm commands, except `scancel`. srun would keep retrying for long if the
   * queue is full.
   */
  stop(): void {
    this.#stopped.abort();
  }

  async machines(): Promise<Result<readonly Machine[], string>> {
    if ((await lookUpCommand('srun', this.#env['PATH'], '/')).kind !== 'found')
      return err(notStarted('srun'));
    const answer = await this.#ask('sinfo', SINFO_WORDS);
    if (!answer.ok) return answer;
    const partitions = optionIn(this.options, '--partition', '-p');
    const machines = machinesOf(answer.value, partitions?.split(',') ?? null);
    if (machines.length > 0) return ok(machines);
    const missing =
      partitions === undefined ? 'no default partition' : `no partition ${partitions}`;
    return err(
      `Slurm has ${missing} with machines: name one that \`sinfo\` lists in exec.launcher_options`,
    );
  }

  async reasons(): Promise<Result<ReadonlyMap<string, string>, string>> {
    const answer = await this.#ask('squeue', SQUEUE_WORDS);
    return answer.ok ? ok(reasonsOf(answer.value)) : answer;
  }

  cancel(name: string): Promise<Result<string, string>> {
    return this.#ask('scancel', [`--user=${process.getuid?.()}`, `--name=${name}`]);
  }

  /**
   * Runs a tiny job that looks for a folder and tries to make a view. Returns an error if the job
   * did not run.
   * @param waitS how long the job may wait for a machine; null: as long as it takes
   */
  async probe(folder: string, waitS: number | null): Promise<Result<MachineSurvey, string>> {
    const patience = waitS === null ? [] : [`--immediate=${waitS}`];
    const ownOptions = [
      ...ONE_TASK,
      '--job-name=meshwork-look',
      ...patience,
      '--time=1',
      '--quiet',
    ];
    const command = [
      '/bin/sh',
      '-c',
      PROBE_SCRIPT,
      folder,
      ...viewTrialWords(process.geteuid?.() === 0),
    ];
    const waitMs = waitS === null ? QUEUED_MS_MAX : ANSWER_MS_MAX + waitS * MS_PER_SECOND;
    const answer = await this.#ask('srun', [...this.options, ...ownOptions, ...command], waitMs);
    if (!answer.ok) return answer;
    const lines = answer.value.split('\n');
    const viewError = escapeControls(lines.find((line) => line !== 'seen') ?? '').slice(
      0,
      OUTPUT_CHARS_MAX,
    );
    return ok({
      seesFolder: lines.includes('seen'),
      whyNoViews: lines.includes('passed') ? null : viewError,
    });
  }

  async #ask(
    file: string,
    args: readonly string[],
    timeoutMs = ANSWER_MS_MAX,
  ): Promise<Result<string, string>> {
    // `scancel` is never aborted: many jobs may be cancelled at once, even while the daemon shuts
    // down.
    const abortOnStop = file === 'scancel' ? {} : { signal: this.#stopped.signal };
    const bounds = { timeoutMs, outputBytesMax: ANSWER_BYTES_MAX, ...abortOnStop };
    // The arguments of srun have all options already. The other programs need only the cluster.
    const clusters = file === 'srun' ? undefined : optionIn(this.options, '--clusters', '-M');
    const words = clusters === undefined ? args : [`--clusters=${clusters}`, ...args];
    const end = await runProgram({ file, args: words, env: this.#env, isUrgent: true, ...bounds });
    if (end.kind === 'not_started') return err(notStarted(file));
    if (end.kind !== 'exited')
      return err(`Slurm does not answer: ${file} was given up (${end.kind})`);
    if (end.code === 0) return ok(end.stdout.toString());
    const output = end.stderr.toString().trim().split('\n').slice(-2).join('; ');
    return err(
      `Slurm does not serve ${file}: ${escapeControls(output).slice(0, OUTPUT_CHARS_MAX)}`,
    );
  }
}

export const notSharedText = (home: string): string =>
  `the cluster's machines do not see ${home}: run \`${cliCommand('down')} && mv ${home} SHARED/meshwork && ln -s SHARED/meshwork ${home} && ${cliCommand('up')}\`, with a folder that all of them share for SHARED`;
