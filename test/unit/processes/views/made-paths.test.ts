import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MadePaths } from '../../../../src/processes/views/made-paths.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();

test.each(['plain', 'with\ta tab', 'with\na newline', '"in quotes"'])(
  'a link below a new folder named %j is removed with that folder, also after a restart',
  async (name) => {
    const list = join(temporaryFolder(), 'list');
    const outside = temporaryFolder();
    const isLinked = await new MadePaths(list).link(temporaryFolder(), join(outside, name, 'app'));

    await new MadePaths(list).tidy();

    expect({ isLinked, left: readdirSync(outside) }).toEqual({ isLinked: true, left: [] });
  },
);
