// Opens and reads the files ("segments") of the audit log, which the daemon may rotate meanwhile.
import { closeSync, fstatSync, openSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { KIB, MeshError, MIB, NEWLINE, cliCommand } from '../../util/index.ts';
import { ifThere, MISSING, namesIn } from '../../platform/files/if-there.ts';
import { explainingFaults } from '../../platform/files/file-fault.ts';
import { readAt } from '../../platform/files/descriptors.ts';

const READ_BYTES = 64 * KIB;
/**
 * No valid line is this long. Of a longer line only the beginning is read, which then fails
 * verification.
 */
export const LINE_BYTES_MAX = MIB;
/** How many times the segments are opened again because the daemon moved them meanwhile. */
const OPEN_TRIES_MAX = 10;
const SEGMENT_NUMBER = /^[1-9][0-9]*$/;

export interface Segment {
  readonly name: string;
  readonly fd: number;
}

/**
 * Opens all segments, the oldest first; `closeSegments` closes them.
 * @throws MeshError `io`
 */
export function openSegments(path: string): readonly Segment[] {
  for (let tries = 0; tries < OPEN_TRIES_MAX; tries++) {
    const opened = segmentNames(path).flatMap((name) => {
      const fd = openForReading(join(dirname(path), name));
      return fd === null ? [] : [{ name, fd }];
    });
    const isStillAtItsName = ({ name, fd }: Segment): boolean =>
      ifThere(() => statSync(join(dirname(path), name)).ino) === fstatSync(fd).ino;
    if (opened.length > 0 && opened.every(isStillAtItsName)) return opened;
    closeSegments(opened);
  }

  const why = 'no node was started there, or somebody removed its audit log';
  const remedy = `Name the node's folder with --home or MESHWORK_HOME, or start a node there with \`${cliCommand('up')}\``;
  throw new MeshError('io', `there is no ${path}: ${why}. ${remedy}`);
}

function openForReading(path: string): number | null {
  requireFile(path);
  return explainingFaults(path, () => ifThere(() => openSync(path, 'r'), MISSING));
}

/**
 * Accepts a file, /dev/null or a missing path.
 * @throws MeshError `io` for a folder, or a FIFO, which blocks readers
 */
export function requireFile(path: string): void {
  const stats = explainingFaults(path, () => ifThere(() => statSync(path), MISSING));
  if (stats === null || stats.isFile() || stats.isCharacterDevice()) return;
  const specialKind = stats.isFIFO() ? 'a FIFO' : 'no file';
  const kind = stats.isDirectory() ? 'a folder' : specialKind;
  const remedy = 'Move it away; the next start of the daemon begins a new log';
  throw new MeshError('io', `${path} is ${kind}, and the audit log must be a file. ${remedy}`);
}

export function closeSegments(segments: readonly Segment[]): void {
  for (const { fd } of segments) closeSync(fd);
}

/** File names, the oldest first; that of `path` itself comes last, even if it is missing. */
function segmentNames(path: string): string[] {
  const name = basename(path);
  const numbers = namesIn(dirname(path), MISSING)
    .filter((one) => one.startsWith(`${name}.`) && SEGMENT_NUMBER.test(one.slice(name.length + 1)))
    .map((one) => Number(one.slice(name.length + 1)));
  return [...numbers.sort((a, b) => b - a).map((number) => `${name}.${number}`), name];
}

/**
 * Reads a file's lines with their newlines. The last one may lack it; one over LINE_BYTES_MAX is
 * cut off.
 */
export function* linesOf({ fd }: Segment): Generator<Buffer> {
  let rest: Buffer = Buffer.alloc(0);
  /**
   * True while skipping the rest of a line that was too long, whose beginning was already returned.
   */
  let isSkipping = false;
  for (let at = 0; ;) {
    const chunk = readAt(fd, at, READ_BYTES);
    if (chunk.length === 0) break;
    at += chunk.length;
    rest = Buffer.concat([rest, chunk]);

    let start = 0;
    for (let end = rest.indexOf(NEWLINE); end >= 0; end = rest.indexOf(NEWLINE, start)) {
      if (!isSkipping) yield rest.subarray(start, end + 1);
      isSkipping = false;
      start = end + 1;
    }

    rest = isSkipping ? Buffer.alloc(0) : rest.subarray(start);
    if (rest.length > LINE_BYTES_MAX) {
      yield rest;
      rest = Buffer.alloc(0);
      isSkipping = true;
    }
  }
  if (rest.length > 0) yield rest;
}
