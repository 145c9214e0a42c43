// `doctor`'s checks of free disk space, and of the limits on open files and processes.
import { existsSync, readFileSync, realpathSync, statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { formatSize, MIB, ownCommand } from '../../util/index.ts';
import { ifThere, UNSEEN } from '../../platform/if-there.ts';
import type { Home } from '../../settings/home-paths.ts';
import { fault, type Finding, well } from './check.ts';

/** The free space that commands and their output should find. On a small disk, a share of the disk suffices. */
const FREE_BYTES_MIN = 64 * MIB;
const FREE_SHARE_MIN = 1 / 8;
const FREE_FILES_MIN = 1000;
/** Each link takes two files, each command some ten, and a sync of a project more. */
const OPEN_FILES_MIN = 1024;
/** The system counts all processes and threads of the account. */
const PROCESSES_MIN = 512;

/** Checks the free space on the disks of MESHWORK_HOME and of other nodes' project trees, which may differ. */
export function diskFindings({ path, trees }: Home): Finding[] {
  const places = [path, trees].map(existing);
  const isOther = statSync(places[0] ?? '/').dev !== statSync(places[1] ?? '/').dev;
  return places.slice(0, isOther ? 2 : 1).map(diskFinding);
}

/** The real path of the folder, or of the nearest one above it that exists. */
function existing(path: string): string {
  return existsSync(path) ? realpathSync(path) : existing(dirname(path));
}

function diskFinding(place: string): Finding {
  const { bavail, blocks, bsize, ffree, files } = statfsSync(place);
  const free = bavail * bsize;
  const needed = Math.min(FREE_BYTES_MIN, blocks * bsize * FREE_SHARE_MIN);
  const remedy = ownCommand('workspaces rm');
  if (free < needed) {
    const found = `is nearly full: ${formatSize(free)} free at ${place}, ${formatSize(needed)} should be. Commands go to other nodes, and output is lost`;
    return fault('disk', found, remedy);
  }
  // Some file systems have no limit, and say 0.
  if (files > 0 && ffree < FREE_FILES_MIN) {
    const found = `can take only ${ffree} more files at ${place} (inodes), ${FREE_FILES_MIN} should be free, though ${formatSize(free)} are`;
    return fault('disk', found, remedy);
  }
  return well('disk', `${formatSize(free)} free at ${place}`);
}

/** Whether the process may have enough open files and processes. No fault if the system does not tell. */
export function limitsFinding(pid: number): Finding {
  const text = ifThere(() => readFileSync(`/proc/${pid}/limits`, 'utf8'), UNSEEN);
  if (text === null) return well('limits', 'are not told by this system');
  const limitOf = (name: string): number => {
    const soft = new RegExp(`^${name} +(\\S+)`, 'm').exec(text)?.[1];
    return soft === undefined || soft === 'unlimited' ? Infinity : Number(soft);
  };
  const [files, processes] = [limitOf('Max open files'), limitOf('Max processes')];
  const restart = ownCommand('restart');
  if (files < OPEN_FILES_MIN) {
    const found = `let the daemon open ${files} files, ${OPEN_FILES_MIN} are needed for links and commands`;
    return fault('limits', found, `ulimit -n ${OPEN_FILES_MIN * 4} && ${restart}`);
  }
  if (processes < PROCESSES_MIN) {
    const found = `let this account have ${processes} processes, ${PROCESSES_MIN} are needed for commands`;
    return fault('limits', found, `ulimit -u ${PROCESSES_MIN * 8} && ${restart}`);
  }
  const shown = (limit: number): string => (limit === Infinity ? 'any number of' : String(limit));
  return well('limits', `${shown(files)} open files, ${shown(processes)} processes`);
}
