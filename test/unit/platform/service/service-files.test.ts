import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { launchdPlist } from '../../../../src/platform/service/launchd.ts';
import type {
  ServiceCommand,
  ServiceScope,
} from '../../../../src/platform/service/service-host.ts';
import { systemdUnit } from '../../../../src/platform/service/systemd.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { firstOf } from '../../../fixtures/short-run.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/** Programs and folders as people have them, and names that mean something to a service manager. */
const SETUPS: readonly (readonly [string, ServiceCommand])[] = [
  [
    'plain paths',
    command('/home/ann/.local/share/meshwork', ['--slots', '4'], { PATH: '/usr/bin:/bin' }),
  ],
  [
    'spaces, as on macOS',
    command('/Users/ann/Library/Application Support/meshwork', ['--name', 'desk'], {
      PATH: '/opt/my tools/bin:/bin',
    }),
  ],
  [
    'signs that systemd, a shell and XML read',
    command('/srv/50% $HOME "a" \\b \'c\' <d> & é;', ['--label', 'k=$v %n', '--label', 'x=;'], {
      PATH: '/usr/bin',
      MESHWORK_LABELS: 'k=$v 100% "q" \\',
    }),
  ],
  ['an empty value', command('/h', ['--label', 'k='], { PATH: '/bin', MESHWORK_NAME: '' })],
];
const SCOPES: readonly ServiceScope[] = ['user', 'system'];
const cases = SETUPS.flatMap(([what, of]) => SCOPES.map((scope) => [what, scope, of] as const));

function command(
  home: string,
  flags: readonly string[],
  env: Readonly<Record<string, string>>,
): ServiceCommand {
  // The first word must exist for `systemd-analyze verify`.
  return {
    words: [process.execPath, '/opt/meshwork/cli.js', '--home', home, 'up', ...flags],
    env,
    home,
  };
}

/**
 * What systemd makes of a line: systemd.syntax(7), "Quoting", and the specifiers and variables of
 * systemd.service(5).
 */
function readBySystemd(line: string, { hasVariables }: { hasVariables: boolean }): string[] {
  const words = [...line.matchAll(/"((?:[^"\\]|\\.)*)"|(\S+)/g)].map(([, inner, plain]) =>
    (inner?.replaceAll(/\\(.)/g, '$1') ?? plain ?? '').replaceAll('%%', '%'),
  );
  return hasVariables ? words.map((word) => word.replaceAll('$$', '$')) : words;
}

function valuesInUnit(of: ServiceCommand, scope: ServiceScope): (key: string) => string[] {
  const lines = systemdUnit(of, scope, 'meshwork.service').split('\n');
  return (key) =>
    lines.flatMap((line) => (line.startsWith(`${key}=`) ? [line.slice(key.length + 1)] : []));
}

describe('a systemd unit', () => {
  it.each(cases)(
    'a systemd unit with %s, for the %s, starts just this command in just this environment',
    (_what, scope, of) => {
      const values = valuesInUnit(of, scope);
      expect(readBySystemd(values('ExecStart')[0] ?? '', { hasVariables: true })).toEqual(of.words);
      const entries = Object.entries(of.env).map(([key, value]) => `${key}=${value}`);
      expect(
        values('Environment').flatMap((line) => readBySystemd(line, { hasVariables: false })),
      ).toEqual(entries);
    },
  );

  it.each(cases)(
    'a systemd unit with %s, for the %s, is wanted by the usual target of that scope',
    (_what, scope, of) => {
      expect(valuesInUnit(of, scope)('WantedBy')).toEqual([
        scope === 'user' ? 'default.target' : 'multi-user.target',
      ]);
    },
  );

  it.each(cases)(
    "a systemd unit with %s, for the %s, leaves the daemon's other processes to the daemon",
    (_what, scope, of) => {
      const values = valuesInUnit(of, scope);
      expect(values('KillMode')).toEqual(['process']);
      expect(values('Delegate')).toEqual(['yes']);
    },
  );

  it.skipIf(!thorough || lacks('systemd-analyze')).each(cases)(
    'a systemd unit with %s, for the %s, is what systemd accepts',
    (_what, scope, of) => {
      const file = join(folder(), 'meshwork.service');
      writeFileSync(file, systemdUnit(of, scope, 'meshwork.service'));
      const env = { ...process.env, XDG_RUNTIME_DIR: folder(), LC_ALL: 'C' };
      const ran = spawnSync('systemd-analyze', [`--${scope}`, '--man=no', 'verify', file], {
        encoding: 'utf8',
        env,
      });
      // It also judges other units of the machine.
      const said = `${ran.stderr}${ran.stdout}`
        .split('\n')
        .filter((line) => line.includes('meshwork'));
      expect(said).toEqual([]);
    },
  );
});

describe('a property list of launchd', () => {
  it.skipIf(lacks('python3')).each(firstOf(cases, 1))(
    'a property list of launchd with %s, for the %s, describes a lasting service with this command and environment',
    (_what, scope, of) => {
      const script =
        'import json, plistlib, sys; print(json.dumps(plistlib.loads(sys.stdin.buffer.read())))';
      const ran = spawnSync('python3', ['-c', script], {
        input: launchdPlist(of, scope, 'meshwork'),
        encoding: 'utf8',
      });
      expect(ran.stderr).toBe('');
      const read = JSON.parse(ran.stdout) as Record<string, unknown>;
      expect(read).toMatchObject({
        Label: 'meshwork',
        ProgramArguments: of.words,
        EnvironmentVariables: of.env,
        RunAtLoad: true,
        KeepAlive: { SuccessfulExit: false },
        ProcessType: 'Interactive',
      });
      // The login keychain is open in the session of the screen alone.
      expect(read['LimitLoadToSessionType']).toBe(scope === 'user' ? 'Aqua' : undefined);
    },
  );
});
