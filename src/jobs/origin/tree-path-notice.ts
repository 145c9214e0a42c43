// On a node without views, tracebacks get the real path of the tree. It looks like a
// path of this machine, but leads nowhere here.
import type { OtherPath } from '../../sync/index.ts';
import { escapeControls } from '../../util/index.ts';

export class PathInOutput {
  isFound = false;
  readonly #path: Buffer;
  #overlap = Buffer.alloc(0);

  constructor(path: string) {
    this.#path = Buffer.from(path);
  }

  read(bytes: Uint8Array): void {
    if (this.isFound) return;
    const text = Buffer.concat([this.#overlap, bytes]);
    this.#overlap = text.subarray(-this.#path.length);
    this.isFound = text.includes(this.#path);
  }
}

export const treePathNotice = (nodeName: string, { there, here }: OtherPath): string =>
  escapeControls(`${there} on ${nodeName} stands for ${here} here`);
