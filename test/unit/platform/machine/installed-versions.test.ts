import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { InstalledVersions } from '../../../../src/platform/machine/installed-versions.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();

it.each(['.local/share/fnm', 'Library/Application Support/fnm', '.fnm'])(
  'the probe finds the versions of fnm in ~/%s',
  async (place) => {
    const home = temporaryFolder();
    const programs = join(home, place, 'node-versions/v22.1.0/installation/bin');
    mkdirSync(programs, { recursive: true });
    writeScript(join(programs, 'node'), ':');
    const versions = new InstalledVersions({}, home, async () => '');
    await versions.probe();
    expect(versions.tools).toEqual({ 'node@22.1.0': '22.1.0' });
  },
);
