// Proves that no thread of a process has run since a moment. The ticks in /proc/PID/stat can't, since
// they miss short runs.
import { namesIn, textIfReadable, UNREADABLE } from '../files/if-there.ts';
import { statOf } from './proc-files.ts';

/** By each thread's folder in /proc, its `schedstat`, which begins with the nanoseconds it has run. */
export type RunTimes = ReadonlyMap<string, string>;

/** Some kernels show only zeros. */
const IS_COUNTED = /^[1-9]/;

/** Null if the kernel does not count, or the threads change meanwhile. */
export function runTimesOf(pid: number): RunTimes | null {
  const times = new Map<string, string>();
  for (const id of namesIn(`/proc/${pid}/task`, UNREADABLE)) {
    const thread = `/proc/${pid}/task/${id}`;
    const time = runTimeOf(thread);
    if (!IS_COUNTED.test(time)) return null;
    times.set(thread, time);
  }
  // A thread that begins after this count is started by a listed one, whose time then grows.
  return Number(statOf(pid).threadCount) === times.size ? times : null;
}

/**
 * Whether none of the threads has run since these times were read. A time is up to date only while
 * its thread is blocked, so that is checked first.
 */
export const hasSleptSince = (times: RunTimes): boolean =>
  times.entries().every(([thread, time]) => isBlocked(thread) && runTimeOf(thread) === time);

const runTimeOf = (thread: string): string => textIfReadable(`${thread}/schedstat`) ?? '';

/** `wchan` names the kernel's function in which a thread waits. It is 0 otherwise, or if unknown. */
const isBlocked = (thread: string): boolean => (textIfReadable(`${thread}/wchan`) || '0') !== '0';
