// Runs the shell lines of install steps like jobs: with the account of commands, in their view of
// the project, and with entries in the audit log.
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { Runner } from '../../processes/index.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { err, escapeControls, makeJobId, ok, type Result, textOfBytes } from '../../util/index.ts';
import { environmentOfInstall } from '../rules/install-variables.ts';
import type { NoteKeeper } from './note-keeper.ts';
import type { DependencyInstallerOptions, WaitingCommand } from './prepare-request.ts';
import { runPreparation, type StepRun } from './prepare-run.ts';
import { labelOf } from './prepare-texts.ts';

const OUTCOME_CHARS_MAX = 200;

interface RunningNode extends Omit<DependencyInstallerOptions, 'runner'> {
  readonly runner: Runner;
  /** Has the job id of each step for as long as that runs. */
  readonly running: Set<string>;
}

interface LineTerms {
  readonly variables?: Readonly<Record<string, string>>;
  readonly limitS?: number;
}

export class StepJobs {
  hasRun = false;
  readonly #node: RunningNode;
  readonly #command: WaitingCommand;
  readonly #note: NoteKeeper;

  constructor(node: RunningNode, command: WaitingCommand, note: NoteKeeper) {
    this.#node = node;
    this.#command = command;
    this.#note = note;
  }

  /**
   * Notes the step as begun, and runs a shell line for it. The caller notes its end.
   * @returns how long it took in ms, or how it failed
   */
  async run(
    step: PrepareStep,
    line: string,
    terms: LineTerms = {},
  ): Promise<Result<number, string>> {
    const { audit, login, runner, running, log } = this.#node;
    const { signal, onProgress, by, place } = this.#command;
    const job = makeJobId(Date.now(), randomBytes(16));
    const cwd = join(place.root, textOfBytes(step.folder));

    await this.#note.begin(step, job);
    audit.append({ event: 'start', job, attempt: 1, by, command: line, cwd, user: login.user });
    // This report also restarts the origin's timeout, so that each silent step gets the whole time.
    onProgress(`running ${escapeControls(labelOf(step))}`);

    const run = { job, ...this.#launchOf(step, line, cwd, terms) };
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
  #launchOf(
    step: PrepareStep,
    line: string,
    shownCwd: string,
    { variables, limitS }: LineTerms,
  ): Omit<StepRun, 'job'> {
    const { user, exec } = this.#node;
    const { openedTree, place, env, wish } = this.#command;
    return {
      command: place.enter({ kind: 'line', line }, shownCwd),
      cwd: join(openedTree.tree, textOfBytes(step.folder)),
      env: { ...environmentOfInstall(step, place.root, env), ...variables, PWD: shownCwd },
      links: place.links,
      user,
      umask: wish.umask,
      timeoutMaxS: limitS ?? exec.timeout_max_s,
    };
  }
}
