import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { ifThere, NO_ACCESS } from './files/if-there.ts';

/**
 * Identifies the code that runs by the hash of its entry file, which has the hashes of all bundles.
 * '' if it is gone.
 */
export function programHash(path = process.argv[1] ?? ''): string {
  const bytes = ifThere(() => readFileSync(path), NO_ACCESS);
  return bytes === null ? '' : hash('sha256', bytes, 'hex');
}
