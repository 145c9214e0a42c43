import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { Launchd } from '../../../../src/platform/service/launchd.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
afterEach(() => {
  vi.unstubAllEnvs();
});

/** A `launchctl` that knows one service: a file says that it is loaded, its content is the pid. */
function macWith(...lines: readonly string[]) {
  const home = folder();
  const calls = join(home, 'calls');
  const loaded = join(home, 'loaded');
  writeFileSync(calls, '');
  writeScript(
    join(home, 'bin/launchctl'),
    `case $1 in print*) ;; *) echo "$*" >> ${calls} ;; esac`,
    ...lines,
    'case $1 in',
    `  bootstrap | kickstart) echo 4711 > ${loaded} ;;`,
    `  bootout) rm ${loaded} ;;`,
    `  print) [ -e ${loaded} ] || exit 113; printf "x = {\\n\\tstate = running\\n\\tpid = %s\\n}\\n" "$(cat ${loaded})" ;;`,
    'esac',
  );
  vi.stubEnv('PATH', `${home}/bin:/usr/bin:/bin`);
  vi.stubEnv('HOME', home);
  const service = new Launchd('meshwork', 'user', null);
  const target = `gui/${process.getuid?.()}/meshwork`;
  const since = (): string[] => {
    const made = readFileSync(calls, 'utf8').trim().split('\n');
    writeFileSync(calls, '');
    return made;
  };
  return {
    home,
    service,
    target,
    domain: dirname(target),
    since,
    end: () => writeFileSync(loaded, ''),
  };
}

it('an agent of launchd is loaded into the session of the screen, started again after a restart, and forgotten when it is stopped', async () => {
  const { home, service, target, domain, since, end } = macWith();
  const file = join(home, 'Library/LaunchAgents/meshwork.plist');
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, '');
  expect(await service.whyUnusable()).toBeNull();
  await service.enable();
  expect(since()).toEqual([`bootout ${target}`, `enable ${target}`]);
  await service.start();
  expect(since()).toEqual([`bootstrap ${domain} ${file}`]);
  expect(await service.state()).toEqual({ enabled: true, pid: 4711 });
  await service.start();
  expect(since()).toEqual(['']);
  end();
  expect(await service.state()).toEqual({ enabled: true, pid: null });
  await service.start();
  expect(since()).toEqual([`kickstart ${target}`]);
  await service.stop();
  expect(await service.state()).toEqual({ enabled: true, pid: null });
  await service.remove();
  expect(existsSync(file)).toBe(false);
});

it('where nobody is logged in at the screen, the reason says so', async () => {
  const { service } = macWith('echo Domain does not support specified action >&2; exit 125');
  expect(await service.whyUnusable()).toMatch(
    /^Domain does not support specified action\. .* logged in at the screen$/,
  );
});
