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
  /** The calls of `launchctl` since the last time, except for those that only print. */
  const takeCalls = (): string[] => {
    const made = readFileSync(calls, 'utf8').split('\n').filter(Boolean);
    writeFileSync(calls, '');
    return made;
  };
  return {
    home,
    service,
    target,
    domain: dirname(target),
    takeCalls,
    endProcess: () => writeFileSync(loaded, ''),
  };
}

/** A Mac on which the service's file is written, and the service enabled. */
async function macWithService(...lines: readonly string[]) {
  const mac = macWith(...lines);
  const file = join(mac.home, 'Library/LaunchAgents/meshwork.plist');
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, '');
  await mac.service.enable();
  return { ...mac, file, callsToEnable: mac.takeCalls() };
}

async function macWithRunningService() {
  const mac = await macWithService();
  await mac.service.start();
  return { ...mac, callsToStart: mac.takeCalls() };
}

it('launchd can be used where somebody is logged in at the screen', async () => {
  expect(await macWith().service.whyUnusable()).toBeNull();
});

it('an agent of launchd is unloaded before it is enabled', async () => {
  const { callsToEnable, target } = await macWithService();
  expect(callsToEnable).toEqual([`bootout ${target}`, `enable ${target}`]);
});

it('an agent of launchd is started by loading it into the session of the screen', async () => {
  const { service, callsToStart, domain, file, target } = await macWithRunningService();
  expect(callsToStart).toEqual([`bootstrap ${domain} ${file}`, `kickstart ${target}`]);
  expect(await service.state()).toEqual({ enabled: true, pid: 4711 });
});

it('an agent that launchd leaves pending, as while an update of macOS is staged, is started', async () => {
  const { service } = await macWithService('[ $1 != bootstrap ] || { : > "$HOME/loaded"; exit; }');
  await service.start();
  expect(await service.state()).toEqual({ enabled: true, pid: 4711 });
});

it('an agent that launchd has started by loading it needs no successful kickstart', async () => {
  const { service } = await macWithService('[ $1 != kickstart ] || exit 1');
  await service.start();
  expect(await service.state()).toEqual({ enabled: true, pid: 4711 });
});

it('an agent of launchd that runs is not started again', async () => {
  const { service, takeCalls } = await macWithRunningService();
  await service.start();
  expect(takeCalls()).toEqual([]);
});

it('an agent of launchd whose process has ended is started again without being loaded anew', async () => {
  const { service, target, takeCalls, endProcess } = await macWithRunningService();
  endProcess();
  expect(await service.state()).toEqual({ enabled: true, pid: null });
  await service.start();
  expect(takeCalls()).toEqual([`kickstart ${target}`]);
});

it('an agent of launchd that is stopped stays enabled', async () => {
  const { service } = await macWithRunningService();
  await service.stop();
  expect(await service.state()).toEqual({ enabled: true, pid: null });
});

it.each([
  ['"meshwork" => disabled', false],
  ['"meshwork" => true', false],
  ['"meshwork" => enabled', true],
  ['"meshwork-1f" => disabled', true],
])('whether an agent is enabled follows the line %s of launchd', async (line, enabled) => {
  const { service } = await macWithService(`[ $1 != print-disabled ] || echo '${line}'`);
  expect(await service.state()).toMatchObject({ enabled });
});

it('an agent of launchd that is removed leaves no file', async () => {
  const { service, file } = await macWithService();
  await service.remove();
  expect(existsSync(file)).toBe(false);
});

it('launchd cannot be used where nobody is logged in at the screen, and the reason says so', async () => {
  const { service } = macWith('echo Domain does not support specified action >&2; exit 125');
  expect(await service.whyUnusable()).toMatch(
    /^Domain does not support specified action\. .* logged in at the screen$/,
  );
});
