// On a node without views, tracebacks and bundles get the real path of the tree. It looks like a
// path of this machine, but leads nowhere here.
import type { OtherPath } from '../../sync/index.ts';
import { escapeControls, namesOf } from '../../util/index.ts';

const NAMED_BUNDLES_MAX = 3;

/** Finds a path in output that comes in chunks. */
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

export function treePathNotice(nodeName: string, { there, here, bundles }: OtherPath): string {
  const meaning = `${there} on ${nodeName} stands for ${here} here`;
  if (bundles.length === 0) return escapeControls(meaning);

  const names = namesOf(bundles, bundles.length, NAMED_BUNDLES_MAX);
  return escapeControls(
    `${meaning}. The build wrote that node's path into ${names}, which may therefore fail here: --local builds with the path here`,
  );
}
