// Reads what the daemons of a testbed take of the machine, each with its runner.
import { readdirSync, readFileSync } from 'node:fs';
import { sum } from './report.mjs';

const read = (pid, name) => readFileSync(`/proc/${pid}/${name}`, 'utf8');
const threadsOf = (pid) => readdirSync(`/proc/${pid}/task`);

export async function daemonPids(mesh) {
  return [(await mesh.status('here')).daemon_pid, (await mesh.status('there')).daemon_pid];
}

function withDescendants(pid) {
  const children = threadsOf(pid).flatMap(
    (thread) => read(pid, `task/${thread}/children`).match(/\d+/g) ?? [],
  );
  return [pid, ...children.flatMap(withDescendants)];
}

function mibBy(pattern, daemon) {
  const kibOf = (pid) => Number(pattern.exec(read(pid, 'smaps_rollup'))[1]);
  return sum(withDescendants(daemon).map(kibOf)) / 1024;
}

/** The PSS: a page that several processes share counts for each by its share. */
export const memoryMib = (daemon) => mibBy(/^Pss:\s+(\d+)/m, daemon);

/** The pages that belong to no file. Unlike the PSS, they do not depend on other processes. */
export const ownMemoryMib = (daemon) => mibBy(/^Anonymous:\s+(\d+)/m, daemon);

/** The processor time so far, with that of children that have ended. */
export function processorMs(daemon) {
  const MS_PER_TICK = 10;
  const ticksOf = (pid) => {
    const fields = read(pid, 'stat').split(') ').at(-1).split(' ');
    // proc_pid_stat(5): utime, stime, cutime and cstime.
    return sum(fields.slice(11, 15).map(Number));
  };
  return sum(withDescendants(daemon).map(ticksOf)) * MS_PER_TICK;
}
