// `doctor`'s check of free disk space. A daemon makes it for the `doctor` of other nodes, too.
import { existsSync, realpathSync, statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { cliCommand, formatSize, MIB } from '../../util/index.ts';
import type { Home } from '../../settings/home-paths.ts';
import { fault, type Finding, pass } from './check.ts';

/**
 * The free space that commands and their output should find. On a small disk, a share of the disk
 * suffices.
 */
const FREE_BYTES_MIN = 64 * MIB;
const FREE_SHARE_MIN = 1 / 8;
const FREE_FILES_MIN = 1000;

/** Checks the free space on the disks of MESHWORK_HOME, of output and of trees, which may differ. */
export function diskFindings({ path, jobs, trees }: Home): Finding[] {
  const places = [path, jobs, trees].map(nearestExisting);
  const disks = places.map((place) => statSync(place).dev);
  return places.filter((place, at) => disks.indexOf(statSync(place).dev) === at).map(diskFinding);
}

function nearestExisting(path: string): string {
  return existsSync(path) ? realpathSync(path) : nearestExisting(dirname(path));
}

function diskFinding(place: string): Finding {
  const { bavail, blocks, bsize, ffree, files } = statfsSync(place);
  const free = bavail * bsize;
  const needed = Math.min(FREE_BYTES_MIN, blocks * bsize * FREE_SHARE_MIN);
  const remedy = cliCommand('prune --yes');
  if (free < needed) {
    const found = `is nearly full: ${formatSize(free)} free at ${place}, ${formatSize(needed)} should be. Commands go to other nodes, and output is lost`;
    return fault('disk', found, remedy);
  }
  // File systems without a limit on inodes report a total of 0.
  if (files > 0 && ffree < FREE_FILES_MIN) {
    const found = `can take only ${ffree} more files at ${place} (inodes), ${FREE_FILES_MIN} should be free, though ${formatSize(free)} are`;
    return fault('disk', found, remedy);
  }
  return pass('disk', `${formatSize(free)} free at ${place}`);
}
