import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { explainingFaults } from '../../platform/files/file-fault.ts';
import { textIn } from '../../platform/files/if-there.ts';
import { replaceFile } from '../../platform/files/replace-file.ts';
import type { Home } from '../../settings/home-paths.ts';
import { CERT_FILE, KEY_FILE } from './identity.ts';

/**
 * Saves the node's key and what it knows of its mesh, before both are replaced.
 * @returns a folder whose contents, copied into MESHWORK_HOME, make the node what it is now
 */
export function keepFormerIdentity(home: Home): string {
  const folder = `${home.identity}.old-${randomBytes(6).toString('hex')}`;
  const keyFiles = [KEY_FILE, CERT_FILE].map((name) => join(home.identity, name));

  for (const file of [...keyFiles, home.trust, home.members, home.lineage]) {
    const kept = join(folder, relative(home.path, file));
    explainingFaults(kept, () => {
      const text = textIn(file);
      mkdirSync(dirname(kept), { recursive: true, mode: 0o700 });
      if (text !== null) replaceFile(kept, text, { flush: true });
    });
  }
  return folder;
}
