// `meshwork service`: installs, shows and removes the systemd or launchd service that starts the
// daemon.
import { MeshError, messageOf, cliCommand, countOf } from '../../util/index.ts';
import {
  checkSettings,
  ensureDaemon,
  isDefaultHome,
  settingsOfEnv,
} from '../../client/daemon-control.ts';
import { linkNotices } from '../../client/link-reports.ts';
import { noteWishOfFailure, noteWishOfService } from '../../client/network-wish.ts';
import { stableSearchPath, SystemService } from '../../client/system-service.ts';
import { quote } from '../argument-bytes.ts';
import {
  askDaemon,
  type CliCommand,
  type CliContext,
  nullIfDown,
  withApi,
} from '../command-context.ts';
import { printAnswer } from '../output/print.ts';
import { handOver, type HandOver } from './restart-command.ts';

type StartedBy = 'its own' | 'detached' | 'elsewhere';
type StartedWith = Pick<HandOver, 'flags' | 'env'>;

type Installed = { readonly changed: boolean; readonly jobs: number };

interface InstallOptions {
  readonly system?: boolean;
  readonly force?: boolean;
}

export function addServiceCommand(program: CliCommand): void {
  const service = program
    .subcommand('service', "start this node's daemon with the machine, by systemd or launchd")
    .example('meshwork service install')
    .ifItFails(async (home, words) =>
      words.includes('install') ? noteWishOfFailure(home, words) : null,
    );
  service
    .subcommand('install', 'start the daemon at boot or login; if it runs already, its jobs run on')
    .option(
      '--system',
      'install it for the whole machine: the daemon runs as root; only root may do this',
    )
    .option('--force', 'replace a unit that was changed by hand')
    .example('meshwork service install')
    .runs(installCommand);
  service
    .subcommand('uninstall', 'remove the service; the daemon and its jobs run on')
    .option('--force', 'remove a unit that was changed by hand')
    .example('meshwork service uninstall')
    .runs(uninstallCommand);
  service
    .subcommand('status', 'show whether the service is installed, enabled and running', {
      isDefault: true,
    })
    .example('meshwork service status --json')
    .runs(statusCommand);
}

/**
 * `service install`: lets the service run the daemon from now on. If the daemon must restart, its
 * jobs go on.
 */
async function installCommand(
  context: CliContext,
  { system = false, force = false }: InstallOptions,
): Promise<void> {
  await noteWishOfService(context.home);
  const service = new SystemService(context.home, system ? 'system' : 'user');
  await requireInstallable(context, service, system);
  if (!force) service.requireOwnFile();
  await checkSettings(context.home, {});
  service.requireDiskSpace();
  const running = await runningDaemon(context, service);
  if (running === 'elsewhere') {
    const text =
      'the daemon runs in the foreground, in a terminal or under a supervisor of yours; nothing was changed';
    throw new MeshError('refused', `${text}. End it there, then install the service`);
  }
  const path = process.env['PATH'] ?? '';
  const wasInstalled = service.isInstalled;
  const isCurrent = wasInstalled && service.isCurrent({ cliPath: context.cliPath, path });
  const already = 'the service is installed already, and nothing had to change';
  if (isCurrent && running === 'its own' && (await service.host.state()).enabled)
    return finishInstall(context, service, already, { changed: false, jobs: 0 });
  const released = running === null ? null : await withApi(context.connect, handOver);
  const restore = wasInstalled ? service.snapshot() : null;
  try {
    await service.write({ ...startOf(context, service, released), path });
    await startDaemon(context, service);
  } catch (error) {
    // The service is removed or restored, and the earlier daemon is started again.
    await service.host.stop();
    await (restore === null ? service.remove() : restore());
    if (released !== null) await startDaemon(context, released);
    const code = error instanceof MeshError ? error.code : 'io';
    const state = restore === null ? 'No service was installed' : 'The service is as it was';
    const after = released === null ? '' : ', and the daemon runs again';
    throw new MeshError(code, `${messageOf(error).replace(/\.$/, '')}. ${state}${after}`, error);
  }
  const summary = `${wasInstalled ? 'renewed' : 'installed'} the service ${service.file}`;
  await finishInstall(context, service, summary, {
    changed: true,
    jobs: released?.jobs_running ?? 0,
  });
}

/** How the service starts the daemon: as the earlier daemon was started, if one ran. */
const startOf = ({ cliPath }: CliContext, service: SystemService, released: HandOver | null) =>
  released === null
    ? { cliPath, env: { ...service.env, ...settingsOfEnv(process.env) } }
    : { cliPath, flags: released.flags, env: released.env };

/**
 * Checks that the service can be installed as asked.
 * @throws MeshError `refused` with what to do instead
 */
async function requireInstallable(
  context: CliContext,
  service: SystemService,
  isSystem: boolean,
): Promise<void> {
  const itself = [process.execPath, context.cliPath].map(quote).join(' ');
  if (isSystem && service.scope === 'user') {
    const text = `this node has a service of your account already, ${service.file}; nothing was changed`;
    throw new MeshError('refused', `${text}. Run \`${cliCommand('service uninstall')}\` first`);
  }
  if (service.scope === 'system' && process.getuid?.() !== 0) {
    const text = 'only root may install a service of the whole machine; nothing was changed';
    const remedy = `That node has a MESHWORK_HOME of its own: \`sudo ${itself} service install --system\``;
    throw new MeshError('refused', `${text}. ${remedy}`);
  }
  const problem = await service.host.whyUnusable();
  if (problem === null) return;
  const text = `${service.host.manager} can't start this node here (${problem.replace(/\.$/, '')}); nothing was changed`;
  const settings = await askDaemon(context.connect, 'settings', {}).catch(nullIfDown);
  const path = `PATH=${quote(stableSearchPath(process.env['PATH'] ?? ''))}`;
  const up = ['--home', quote(context.home.path), 'up', ...(settings?.flags ?? []).map(quote)];
  const line = ['@reboot', path, itself, ...up].join(' ');
  const remedy = `With cron, \`crontab -e\` and this line do the same: ${line.replaceAll('%', '\\%')}`;
  throw new MeshError('refused', `${text}. ${remedy}`);
}

