// Finds out whether this node outlives a logout and a reboot, gives jobs the groups of their account,
// and can keep its machine awake. Only the daemon can: the answers depend on how it was started.
import { SystemService } from '../client/system-service.ts';
import type { ThisNode } from '../mesh/index.ts';
import { accountGroups, groupsOfProcess } from '../platform/machine/exec-user.ts';
import { hasAccountsHome } from '../platform/machine/login-variables.ts';
import { killsAtLogout, maySleepByItself, ownerOfProcess } from '../platform/machine/logind.ts';
import type { WakeLock } from '../platform/machine/wake-lock.ts';
import { ownAccount } from '../platform/own-account.ts';
import { system } from '../platform/system/this-system.ts';
import { MISSING_GROUPS_MAX, type Upkeep, UPKEEP_TEXT_CHARS_MAX } from '../protocol/mesh/upkeep.ts';
import { diskFindings } from './doctor/disks.ts';

interface CheckedNode extends ThisNode {
  readonly runnerHost: { readonly pid: number | null };
  readonly loadReporter: { readonly wakeLock: WakeLock };
}

export async function upkeepOf(services: CheckedNode): Promise<Upkeep> {
  const account = ownAccount().name;
  const service = new SystemService(services.home);
  const [life, groups, sleepRefusal] = await Promise.all([
    lifeOf(service, account),
    missingGroupsOf(services, service),
    sleepRefusalOf(services),
  ]);
  const { config, login, probe } = services;
  const locales = config.exec.mode === 'off' ? [] : [...(login.locales ?? [])];
  const fullDisk = diskFindings(services.home).find(({ ok }) => !ok);
  return {
    account,
    life,
    ...groups,
    sleep_refusal: sleepRefusal,
    ...(fullDisk && { full_disk: fullDisk.found.slice(0, UPKEEP_TEXT_CHARS_MAX) }),
    os: probe.facts().os,
    locales,
  };
}

async function lifeOf(
  { host, isInstalled }: SystemService,
  account: string,
): Promise<Upkeep['life']> {
  const owner = hasAccountsHome(process.env) ? ownerOfProcess() : null;
  if (owner === 'login' && (await killsAtLogout(account))) return 'killed_at_logout';

  const isLaunchd = host.manager === 'launchd';
  if (!isInstalled) {
    const endsWithManager = (isLaunchd || owner === 'user manager') && !(await host.startsAtBoot());
    return endsWithManager ? 'by_hand_until_logout' : 'by_hand';
  }
  if (!(await host.state()).enabled) return 'not_enabled';
  if (await host.startsAtBoot()) return 'from_boot';
  return isLaunchd ? 'from_login_at_screen' : 'not_lingering';
}

async function missingGroupsOf(
  { user, login, runnerHost, launcher }: CheckedNode,
  service: SystemService,
): Promise<Pick<Upkeep, 'missing_groups' | 'outdated_manager'>> {
  // Root needs no groups. macOS looks them up at each access, and a cluster at each job.
  const uid = user?.uid ?? process.getuid?.() ?? 0;
  if (uid === 0 || !system.hasAccountFiles || launcher.elsewhere !== null)
    return { missing_groups: [], outdated_manager: null };

  const ofDaemon = groupsOfProcess(process.pid) ?? [];
  const ofJobs = user?.groups ?? groupsOfProcess(runnerHost.pid ?? process.pid) ?? ofDaemon;
  const missing = (await accountGroups(login.user)).filter(({ id }) => !ofJobs.includes(id));
  const hasUserService = service.isInstalled && service.scope === 'user' && user === null;
  const isManagerOutdated = hasUserService && missing.some(({ id }) => !ofDaemon.includes(id));
  return {
    missing_groups: missing.slice(0, MISSING_GROUPS_MAX).map(({ name }) => name),
    outdated_manager: isManagerOutdated ? uid : null,
  };
}

async function sleepRefusalOf({ config, loadReporter }: CheckedNode): Promise<string | null> {
  const wantsLock = config.share.keep_awake && config.exec.mode !== 'off';
  if (!wantsLock || !hasAccountsHome(process.env) || !(await maySleepByItself())) return null;
  return (await loadReporter.wakeLock.whyRefused())?.slice(0, UPKEEP_TEXT_CHARS_MAX) ?? null;
}
