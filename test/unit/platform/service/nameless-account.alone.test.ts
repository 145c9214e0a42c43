import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { Systemd } from '../../../../src/platform/service/systemd.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

vi.mock('node:os', async (original) => ({
  ...(await original<object>()),
  userInfo: () => {
    throw Object.assign(new Error('uv_os_get_passwd returned ENOENT'), {
      code: 'ERR_SYSTEM_ERROR',
    });
  },
}));

const folder = temporaryFolders();
afterEach(() => vi.unstubAllEnvs());

it('the service names an account without an entry in passwd to loginctl by its number', async () => {
  const bin = folder();
  writeScript(join(bin, 'loginctl'), `echo "$*" >> '${bin}/calls'`, 'echo Linger=no');
  vi.stubEnv('PATH', bin);
  await new Systemd('meshwork', 'user', null).requestStartAtBoot();
  expect(readFileSync(join(bin, 'calls'), 'utf8')).toContain(
    ` enable-linger ${process.getuid?.()}\n`,
  );
});