/**
 * Who started the daemon: this service, a command such as `up`, or a terminal or supervisor. Null
 * if none runs.
 */
function runningDaemon(context: CliContext, service: SystemService): Promise<StartedBy | null> {
  return withApi(context.connect, async (api) => {
    if (service.isInstalled && (await service.host.state()).pid === api.daemon.pid)
      return 'its own';
    return (await api.call('settings', {})).detached === false ? 'elsewhere' : 'detached';
  }).catch(nullIfDown);
}

async function startDaemon(
  { home, cliPath }: CliContext,
  { flags, env }: StartedWith,
): Promise<number> {
  const { api } = await ensureDaemon(home, 'cli', { cliPath, flags, env });
  api.close();
  return api.daemon.pid;
}

async function finishInstall(
  context: CliContext,
  service: SystemService,
  summary: string,
  done: Installed,
) {
  const refusal = await service.host.requestStartAtBoot();
  const startsAt = await service.startsAt();
  const { changed, jobs } = done;
  const unlinked = await withApi(context.connect, linkNotices).catch((error: unknown) => [
    `the links could not be checked: ${messageOf(error)}`,
  ]);
  const noLingering = `without lingering the daemon starts when you log in and ends when you log out, with its jobs: \`sudo loginctl enable-linger $USER\` lets it start at boot (${refusal})`;
  const notices = unlinked.concat(
    refusal === null ? [] : noLingering,
    service.upgradeWarning ?? [],
  );
  const { pid } = await service.host.state();
  const runs = pid === null ? '' : `, and runs it now (pid ${pid})`;
  const jobsRunOn = jobs === 0 ? '' : `; ${countOf(jobs, 'job runs', 'jobs run')} on`;
  printAnswer(
    context,
    { changed, ...serviceFacts(service), starts_at: startsAt, daemon_pid: pid, notices },
    [
      `${summary}: it starts the daemon at ${startsAt}${runs}${jobsRunOn}`,
      ...notices.map((notice) => `! ${notice}`),
    ],
  );
}

const serviceFacts = (service: SystemService) => ({
  installed: service.isInstalled,
  manager: service.host.manager,
  scope: service.scope,
  file: service.file,
});

function daemonAfterRemoval(restartedPid: number | null, wasRunning: boolean): string {
  if (restartedPid !== null)
    return `the daemon runs on without it (pid ${restartedPid}), until it ends or the machine does`;
  return wasRunning
    ? 'the daemon runs on, as it was not the service that ran it'
    : 'no daemon runs, and none is started with the machine any more';
}

/**
 * `service uninstall`: a daemon that the service ran is restarted without the service. Its jobs
 * keep running.
 */
async function uninstallCommand(
  context: CliContext,
  { force: isForced = false }: InstallOptions,
): Promise<void> {
  const service = new SystemService(context.home);
  if (!isForced)
    service.requireOwnFile(`\`${cliCommand('service uninstall --force')}\` removes it`);
  if (!service.isInstalled && !service.hasForeignFile)
    return printAnswer(context, { removed: false, daemon_pid: null }, ['no service is installed']);
  const { file } = service;
  const running = await runningDaemon(context, service);
  const released = running === 'its own' ? await withApi(context.connect, handOver) : null;
  const lingers =
    service.scope === 'user' &&
    service.host.manager === 'systemd' &&
    (await service.host.startsAtBoot());
  await service.host.stop();
  await service.remove();
  const pid = released === null ? null : await startDaemon(context, released);
  const after = daemonAfterRemoval(pid, running !== null);
  printAnswer(context, { removed: true, file, daemon_pid: pid }, [
    `removed the service ${file}: ${after}`,
    ...(lingers
      ? ['lingering stays on for other services of yours; `loginctl disable-linger` turns it off']
      : []),
  ]);
}

async function statusCommand(context: CliContext): Promise<void> {
  const service = new SystemService(context.home);
  const { enabled, pid } = service.isInstalled
    ? await service.host.state()
    : { enabled: false, pid: null };
  const startsAt = enabled ? await service.startsAt() : null;
  const isKnown = service.isInstalled && !service.hasForeignFile;
  const runsThis = isKnown ? service.isCurrent({ cliPath: context.cliPath }) : null;
  const document = {
    ...serviceFacts(service),
    enabled,
    running: pid !== null,
    daemon_pid: pid,
    starts_at: startsAt,
    changed_by_hand: service.hasForeignFile,
    runs_this_program: runsThis,
  };
  const install = `\`${cliCommand('service install')}\``;
  if (!service.isInstalled) {
    const where = isDefaultHome(context.home) ? '' : ` for ${context.home.path}`;
    return printAnswer(context, document, [
      `not installed${where}: ${install} has the daemon start with the machine`,
    ]);
  }
  const renew = `\`${cliCommand(pid === null ? 'up' : 'restart')}\``;
  printAnswer(context, document, [
    `installed: ${service.file}${service.hasForeignFile ? ', changed by hand' : ''}`,
    enabled
      ? `enabled: starts the daemon at ${startsAt}`
      : `not enabled: ${install} has it start again`,
    pid === null ? `not running: ${renew} starts it` : `running: pid ${pid}`,
    ...(runsThis === false
      ? [`! it starts another program than this one: ${renew} changes that`]
      : []),
  ]);
}
