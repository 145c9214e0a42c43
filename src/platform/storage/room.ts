// The one rule for all that meshwork keeps for its own sake, such as output, trees and caches: it
// leaves the disk's reserve free, and if room is short, old output goes first.
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { KIB } from '../../util/index.ts';
import { freeDiskSpace } from '../files/disk-space.ts';
import { ifThere } from '../files/if-there.ts';
import {
  diskBytesAt,
  isUnread,
  type KeptOutput,
  keptOutputs,
  removeOutput,
} from './kept-output.ts';

/** Listing all output is slow, so this share of the reserve is freed beyond what is needed. */
const EXTRA_SHARE = 1 / 4;
const STEP_BYTES = 256 * KIB;

let homeOfOutput: string | null = null;

/** Lets this process or thread remove the old output of that MESHWORK_HOME. */
export function setHomeOfOutput(home: string): void {
  homeOfOutput = home;
}

/**
 * Removes the oldest spare output that was read until `bytes` fit into the folder, unless even all
 * would not do.
 * @returns whether they fit beside the reserve
 * @throws a system error
 */
export function makeRoom(folder: string, bytes: number): boolean {
  const space = freeDiskSpace(folder);
  const lackingBytes = bytes - space.bytes;
  if (lackingBytes <= 0) return true;

  const going: KeptOutput[] = [];
  let goingBytes = 0;
  for (const output of outputOnDiskOf(folder)) {
    if (goingBytes >= lackingBytes + space.reserveBytes * EXTRA_SHARE) break;
    if (isUnread(output) || !output.isSpare()) continue;
    going.push(output);
    goingBytes += diskBytesAt(output.path);
  }
  if (goingBytes < lackingBytes) return false;

  going.forEach(removeOutput);
  return freeDiskSpace(folder).bytes >= bytes;
}

function outputOnDiskOf(folder: string): KeptOutput[] {
  const home = homeOfOutput;
  if (home === null) return [];
  const diskOfOutput = ifThere(() => statSync(join(home, 'jobs')).dev);
  return diskOfOutput === statSync(folder).dev ? keptOutputs(home) : [];
}

/** `makeRoom` for a file that grows in small pieces. It asks the disk only once for each step. */
export class RoomAhead {
  readonly #folder: string;
  #bytes = 0;

  constructor(folder: string) {
    this.#folder = folder;
  }

  take(bytes: number): boolean {
    if (bytes > this.#bytes) {
      if (!makeRoom(this.#folder, bytes + STEP_BYTES)) return false;
      this.#bytes = bytes + STEP_BYTES;
    }
    this.#bytes -= bytes;
    return true;
  }
}
