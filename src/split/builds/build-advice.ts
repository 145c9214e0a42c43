// Watches what a command calls, and says at its end why a build was not spread and what would help.
import type { BuildNodes } from './build-nodes.ts';
import type { CaughtProgram } from './catching/caught-programs.ts';
import type { ToolPlan } from './tools/build-tools.ts';

const CALLED_BY_PATHS = 'the build runs whole, since it calls its compilers by their paths';
const ONE_AT_A_TIME =
  'the build compiled one file at a time, so this machine was free for each. To spread it, let it run several jobs';
const FAILED_WITH_ADDED_JOBS =
  'meshwork let make run several jobs at once. If the build failed because a generated file was missing, add that dependency, or give `cmake --build` a `-j1`';

export class BuildAdvice {
  /** Each kind of build that a tool was called for. */
  readonly #buildKinds = new Set<'serial' | 'parallel'>();
  /** What to do about compilers that are called by their paths, if a tool seems to do that. */
  #remedy: string | null = null;
  #lastFile: CaughtProgram | null = null;
  #fileCount = 0;
  #hadFilesAtOnce = false;
  #hasFailedWithAddedJobs = false;

  noteTool({ builds, remedy = null }: ToolPlan): void {
    if (builds !== undefined) this.#buildKinds.add(builds);
    this.#remedy ??= remedy;
  }

  noteFile(file: CaughtProgram): void {
    this.#hadFilesAtOnce ||= this.#lastFile?.isOver === false;
    this.#lastFile = file;
    this.#fileCount += 1;
  }

  /** @param code that of a build which would have been serial without meshwork; null if unknown */
  noteEndWithAddedJobs(code: number | null): void {
    this.#hasFailedWithAddedJobs ||= code !== null && code !== 0;
  }

  /** The notices for a build that may have failed only because it was spread. */
  onFailure(): string[] {
    return this.#hasFailedWithAddedJobs ? [FAILED_WITH_ADDED_JOBS] : [];
  }

  /** A build tool has run, no compiler was caught, and nothing explains that. */
  get wasInVain(): boolean {
    return this.#buildKinds.size > 0 && !this.#hasCompiled;
  }

  /** The notices for a command whose build had no other node, for this reason. */
  withoutNodes(reason: string): string[] {
    return this.#hasCompiled ? [`the build runs whole: ${reason}`] : [];
  }

  withNodes({ refusals, freeSlots }: BuildNodes): string[] {
    if (this.#fileCount > 0) return [...refusals, ...this.#adviceOnJobCount(freeSlots)];
    return this.#remedy === null ? [] : [`${CALLED_BY_PATHS}. To spread it, ${this.#remedy}`];
  }

  /** A compiler was caught, or seems to have been called by its path. */
  get #hasCompiled(): boolean {
    return this.#fileCount > 0 || this.#remedy !== null;
  }

  #adviceOnJobCount(freeSlots: number): string[] {
    if (this.#hadFilesAtOnce) return [];

    const wasPlainMake = this.#buildKinds.has('serial') && !this.#buildKinds.has('parallel');
    if (!wasPlainMake) return this.#fileCount > 1 ? [ONE_AT_A_TIME] : [];

    const jobs = Math.max(2, freeSlots);
    const advice = `If its Makefile allows more, \`make -j${jobs}\` uses all free slots`;
    return [`make compiled one file at a time. ${advice}`];
  }
}
