import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { killTrees } from '../../adapters/process/tree.ts';
import type { NodeProbe } from '../../adapters/os/system-probe.ts';
import { textOfBytes } from '../../base/byte-text.ts';
import { systemCodeOf } from '../../base/errors.ts';
import { escapeControls } from '../../base/escape.ts';
import { type JobId, makeJobId, type NodeId } from '../../base/ids.ts';
import type { Logger } from '../../base/log.ts';
import { err, ok, type Result } from '../../base/result.ts';
import { Turns } from '../../base/turns.ts';
import { formatDuration } from '../../base/units.ts';
import { quoteWord } from '../../core/policy/package-runner.ts';
import { makersOf, recipeOf } from '../../core/workspace/dependency-recipes.ts';
import type { Runner, RunRequest } from '../../ports/runner.ts';
import type { OpenedWorkspace, SiblingTree, WorkspaceFiles } from '../../ports/workspace.ts';
import type { Command } from '../../wire/job-spec.ts';
import type { Reason } from '../../wire/jobs.ts';
import type { PrepareStep, TreeWish } from '../../wire/workspace.ts';
import type { ProjectPlace } from './place.ts';
import type { AuditLog } from '../runtime/audit-log.ts';
import { failureText, outcomeText, runPreparation } from './prepare-run.ts';
import { copyBuildLine, copyLine } from './copy-line.ts';
import { madeElsewhere, NOTE, PrepareNotes, stampOf } from './prepare-stamps.ts';
import { judge } from '../../core/policy/exec-policy.ts';
import type { LoginEnvironment } from '../../ports/system.ts';
import type { Config } from '../runtime/config-schema.ts';
import { jobEnvironment } from '../runtime/job-environment.ts';

/** Time limit of one step. It allows for downloads and native builds of large projects. */
const STEP_MS_MAX = 30 * 60_000;
const NOTICE_FOLDERS_MAX = 3;
const LABEL_CHARS_MAX = 100;
const REFUSAL_CHARS_MAX = 3500;

export interface PrepareRequest extends Pick<RunRequest, 'env' | 'umask' | 'user'> {
  /** The id from `WorkspaceFiles.open`; the files must be in place. */
  readonly workspaceId: string;
  readonly tree: string;
  /** How the steps see the project: as commands do. */
  readonly place: Pick<ProjectPlace, 'root' | 'enter'>;
  readonly steps: readonly PrepareStep[];
  readonly builds?: readonly string[];
  readonly by: NodeId;
  /** Ends the running step; `prepare` resolves once its processes are gone. */
  readonly signal: AbortSignal;
  /** Gets the command when a step begins, then the last line of its output. */
  readonly onProgress: (line: string) => void;
}

export interface PrepareContext {
  readonly runner: Runner;
  readonly files: Pick<WorkspaceFiles, 'digest' | 'readNote' | 'writeNote' | 'siblings'>;
  readonly probe: Pick<NodeProbe, 'facts' | 'whenLooked' | 'hasTool'>;
  /** Judges a step by this node's policy, since it is a command of another node. */
  readonly judge: (command: Command) => Result<null, Reason>;
  readonly audit: AuditLog;
  /** The job ids of the running preparations. `prepare` adds and removes them. */
  readonly running: Set<JobId>;
  readonly userName: string;
  readonly log: Logger;
}

export interface Prepared {
  readonly notices: readonly string[];
  readonly ms: number;
  /** What the steps make, relative to the root, whether or not they ran this time: these are no changes of the job. */
  readonly prepared: readonly string[];
}

interface PrepareFailure {
  /** `needs_prepare`: another node may be able to do it. */
  readonly code: 'needs_prepare' | 'prepare_failed';
  readonly message: string;
}

