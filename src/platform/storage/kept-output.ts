// The output that a node keeps: the log of each attempt, and the MCP server's copies. The files alone
// say which of it is spare, so any process can remove that, also on a full disk and without a daemon.
import { existsSync, lstatSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type AttemptKey, attemptName, parseAttemptName, sumOf } from '../../util/index.ts';
import { ifThere, namesIn, NO_ACCESS, UNWRITABLE } from '../files/if-there.ts';
import { isIdInUse } from '../signals.ts';

/** In `jobs`. */
export const COPIES_FOLDER = 'mcp-output';
/** In MESHWORK_HOME. It names each attempt until the daemon has its end. */
export const RUNNER_JOBS_FOLDER = 'runner-jobs';
/** An empty file in the folder of a log, from then on until the origin has acknowledged that end. */
const UNFETCHED = 'unfetched';
/** An empty file in the folder of a log that a reader has got from its start to its end. */
const READ = 'read';
const DRAFT_WRITER = /\.(\d+)\.part$/;
const BLOCK_BYTES = 512;

export interface KeptOutput {
  readonly kind: 'log' | 'copy';
  readonly path: string;
  readonly isSpare: () => boolean;
}

/** The path of a copy while this process writes it. */
export const draftOf = (path: string): string => `${path}.${process.pid}.part`;

export function markLog(jobs: string, key: AttemptKey, mark: 'unfetched' | 'fetched'): void {
  const file = join(jobs, attemptName(key), UNFETCHED);
  ifThere(() => (mark === 'unfetched' ? writeFileSync(file, '') : rmSync(file)), UNWRITABLE);
}

export function markAsRead(logFolder: string): void {
  ifThere(() => writeFileSync(join(logFolder, READ), ''), UNWRITABLE);
}

/** Only `prune` removes such output, since somebody may still come for it. */
export const isUnread = ({ kind, path }: KeptOutput): boolean =>
  kind === 'log' && !existsSync(join(path, READ));

/** Lists the oldest first. */
export function keptOutputs(home: string): KeptOutput[] {
  const jobs = join(home, 'jobs');
  const logs = namesIn(jobs, NO_ACCESS)
    .filter((name) => parseAttemptName(name) !== null)
    .map((name): KeptOutput => {
      const path = join(jobs, name);
      // The second mark is made before the first goes, so they are looked at in this order.
      const marks = [join(home, RUNNER_JOBS_FOLDER, name), join(path, UNFETCHED)];
      return { kind: 'log', path, isSpare: () => !marks.some((mark) => existsSync(mark)) };
    });
  const copies = namesIn(join(jobs, COPIES_FOLDER), NO_ACCESS).map((name): KeptOutput => ({
    kind: 'copy',
    path: join(jobs, COPIES_FOLDER, name),
    isSpare: () => !isBeingWritten(name),
  }));

  return [...logs, ...copies]
    .map((output) => ({ ...output, changedMs: statOf(output.path)?.mtimeMs ?? 0 }))
    .sort((one, other) => one.changedMs - other.changedMs);
}

function isBeingWritten(name: string): boolean {
  const pid = DRAFT_WRITER.exec(name)?.[1];
  return pid !== undefined && isIdInUse(Number(pid));
}

export function removeOutput({ path }: Pick<KeptOutput, 'path'>): void {
  rmSync(path, { recursive: true, force: true });
}

export function diskBytesAt(path: string): number {
  const stat = statOf(path);
  const inside = stat?.isDirectory() === true ? namesIn(path, NO_ACCESS) : [];
  return (stat?.blocks ?? 0) * BLOCK_BYTES + sumOf(inside, (name) => diskBytesAt(join(path, name)));
}

const statOf = (path: string) => ifThere(() => lstatSync(path), NO_ACCESS);
