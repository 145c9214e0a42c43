// On a node without views, tracebacks get the real path of the tree. It looks like a
// path of this machine, but leads nowhere here.
import { escapeControls } from '../../../util/index.ts';
import { hasFailedByItself } from '../../rules/tries/first-try.ts';
import type { Watcher } from '../attempt.ts';
import type { Watched } from './watched.ts';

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

export function watchTreePath({ shared, key, place }: Watched): Watcher | undefined {
  const path = shared.projects.returns.otherPathOf(key);
  if (path === null) return undefined;

  const search = new PathInOutput(path.there);
  const notice = escapeControls(`${path.there} on ${place.name} stands for ${path.here} here`);
  return {
    read: (bytes) => search.read(bytes),
    noticesAtEnd: (outcomes) =>
      search.isFound && outcomes.some(hasFailedByItself) ? [notice] : [],
  };
}
