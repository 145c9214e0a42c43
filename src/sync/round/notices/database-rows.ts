// SQLite changes the files of a database in WAL mode even for a command that only reads it: it builds
// the index `-shm` anew, and moves the log `-wal` into the database when it closes. Such a change has
// no new rows. The format of the log is in https://www.sqlite.org/fileformat.html#walformat.
import { createHash } from 'node:crypto';
import { MIB } from '../../../util/index.ts';
import { readBytes } from '../../files/byte-files.ts';
import { fileOf, hasSameContent, sizeOf, type States } from '../../rules/round/path-states.ts';

/** A larger database or log is not read, so a move of the log counts as new rows. */
const READ_BYTES_MAX = 128 * MIB;

/** The sizes of the two headers, and the offsets of their fields. */
const LOG = { bytes: 32, pageSize: 8, salts: 16 };
const FRAME = { bytes: 24, page: 0, pagesAfterCommit: 4, salts: 8 };

/**
 * Whether the node's version of a database's file may have rows that were not sent to it.
 * @param root the project's path, as bytes
 */
export function mayHaveNewRows(root: string, { agreed, there }: States, path: string): boolean {
  const entry = there.get(path);
  if (path.endsWith('-shm') || hasSameContent(entry, agreed.get(path))) return false;
  if (path.endsWith('-wal')) return sizeOf(entry) > 0;

  const hash = fileOf(entry)?.hash ?? null;
  const sentLogBytes = sizeOf(agreed.get(`${path}-wal`));
  if (hash === null || sentLogBytes === 0) return true;
  return hash !== hashAfterCheckpoint(`${root}/${path}`, sentLogBytes);
}

/** The hash that a database here would have with the commits in the first bytes of its log. */
function hashAfterCheckpoint(file: string, logBytes: number): string | null {
  const log = readBytes(`${file}-wal`, READ_BYTES_MAX)?.subarray(0, logBytes);
  const database = readBytes(file, READ_BYTES_MAX);
  if (database === null || log === undefined || log.length < LOG.bytes) return null;

  const pageSize = log.readUInt32BE(LOG.pageSize);
  const frames = committedFrames(log, FRAME.bytes + pageSize);
  const pageCount = frames.at(-1)?.readUInt32BE(FRAME.pagesAfterCommit) ?? 0;
  const logged = new Map(
    frames.map((frame) => [frame.readUInt32BE(FRAME.page), frame.subarray(FRAME.bytes)]),
  );

  const hash = createHash('sha256');
  for (let page = 1; page <= pageCount; page++) {
    const bytes = logged.get(page) ?? database.subarray((page - 1) * pageSize, page * pageSize);
    if (bytes.length === 0) return null;
    hash.update(bytes);
  }
  return hash.digest('hex');
}

/** A frame with other salts is left over from an earlier use of the log. */
function committedFrames(log: Buffer, frameBytes: number): Buffer[] {
  const salts = log.readBigUInt64BE(LOG.salts);
  const frames: Buffer[] = [];
  for (let at = LOG.bytes; at + frameBytes <= log.length; at += frameBytes) {
    if (log.readBigUInt64BE(at + FRAME.salts) !== salts) break;
    frames.push(log.subarray(at, at + frameBytes));
  }
  const last = frames.findLastIndex((frame) => frame.readUInt32BE(FRAME.pagesAfterCommit) > 0);
  return frames.slice(0, last + 1);
}