/** Makes the dependencies that are not sent, except by steps for which nothing has changed since their last run. */
export async function prepare(
  request: PrepareRequest,
  context: PrepareContext,
): Promise<Result<Prepared, PrepareFailure>> {
  const startedMs = performance.now();
  const prepared = [...new Set(request.steps.flatMap((step) => step.makes))];
  const notices: string[] = [];
  const builds = request.builds ?? [];
  if (request.steps.length + builds.length > 0) {
    const notes = await PrepareNotes.open(context.files, request.workspaceId, context.log);
    const begun = notes.begunIn(request.tree);
    // The earlier daemon's runner ends this step, but may not be done yet. Two at once would spoil what they make.
    if (begun !== null && (await killTrees([{ job: begun.job, attempt: 1 }], new Map(), context.log)) > 0) {
      const message = 'an earlier preparation of this folder is still running there and cannot be ended';
      return err({ code: 'prepare_failed', message });
    }
    for (const step of request.steps) {
      const done = await new StepRun(step, request, context, notes, begun?.isOf(step) === true).carryOut();
      if (!done.ok) return done;
      notices.push(...done.value);
    }
    for (const path of builds) {
      const step = { folder: '', run: `copy of ${textOfBytes(path)}`, tool: '', inputs: [], makes: [path] };
      notices.push(...(await new StepRun(step, request, context, notes, begun?.isOf(step) === true).copyBuild(path)));
    }
  }
  return ok({ notices, ms: performance.now() - startedMs, prepared });
}

/** One step of a preparation, in one workspace. */
class StepRun {
  readonly #step: PrepareStep;
  readonly #request: PrepareRequest;
  readonly #context: PrepareContext;
  readonly #notes: PrepareNotes;
  /** What may be half a copy: some package managers would take it for a whole one. It is removed before the step runs. */
  #torn: readonly string[];

  /** Whether this step was cancelled the last time, or ended with its daemon. */
  readonly #wasCutOff: boolean;

  constructor(
    step: PrepareStep,
    request: PrepareRequest,
    context: PrepareContext,
    notes: PrepareNotes,
    wasCutOff: boolean,
  ) {
    this.#step = step;
    this.#request = request;
    this.#context = context;
    this.#notes = notes;
    this.#wasCutOff = wasCutOff;
    this.#torn = wasCutOff && recipeOf(step)?.copy === 'works' ? step.makes : [];
  }

