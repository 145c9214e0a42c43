import { closeSync, mkdirSync, openSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { MeshError, MIB, sumOf } from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { writeWhole } from '../../platform/files/descriptors.ts';
import { fullDiskText } from '../../platform/files/file-fault.ts';
import { draftOf } from '../../platform/storage/kept-output.ts';
import { RoomAhead } from '../../platform/storage/room.ts';

/** Size limit of one file. The result still shows the end of a longer output. */
export const OUTPUT_FILE_BYTES_MAX = 64 * MIB;
/** Limits of the folder: the oldest files are removed before a new one is made. */
export const OUTPUT_FILES_MAX = 100;
export const OUTPUT_FOLDER_BYTES_MAX = 512 * MIB;

/** A file of one whole output, or of a batch's results, up to `bytesMax`. `close` puts it at `path`. */
export class OutputFile {
  readonly path: string;
  readonly bytesMax: number;
  truncated = false;
  readonly #room: RoomAhead;
  #descriptor: number | null;
  #bytes = 0;

  constructor(path: string, bytesMax: number) {
    this.path = path;
    this.bytesMax = bytesMax;
    this.#room = new RoomAhead(dirname(path));
    this.#descriptor = openSync(draftOf(path), 'wx', 0o600);
  }

  /**
   * Leaves out bytes beyond the limit, see `truncated`.
   * @throws if the disk has no room, or fails. The file is gone then
   */
  write(bytes: Uint8Array): void {
    if (this.#descriptor === null) return;
    const kept = bytes.subarray(0, this.bytesMax - this.#bytes);
    this.truncated ||= kept.byteLength < bytes.byteLength;
    try {
      if (!this.#room.take(kept.byteLength)) throw new MeshError('io', fullDiskText());
      this.#bytes += writeWhole(this.#descriptor, kept);
    } catch (error) {
      this.remove();
      throw error;
    }
  }

  close(): void {
    if (this.#descriptor !== null) closeSync(this.#descriptor);
    this.#descriptor = null;
    ifThere(() => renameSync(draftOf(this.path), this.path));
  }

  remove(): void {
    rmSync(draftOf(this.path), { force: true });
    this.close();
  }
}

/**
 * Keeps outputs of which a result shows only a part, in files of this machine. MCP servers may
 * share the folder.
 */
export class OutputFiles {
  readonly #folder: string;

  /**
   * @param folder a folder of its own below MESHWORK_HOME/jobs; it is made together with the first
   *   file
   */
  constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Removes the oldest files first if the folder is full. `name` is unique, such as `JOB.stdout`.
   */
  create(name: string, bytesMax = OUTPUT_FILE_BYTES_MAX): OutputFile {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    this.#deleteOldestForSpace();
    return new OutputFile(join(this.#folder, name), Math.min(bytesMax, OUTPUT_FILE_BYTES_MAX));
  }

  #deleteOldestForSpace(): void {
    const files = this.#filesOldestFirst();
    let bytes = sumOf(files, (file) => file.bytes);
    let count = files.length;

    for (const file of files) {
      const hasRoom =
        count < OUTPUT_FILES_MAX && bytes + OUTPUT_FILE_BYTES_MAX <= OUTPUT_FOLDER_BYTES_MAX;
      if (hasRoom) return;

      rmSync(file.path, { force: true });
      count -= 1;
      bytes -= file.bytes;
    }
  }

  #filesOldestFirst() {
    const files = readdirSync(this.#folder).flatMap((name) => {
      const path = join(this.#folder, name);
      // Another server may have removed the file at the same moment.
      const stats = ifThere(() => statSync(path));
      return stats === null ? [] : [{ path, bytes: stats.size, changedMs: stats.mtimeMs }];
    });
    return files.sort((a, b) => a.changedMs - b.changedMs);
  }
}
