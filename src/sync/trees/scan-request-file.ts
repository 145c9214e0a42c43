// Stores by which rules a tree was last scanned, so that it can be scanned ahead of its origin's
// call after a restart.
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { z } from 'zod';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import { ifThere, NO_ROOM } from '../../platform/files/if-there.ts';
import { scanRequestSchema } from '../../protocol/sync/tree-calls.ts';

export type TreeScanRequest = z.infer<typeof scanRequestSchema>;

export class ScanRequestFile {
  readonly #path: string;
  #last: TreeScanRequest | null;

  /**
   * The file only saves time, so a damaged one counts as missing.
   * @param folder that of the tree's records
   */
  constructor(folder: string) {
    this.#path = join(folder, 'scan-request.json');
    const read = readJsonFile(this.#path, scanRequestSchema);
    this.#last = read.ok ? read.value : null;
  }

  get last(): TreeScanRequest | null {
    return this.#last;
  }

  save(request: TreeScanRequest): void {
    if (isDeepStrictEqual(request, this.#last)) return;
    this.#last = request;
    ifThere(() => writeJsonFile(this.#path, request), NO_ROOM);
  }
}
