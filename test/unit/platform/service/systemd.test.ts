import { readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { Systemd } from '../../../../src/platform/service/systemd.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
afterEach(() => vi.unstubAllEnvs());

it.skipIf(lacks('an account with a name'))(
  'the service names the user to loginctl, which would otherwise take the owner of the login session',
  async () => {
    const bin = folder();
    writeScript(join(bin, 'loginctl'), `echo "$*" >> '${bin}/calls'`, 'echo Linger=no');
    vi.stubEnv('PATH', bin);
    expect(await new Systemd('meshwork', 'user', null).requestStartAtBoot()).toBeNull();
    expect(readFileSync(join(bin, 'calls'), 'utf8')).toContain(
      ` enable-linger ${userInfo().username}\n`,
    );
  },
);
