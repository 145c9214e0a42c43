import { existsSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { failureOf, outputOnSuccess, type ProgramEnd } from '../run-program.ts';
import { waitUntil } from '../pause.ts';
import {
  type ServiceCommand,
  type ServiceHost,
  type ServiceScope,
  type ServiceState,
  runManager,
  mustSucceed,
} from './service-host.ts';

/** `bootout` returns before the service has ended. A daemon takes up to 12 s for that. */
const UNLOAD_MS_MAX = 30_000;
const RECHECK_MS = 100;

/**
 * A node's service at launchd. The caller writes `file`, `remove` deletes it. `ServiceHost`
 * explains the methods.
 */
export class Launchd implements ServiceHost {
  readonly manager = 'launchd';
  readonly editCommand = null;
  readonly file: string;
  readonly #scope: ServiceScope;
  readonly #domain: string;
  readonly #target: string;

  constructor(name: string, scope: ServiceScope, file: string | null) {
    const folder =
      scope === 'system' ? '/Library/LaunchDaemons' : join(homedir(), 'Library/LaunchAgents');
    this.file = file ?? join(folder, `${name}.plist`);
    this.#scope = scope;
    // `gui/UID` is the user's graphical login session. It is used even if this process was started
    // through ssh.
    this.#domain = scope === 'system' ? 'system' : `gui/${process.getuid?.()}`;
    this.#target = `${this.#domain}/${basename(this.file, '.plist')}`;
  }

  get deepestFolder(): string {
    return dirname(this.file);
  }

  textOf(command: ServiceCommand): string {
    return launchdPlist(command, this.#scope, basename(this.#target));
  }

  async whyUnusable(): Promise<string | null> {
    const reason = failureOf('launchctl', await launchctl('print-disabled', this.#domain));
    if (reason === null || this.#scope === 'system') return reason;
    return `${reason}. Its user must be logged in at the screen`;
  }

  /**
   * Stops the service first, because launchd reads the plist only when it loads a service that is
   * not loaded yet.
   */
  async enable(): Promise<void> {
    await this.stop();
    mustSucceed('launchctl', await launchctl('enable', this.#target), 'refused');
  }

  async start(): Promise<void> {
    const isLoaded = await this.#isLoaded();
    if (isLoaded && (await this.state()).pid !== null) return;
    const words = isLoaded ? ['kickstart', this.#target] : ['bootstrap', this.#domain, this.file];
    mustSucceed('launchctl', await launchctl(...words), 'daemon_start_failed');
    // While an update of macOS is staged, launchd leaves a job pending that it has just loaded.
    // Otherwise the job runs already, so a failure here means nothing: the caller waits for the daemon.
    if (!isLoaded) await launchctl('kickstart', this.#target);
  }

  /**
   * Has launchd forget the service until the next login or boot. Else it would restart a failing
   * daemon for ever.
   */
  async stop(): Promise<void> {
    await launchctl('bootout', this.#target);
    await waitUntil(async () => !(await this.#isLoaded()), RECHECK_MS, UNLOAD_MS_MAX);
  }

  async remove(): Promise<void> {
    await this.stop();
    rmSync(this.file, { force: true });
  }

  async state(): Promise<ServiceState> {
    const output = outputOnSuccess(await launchctl('print', this.#target)) ?? '';
    const pid = /^\s*pid = (\d+)$/m.exec(output)?.[1];
    const enabled = existsSync(this.file) && !(await this.#isDisabled());
    return { enabled, pid: pid === undefined ? null : Number(pid) };
  }

  async startsAtBoot(): Promise<boolean> {
    return this.#scope === 'system';
  }

  /**
   * Does nothing: a launch agent needs the login keychain, which is locked until the user logs in.
   */
  requestStartAtBoot(): Promise<null> {
    return Promise.resolve(null);
  }

  /** As by `launchctl disable`. Earlier versions of macOS print `true` for `disabled`. */
  async #isDisabled(): Promise<boolean> {
    const listed = outputOnSuccess(await launchctl('print-disabled', this.#domain)) ?? '';
    const label = basename(this.#target);
    return ['disabled', 'true'].some((word) => listed.includes(`"${label}" => ${word}`));
  }

  async #isLoaded(): Promise<boolean> {
    return outputOnSuccess(await launchctl('print', this.#target)) !== null;
  }
}

const launchctl = (...args: readonly string[]): Promise<ProgramEnd> =>
  runManager('launchctl', args);

type Value = string | number | boolean | readonly string[] | { readonly [key: string]: Value };

const escaped = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

function xmlOf(value: Value, indent: string): string {
  if (typeof value === 'string') return `${indent}<string>${escaped(value)}</string>\n`;
  if (typeof value === 'number') return `${indent}<integer>${value}</integer>\n`;
  if (typeof value === 'boolean') return `${indent}<${value}/>\n`;
  const inner = `${indent}  `;
  if (Array.isArray(value)) {
    const items = value.map((item: string) => xmlOf(item, inner)).join('');
    return `${indent}<array>\n${items}${indent}</array>\n`;
  }
  const entries = Object.entries(value).map(
    ([key, child]) => `${inner}<key>${escaped(key)}</key>\n${xmlOf(child, inner)}`,
  );
  return `${indent}<dict>\n${entries.join('')}${indent}</dict>\n`;
}

export function launchdPlist(
  { words, env }: ServiceCommand,
  scope: ServiceScope,
  label: string,
): string {
  const job: Value = {
    Label: label,
    ProgramArguments: words,
    EnvironmentVariables: env,
    WorkingDirectory: '/',
    RunAtLoad: true,
    KeepAlive: { SuccessfulExit: false },
    // The runner, which owns the jobs, must outlive a restart of the daemon.
    AbandonProcessGroup: true,
    ExitTimeOut: 30,
    // With any other type, the daemon would get less CPU time and slower disk access than the
    // user's programs.
    ProcessType: 'Interactive',
    // Only in the graphical login session is the login keychain unlocked, which code signing needs.
    ...(scope === 'user' ? { LimitLoadToSessionType: 'Aqua' } : {}),
  };
  return `<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<!-- Written by \`meshwork service install\`, and again at upgrades. -->
<plist version="1.0">
${xmlOf(job, '')}</plist>
`;
}
