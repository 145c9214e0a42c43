import { existsSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { ownAccount } from '../own-account.ts';
import { failureOf, outputOnSuccess, type ProgramEnd } from '../run-program.ts';
import {
  type ServiceCommand,
  type ServiceHost,
  type ServiceScope,
  type ServiceState,
  runManager,
  mustSucceed,
} from './service-host.ts';

const BY_SCOPE = {
  user: { editOption: '--user ', unitLines: [], serviceLines: [], wantedBy: 'default.target' },
  system: {
    editOption: '',
    unitLines: ['Wants=network-online.target', 'After=network-online.target'],
    serviceLines: ['User=root'],
    wantedBy: 'multi-user.target',
  },
} as const;

/** The place for units of administrators, or of the user (systemd.unit(5)). */
function unitFile(name: string, scope: ServiceScope): string {
  const configHome = process.env['XDG_CONFIG_HOME'] || join(homedir(), '.config');
  return join(
    scope === 'system' ? '/etc/systemd/system' : join(configHome, 'systemd/user'),
    `${name}.service`,
  );
}

/**
 * Supplies XDG_RUNTIME_DIR if it is unset, as under cron or `su`. systemctl needs it to find the
 * user's manager.
 */
function managerEnvironment(scope: ServiceScope): NodeJS.ProcessEnv {
  if (scope === 'system' || process.env['XDG_RUNTIME_DIR'] !== undefined) return {};
  const folder = `/run/user/${process.getuid?.()}`;
  return existsSync(folder) ? { XDG_RUNTIME_DIR: folder } : {};
}

/**
 * A node's systemd service. The caller writes `file`, `remove` deletes it. Only `start` and `stop`
 * touch a daemon.
 */
export class Systemd implements ServiceHost {
  readonly manager = 'systemd';
  readonly file: string;
  readonly #scope: ServiceScope;
  readonly #unit: string;

  constructor(name: string, scope: ServiceScope, file: string | null) {
    this.file = file ?? unitFile(name, scope);
    this.#scope = scope;
    this.#unit = basename(this.file);
  }

  /** systemd enables a service by a link in this folder. */
  get deepestFolder(): string {
    return join(dirname(this.file), `${BY_SCOPE[this.#scope].wantedBy}.wants`);
  }

  get editCommand(): string {
    return `systemctl ${BY_SCOPE[this.#scope].editOption}edit ${this.#unit}`;
  }

  textOf(command: ServiceCommand): string {
    return systemdUnit(command, this.#scope, this.#unit);
  }

  async whyUnusable(): Promise<string | null> {
    return failureOf('systemctl', await this.#systemctl('show', '--property=Version'));
  }

  async enable(): Promise<void> {
    mustSucceed('systemctl', await this.#systemctl('daemon-reload'), 'refused');
    // With a path, this works even if the manager has another XDG_CONFIG_HOME: it then makes a
    // link.
    mustSucceed('systemctl', await this.#systemctl('enable', this.file), 'refused');
  }

  async start(): Promise<void> {
    // Otherwise systemd does not start a service that has failed too often.
    await this.#systemctl('reset-failed', this.#unit);
    mustSucceed('systemctl', await this.#systemctl('start', this.#unit), 'daemon_start_failed');
  }

  async stop(): Promise<void> {
    await this.#systemctl('stop', this.#unit);
  }

  async remove(): Promise<void> {
    await this.#systemctl('disable', this.#unit);
    rmSync(this.file, { force: true });
    // `disable` does nothing if no manager runs.
    rmSync(join(this.deepestFolder, this.#unit), { force: true });
    await this.#systemctl('daemon-reload');
  }

  async state(): Promise<ServiceState> {
    const end = await this.#systemctl(
      'show',
      this.#unit,
      '--property=MainPID',
      '--property=UnitFileState',
    );
    const output = outputOnSuccess(end) ?? '';
    const pid = Number(/^MainPID=(\d+)$/m.exec(output)?.[1] ?? 0);
    return { enabled: /^UnitFileState=enabled/m.test(output), pid: pid === 0 ? null : pid };
  }

  async startsAtBoot(): Promise<boolean> {
    if (this.#scope === 'system') return true;
    const end = await runManager('loginctl', ['show-user', ownAccount().name, '--property=Linger']);
    return outputOnSuccess(end)?.includes('Linger=yes') === true;
  }

  async requestStartAtBoot(): Promise<string | null> {
    if (await this.startsAtBoot()) return null;
    // Without a name, loginctl means the owner of the login session, who is somebody else after
    // `su`.
    const end = await runManager('loginctl', [
      '--no-ask-password',
      'enable-linger',
      ownAccount().name,
    ]);
    return failureOf('loginctl', end);
  }

  #systemctl(...args: readonly string[]): Promise<ProgramEnd> {
    const scopeOption = this.#scope === 'user' ? ['--user'] : [];
    return runManager(
      'systemctl',
      [...scopeOption, '--no-ask-password', ...args],
      managerEnvironment(this.#scope),
    );
  }
}

/** Strings without any character that is special to systemd, which therefore need no quotes. */
const PLAIN = /^[A-Za-z0-9_@:,./=+-]+$/;

const escaped = (text: string): string => text.replaceAll('%', '%%');
/** See "Quoting" in systemd.syntax(7). */
const quotedForUnit = (text: string): string =>
  PLAIN.test(text) ? text : `"${escaped(text).replaceAll('\\', '\\\\').replaceAll('"', '\\"')}"`;
/**
 * Quotes an argument of ExecStart. `$` is doubled, since in command lines, and only there, it
 * begins a variable.
 */
const quotedArgument = (text: string): string => quotedForUnit(text).replaceAll('$', '$$$$');

export function systemdUnit(
  { words, env, home }: ServiceCommand,
  scope: ServiceScope,
  name: string,
): string {
  const { editOption, unitLines, serviceLines, wantedBy } = BY_SCOPE[scope];
  const variables = Object.entries(env).map(
    ([key, value]) => `Environment=${quotedForUnit(`${key}=${value}`)}`,
  );

  const lines = [
    `# Written by \`meshwork service install\`, and again at upgrades. \`systemctl ${editOption}edit ${name}\` keeps changes of yours apart from it.`,
    '[Unit]',
    `Description=meshwork node in ${escaped(home)}`,
    ...unitLines,
    '# An address that the node listens on may come late. A node that can never start is given up after some minutes.',
    'StartLimitIntervalSec=300',
    'StartLimitBurst=50',
    '',
    '[Service]',
    'Type=exec',
    `ExecStart=${words.map(quotedArgument).join(' ')}`,
    ...variables,
    ...serviceLines,
    'WorkingDirectory=/',
    'Restart=on-failure',
    'RestartSec=2',
    '# Jobs belong to a companion process that outlives a restart of the daemon. When the service is stopped, the daemon ends both.',
    'KillMode=process',
    'TimeoutStopSec=30',
    '# Each job gets a control group of its own. One that takes too much memory does not end the node, nor do many processes.',
    'Delegate=yes',
    'OOMPolicy=continue',
    'TasksMax=infinity',
    '',
    '[Install]',
    `WantedBy=${wantedBy}`,
  ];
  return `${lines.join('\n')}\n`;
}
