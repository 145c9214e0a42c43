// Runs the shell lines of install steps like jobs: with the account of commands, in their view of
// the project, and with entries in the audit log.
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { ThisNode } from '../../mesh/index.ts';
import type { Runner } from '../../processes/index.ts';
import type { PrepareStep, TreeRequest } from '../../protocol/sync/tree-session.ts';
import type { Config } from '../../settings/config-schema.ts';
import {
  err,
  escapeControls,
  makeJobId,
  type NodeId,
  ok,
  type Result,
  textOfBytes,
} from '../../util/index.ts';
import { environmentOfInstall } from '../rules/install-variables.ts';
import type { NoteKeeper } from './note-keeper.ts';
import { runPreparation, type StepRun } from './prepare-run.ts';
import { labelOf } from './prepare-texts.ts';
import type { ProjectPlace } from './project-path.ts';

const OUTCOME_CHARS_MAX = 200;

interface RunningNode extends Pick<ThisNode, 'login' | 'user' | 'audit' | 'log'> {
  readonly runner: Runner;
  /** Has the job id of each step for as long as that runs. */
  readonly running: Set<string>;
  readonly exec: Pick<Config['exec'], 'timeout_max_s'>;
}

/** What is the same for all steps of one command. */
interface StepTerms {
  readonly by: NodeId;
  readonly tree: string;
  readonly place: Pick<ProjectPlace, 'root' | 'enter' | 'links'>;
  readonly env: Readonly<Record<string, string>>;
  readonly umask: TreeRequest['umask'];
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
}

export class StepJobs {
  /** Whether any line has been started. */
  hasRun = false;
  readonly #node: RunningNode;
  readonly #terms: StepTerms;
  readonly #note: NoteKeeper;

  constructor(node: RunningNode, terms: StepTerms, note: NoteKeeper) {
    this.#node = node;
    this.#terms = terms;
    this.#note = note;
  }

  /**
   * Notes the step as begun, and runs a shell line for it. The caller notes its end.
   * @returns how long it took in ms, or how it failed
   */
  async run(step: PrepareStep, line: string): Promise<Result<number, string>> {
    const { audit, login, runner, running, log } = this.#node;
    const { signal, onProgress, by, place } = this.#terms;
    const job = makeJobId(Date.now(), randomBytes(16));
    const cwd = join(place.root, textOfBytes(step.folder));

    await this.#note.begin(step, job);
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
  #launchOf(step: PrepareStep, line: string, shownCwd: string): Omit<StepRun, 'job'> {
    const { user, exec } = this.#node;
    const { tree, place, env, umask } = this.#terms;
    return {
      command: place.enter({ kind: 'line', line }, shownCwd),
      cwd: join(tree, textOfBytes(step.folder)),
      env: { ...environmentOfInstall(step, place.root, env), PWD: shownCwd },
      links: place.links,
      user,
      umask,
      timeoutMaxS: exec.timeout_max_s,
    };
  }
}
