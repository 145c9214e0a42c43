// How many cores a command can use, and how long it therefore takes on a machine. The command's words
// give a first guess, which holds until the load of a node has shown better.
import { CORES_MAX } from '../../protocol/mesh/facts.ts';
import type { CommandClass } from '../../settings/rules/command-pattern.ts';
import { operandsOf } from './operands.ts';
import { isParallelBuild } from './parallel-builds.ts';
import type { Invocation } from './shell/command-walk.ts';
import { isTestRunner } from './test-runners.ts';

/** By Amdahl's law (1967), one part of the work has one thread, and the parallel part has many. */
export interface CoreUse {
  readonly parallelShare: number;
  /** The parallel part has a thread for each core, up to this number. */
  readonly threadsMax: number;
}

export const ONE_CORE: CoreUse = { parallelShare: 0, threadsMax: 1 };
const OF_HEAVY_COMMAND: CoreUse = { parallelShare: 0.8, threadsMax: CORES_MAX };
const SHARE_WITH_WORKERS = 0.95;

export const coreUseOfClass = (commandClass: CommandClass): CoreUse =>
  commandClass === 'heavy' ? OF_HEAVY_COMMAND : ONE_CORE;

export const threadsOn = (cores: number, { threadsMax }: CoreUse): number =>
  Math.max(1, Math.min(cores, threadsMax));

/**
 * A command's time as a share of its time on one idle core. If there are more threads than cores, the
 * system gives each the same time.
 */
export function timeShare(use: CoreUse, cores: number, otherThreads = 0): number {
  const timeWith = (threads: number): number =>
    Math.max(1, (threads + otherThreads) / cores) / threads;
  const { parallelShare } = use;
  return (1 - parallelShare) * timeWith(1) + parallelShare * timeWith(threadsOn(cores, use));
}

/** What the words of a line's heavy commands tell; null if they tell nothing about one of them. */
export function coreUseByWords(heavy: readonly Invocation[]): CoreUse | null {
  const counts = heavy.filter(({ onlyRunsOthers }) => !onlyRunsOthers).map(threadsByWords);
  if (counts.length === 0 || counts.includes(null)) return null;

  const threadsMax = Math.max(...counts.map((count) => count ?? 1));
  return threadsMax > 1 ? { parallelShare: SHARE_WITH_WORKERS, threadsMax } : ONE_CORE;
}

/** The number of workers in `-j4`, `-n auto`, `--jobs=4` and their like. */
const WORKERS = /(?:^| )(?:-[jn]|--jobs|--parallel|--numprocesses|--(?:maxW|w)orkers)[ =]?(\w+)/;
/** Matches `tests/test_a.py`, `a.test.ts` and `test_a.py::test_b`. */
const TEST_FILE = /(?<![a-z])(?:test|spec).*\.[a-z]+(?::.*)?$/i;

function threadsByWords(invocation: Invocation): number | null {
  const { program, args } = invocation;
  const isBuild = isParallelBuild(invocation);
  if (!isBuild && !isTestRunner(invocation)) return null;

  const workers = WORKERS.exec(args.map(({ text }) => text).join(' '))?.[1] ?? '';
  if (/^[1-9]\d*$/.test(workers)) return Math.min(CORES_MAX, Number(workers));
  if (isBuild || workers === 'auto' || workers === 'logical') return CORES_MAX;

  // A test runner gives each file to one worker.
  const { operands } = operandsOf(program, args);
  const files = operands.filter((word) => TEST_FILE.test(word));
  const hasPattern = files.some((file) => /[*?$]/.test(file));
  return files.length === 0 || hasPattern ? null : files.length;
}
