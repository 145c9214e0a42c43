// The files on this machine that hold all results of a batch, if a tool's result shows only some.
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MIB, sumOf } from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';

/** Size limit of one file. Further lines are left out. */
export const OUTPUT_FILE_BYTES_MAX = 64 * MIB;
/** Limits of the folder: the oldest files are removed before a new one is made. */
export const OUTPUT_FILES_MAX = 100;
export const OUTPUT_FOLDER_BYTES_MAX = 512 * MIB;

export interface OutputFile {
  readonly path: string;
  readonly truncated: boolean;
}

/** MCP servers may share the folder. */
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
   * Removes the oldest files first if the folder is full.
   * @param name one that no file has yet
   * @throws system errors such as ENOSPC
   */
  save(name: string, lines: Iterable<string>): OutputFile {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    this.#deleteOldestForSpace();

    const kept: string[] = [];
    let bytes = 0;
    for (const line of lines) {
      bytes += Buffer.byteLength(line);
      if (bytes > OUTPUT_FILE_BYTES_MAX) break;
      kept.push(line);
    }

    const path = join(this.#folder, name);
    writeFileSync(path, kept.join(''), { flag: 'wx', mode: 0o600 });
    return { path, truncated: bytes > OUTPUT_FILE_BYTES_MAX };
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
