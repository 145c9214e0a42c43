// Watches a command that runs without a job, as `memory-watch.ts` of the executor watches jobs.
import { pause } from '../platform/pause.ts';
import { system } from '../platform/system/this-system.ts';
import { membersOf } from '../processes/process-tree.ts';

const SCAN_MS = 1000;

/** The share of the scans, one each second until `ended`, at which the command did not only wait. */
export async function busyShareOf(pid: number, ended: AbortSignal): Promise<number> {
  let scans = 0;
  let busyScans = 0;
  for (; !ended.aborted; await pause(SCAN_MS, ended)) {
    const table = await system.processes();
    const members = membersOf(table.rows, pid, new Map(), () => false);
    if (members.length > 0) scans += 1;
    if (members.some((member) => table.isBusy(member.pid))) busyScans += 1;
  }
  return busyScans / Math.max(1, scans);
}