  /** Runs the step or copies what it would make, unless nothing has changed since the last time. @returns notices */
  async carryOut(): Promise<Result<readonly string[], PrepareFailure>> {
    const [step, notes, { place }] = [this.#step, this.#notes, this.#request];
    if (this.#request.signal.aborted) return this.#fail('prepare_failed', 'was cancelled before it began');
    const stamp = await this.#stamp();
    const known = notes.get(step);
    if (known?.stamp === stamp && (await this.#absent(known.made)).length === 0) return ok([]);
    const refusal = await this.#refusal();
    if (refusal !== null) return this.#fail('needs_prepare', refusal);
    const copied = await this.#copyOf(stamp);
    if (copied !== null) return ok([copied]);
    const isElsewhere = known?.tree !== place.root && recipeOf(step)?.copy !== 'works';
    const ran = await this.#run(this.#lineAfterRemoving(isElsewhere ? await this.#unusable() : this.#torn));
    if (!ran.ok) {
      await this.#noteEnd();
      return this.#fail('prepare_failed', ran.error);
    }
    const missing = await this.#absent(step.makes);
    const made = step.makes.filter((path) => !missing.includes(path));
    // The stamp was taken before the step ran, so that inputs that changed meanwhile make it run again.
    await notes.put(step, { stamp, tree: place.root, made });
    return ok(this.#notices(missing, ran.value));
  }

  #stamp(): Promise<string> {
    const { workspaceId, place, env } = this.#request;
    const { files, probe } = this.#context;
    return stampOf(this.#step, { workspaceId, tree: place.root, path: env['PATH'] ?? '', files, probe });
  }

  /** Why this node can't run the step at all; null if it can. */
  async #refusal(): Promise<string | null> {
    const { tool, run } = this.#step;
    const judged = this.#context.judge({ kind: 'line', line: run });
    if (!judged.ok) return `is not run here: ${judged.error.text}`;
    return tool === '' || (await this.#context.probe.hasTool(tool)) ? null : `needs ${tool}, which this node has not`;
  }

  /** Copies what the step makes from another work tree of the repository. @returns a notice; null if it has to run */
  async #copyOf(stamp: string): Promise<string | null> {
    const [step, { tree, place }] = [this.#step, this.#request];
    if (recipeOf(step)?.copy !== 'works') return null;
    const found = madeElsewhere(await this.#idleSiblings(), step, stamp);
    if (found === null || (await this.#absent(found.made)).length < found.made.length) return null;
    const ran = await this.#run(copyLine(found.tree, tree, { ...step, makes: found.made }));
    const isStillIdle = (await this.#idleSiblings()).some((sibling) => sibling.tree === found.tree);
    if (!ran.ok || !isStillIdle || (await this.#absent(found.made)).length > 0) {
      await this.#noteEnd();
      this.#torn = found.made;
      const why = ran.ok ? 'a command has begun there' : ran.error;
      this.#context.log.info('dependencies are made, not copied', { from: found.tree, why });
      return null;
    }
    await this.#notes.put(step, { stamp, tree: place.root, made: [...found.made] });
    return copiedText(found.made, ran.value);
  }

  /** Copies a build folder, which its tool then brings up to date. @returns a notice if there was one to copy */
  async copyBuild(path: string): Promise<readonly string[]> {
    if (!this.#wasCutOff && (await this.#absent([path])).length === 0) return [];
    const idle = await this.#idleSiblings();
    if (!this.#wasCutOff && idle.length === 0) return [];
    const trees = idle.map((sibling) => sibling.tree);
    const ran = await this.#run(copyBuildLine(trees, this.#request.tree, path));
    await this.#noteEnd();
    return ran.ok ? [copiedText([path], ran.value)] : [];
  }

  /** A cancelled preparation stays noted as begun: it may have been killed before it had removed half a copy. */
  async #noteEnd(): Promise<void> {
    if (!this.#request.signal.aborted) await this.#notes.end();
  }

  /** Other work trees' trees in which no command runs. One that installs or builds leaves a torn state until it ends. */
  async #idleSiblings(): Promise<readonly SiblingTree[]> {
    const siblings = await this.#context.files.siblings(this.#request.workspaceId, NOTE);
    return siblings.filter(({ isInUse }) => !isInUse);
  }

  /** The step's shell line, which removes these folders first, with the rights that commands have. */
  #lineAfterRemoving(stale: readonly string[]): string {
    const clearing = stale.map((path) => quoteWord(join(this.#request.tree, textOfBytes(path))));
    return clearing.length === 0 ? this.#step.run : `rm -rf -- ${clearing.join(' ')} && {\n${this.#step.run}\n}`;
  }

  /** @returns how long it took in ms, or how it failed */
  async #run(line: string): Promise<Result<number, string>> {
    const { audit, userName, runner, running, log } = this.#context;
    const { umask, user, signal, onProgress, by } = this.#request;
    const { folder } = this.#step;
    const { tree, place } = this.#request;
    const cwd = join(place.root, textOfBytes(folder));
    const job = makeJobId(Date.now(), randomBytes(16));
    const env = environmentOf(this.#request.env, cwd);
    const command = place.enter({ kind: 'line', line }, cwd);
    await this.#notes.begin(this.#step, job, this.#request.tree);
    audit.append({ event: 'start', job, attempt: 1, by, command: line, cwd, user: userName });
    running.add(job);
    // This report also restarts the origin's patience, so that it covers each silent step and not all of them together.
    onProgress(`running ${escapeControls(this.#label)}`);
    const run = {
      job,
      command,
      cwd: join(tree, textOfBytes(folder)),
      env,
      umask,
      user,
      timeoutMs: STEP_MS_MAX,
      signal,
      onProgress,
    };
    const { result, lines } = await runPreparation(runner, run);
    running.delete(job);
    const duration_ms = Math.round(result.duration_ms);
    audit.append({ event: 'end', job, attempt: 1, by, outcome: outcomeText(result), duration_ms });
    log.info('dependencies', { command: line, cwd, outcome: outcomeText(result), duration_ms });
    if (result.outcome.kind === 'exited' && result.outcome.code === 0) return ok(result.duration_ms);
    return err(`${failureText(result, STEP_MS_MAX)}${lines === '' ? '' : `\n${lines}`}`);
  }

  /** Folders that came as a copy from another path and must be removed, because the step would not replace them. */
  async #unusable(): Promise<readonly string[]> {
    const paths = this.#step.makes.filter((path) => makersOf(path).some(({ copy }) => copy === 'is removed'));
    const absent = await this.#absent(paths);
    return paths.filter((path) => !absent.includes(path));
  }

  async #absent(paths: readonly string[]): Promise<readonly string[]> {
    const absent: string[] = [];
    for (const path of paths) {
      try {
        await lstat(Buffer.concat([Buffer.from(`${this.#request.tree}/`), Buffer.from(path, 'latin1')]));
      } catch (error) {
        if (!['ENOENT', 'ENOTDIR'].includes(systemCodeOf(error))) throw error;
        absent.push(path);
      }
    }
    return absent;
  }

  #notices(missing: readonly string[], tookMs: number): readonly string[] {
    const notice = `prepared there: ${this.#label} (${formatDuration(tookMs)})`;
    if (missing.length === 0) return [notice];
    return [notice, `${this.#label} did not make ${someOf(missing)}, which this side has`];
  }

  get #label(): string {
    const { run, folder } = this.#step;
    const line = run.replace(/^set -e\n/, '').replaceAll('\n', '; ');
    const shown = line.length > LABEL_CHARS_MAX ? `${line.slice(0, LABEL_CHARS_MAX)}…` : line;
    return folder === '' ? `\`${shown}\`` : `\`${shown}\` in ${textOfBytes(folder)}`;
  }

  #fail(code: PrepareFailure['code'], what: string): Result<never, PrepareFailure> {
    return err({ code, message: `${this.#label} ${what}`.slice(0, REFUSAL_CHARS_MAX) });
  }
}

/** Names the first folders, and counts the others. */
function someOf(paths: readonly string[]): string {
  const more = paths.length > NOTICE_FOLDERS_MAX ? ` and ${paths.length - NOTICE_FOLDERS_MAX} more` : '';
  return `${paths.slice(0, NOTICE_FOLDERS_MAX).map(textOfBytes).join(', ')}${more}`;
}

const copiedText = (paths: readonly string[], tookMs: number): string =>
  `copied there from another work tree: ${someOf(paths)} (${formatDuration(tookMs)})`;

/** The job's environment without NODE_ENV, which would change what is installed; without questions and git hooks. */
function environmentOf(env: Readonly<Record<string, string>>, cwd: string): Record<string, string> {
  const { NODE_ENV: _, ...rest } = env;
  return { ...rest, PWD: cwd, CI: 'true', HUSKY: '0', COREPACK_ENABLE_DOWNLOAD_PROMPT: '0' };
}

export interface WorkspacePreparerOptions {
  readonly runner: () => Runner | null;
  readonly files: Pick<WorkspaceFiles, 'digest' | 'readNote' | 'writeNote' | 'siblings'>;
  readonly probe: Pick<NodeProbe, 'facts' | 'whenLooked' | 'hasTool'>;
  readonly exec: Config['exec'];
  readonly login: LoginEnvironment;
  readonly user: RunRequest['user'];
  readonly audit: AuditLog;
  readonly log: Logger;
}

/** Prepares dependencies as any job runs on this node: with its policy, its account and its environment. */
export class WorkspacePreparer {
  readonly #options: WorkspacePreparerOptions;
  readonly #running = new Set<JobId>();
  /** One preparation per tree at a time: commands that share a tree wait for the same dependencies. */
  readonly #turns = new Turns();

  constructor(options: WorkspacePreparerOptions) {
    this.#options = options;
  }

  /** Whether the id belongs to a running preparation, and so to no job that somebody submitted. */
  isPreparing(job: string): boolean {
    return [...this.#running].some((running) => running === job);
  }

  /** @param onLine gets the last line of output, a few times a second at most @throws MeshError as `prepare` does */
  async prepare(
    from: NodeId,
    workspace: Pick<OpenedWorkspace, 'id' | 'tree'>,
    place: Pick<ProjectPlace, 'root' | 'enter'>,
    open: Pick<TreeWish, 'job' | 'prepare' | 'builds' | 'env' | 'umask'>,
    onLine: (line: string) => void,
    signal: AbortSignal,
  ): Promise<Result<Prepared, PrepareFailure>> {
    const { prepare: steps, builds = [] } = open;
    if (steps.length + builds.length === 0) return ok({ notices: [], ms: 0, prepared: [] });
    const { runner, login, exec, user } = this.#options;
    const current = runner();
    if (current === null) return err({ code: 'needs_prepare', message: 'the runner of that node is starting again' });
    return this.#turns.take(workspace.tree, () =>
      prepare(
        {
          workspaceId: workspace.id,
          tree: workspace.tree,
          place,
          steps,
          builds,
          env: jobEnvironment(login, open, { job: open.job, home: null }, exec),
          umask: open.umask,
          user,
          by: from,
          signal,
          onProgress: onLine,
        },
        {
          ...this.#options,
          runner: current,
          running: this.#running,
          judge: (command) => judge(command, exec),
          userName: login.user,
        },
      ),
    );
  }
}
