import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere } from '../../../platform/if-there.ts';
import { replaceFile } from '../../../platform/replace-file.ts';
import { decodeManifest, type Manifest } from '../../packs/manifest-codec.ts';
import { hashOf } from '../../../sync/files/file-content.ts';

/**
 * What was sent to old executors, by its hash: manifests in `workspaces/sent`, and the files with git's state in
 * `workspaces/sent-content`. Earlier releases filled both folders in the same way.
 */
export class SentStore {
  readonly folder: string;

  constructor(workspaces: string, name: 'sent' | 'sent-content') {
    this.folder = join(workspaces, name);
  }

  /** @returns the hash */
  keep(content: Uint8Array): string {
    const hash = hashOf(content);
    const path = join(this.folder, hash);
    if (ifThere(() => utimesSync(path, new Date(), new Date())) !== null) return hash;
    mkdirSync(this.folder, { recursive: true, mode: 0o700 });
    replaceFile(path, content);
    return hash;
  }

  /** Null if it is missing or damaged. */
  read(hash: string): Buffer | null {
    const content = ifThere(() => readFileSync(join(this.folder, hash)));
    return content !== null && hashOf(content) === hash ? content : null;
  }

  manifest(hash: string): Manifest | null {
    const content = this.read(hash);
    const decoded = content === null ? null : decodeManifest(content);
    return decoded?.ok === true ? decoded.value : null;
  }
}

export function removeOlder(folder: string, beforeMs: (name: string) => number): void {
  for (const name of ifThere(() => readdirSync(folder)) ?? []) {
    const path = join(folder, name);
    if (statSync(path).mtimeMs < beforeMs(name)) rmSync(path, { recursive: true });
  }
}
