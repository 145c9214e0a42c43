import { realpathSync, type Stats, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ifThere, NO_ACCESS, textIn } from '../platform/files/if-there.ts';
import { system } from '../platform/system/this-system.ts';
import { withParents } from '../platform/files/with-parents.ts';
import { cliCommand, quoted } from '../util/index.ts';

const ROOT_UID = 0;
/**
 * Linux shows this owner when a container knows no name for the real one, as for folders of its
 * host.
 */
const UNMAPPED_UID = 65_534;
const STICKY = 0o1000;
const WRITABLE_BY_GROUP = 0o020;
const WRITABLE_BY_ALL = 0o002;

/** A folder through which another account could replace MESHWORK_HOME. */
interface HomeRisk {
  /** Who may do what, as a phrase such as `account 1001 owns /srv`. */
  readonly what: string;
  /** The command that removes the risk; null if only choosing another folder does. */
  readonly remedy: string | null;
}

/** Warns if another account could replace an existing MESHWORK_HOME; null if none could. */
export function homeNotice(path: string): string | null {
  const risk = homeRisk(path);
  return risk === null ? null : riskNotice(path, risk);
}

export function riskNotice(path: string, risk: HomeRisk): string {
  const remedy =
    risk.remedy === null
      ? `run \`${cliCommand('down')}\`, move it into a folder of your own, and name that with --home or MESHWORK_HOME`
      : `run \`${risk.remedy}\``;
  return `${risk.what}, and so can replace MESHWORK_HOME (${path}) with this node's key and settings: ${remedy}`;
}

/**
 * Finds another account that could replace MESHWORK_HOME, now or once it is made; null if there is
 * none. Anyone who may write to a parent folder can rename its entries, except in a sticky folder
 * such as /tmp, where only owners can.
 */
export function homeRisk(path: string): HomeRisk | null {
  const uid = process.getuid?.() ?? ROOT_UID;
  const real = realPath(path);
  for (const folder of new Set([...withParents(path), ...withParents(real)])) {
    const stats = ifThere(() => statSync(folder), NO_ACCESS);
    if (stats === null) continue;

    const isHome = folder === path || folder === real;
    const risk = riskOfOwner(folder, stats, uid, isHome) ?? riskOfMode(folder, stats, uid, isHome);
    if (risk !== null) return risk;
  }
  return null;
}

function riskOfOwner(folder: string, stats: Stats, uid: number, isHome: boolean): HomeRisk | null {
  if ([uid, ROOT_UID, UNMAPPED_UID].includes(stats.uid)) return null;

  const remedy = isHome ? `sudo chown -R ${uid} ${quoted(folder)}` : null;
  return { what: `account ${stats.uid} owns ${folder}`, remedy };
}

function riskOfMode(folder: string, stats: Stats, uid: number, isHome: boolean): HomeRisk | null {
  const hasBit = (bit: number): boolean => (stats.mode & bit) !== 0;
  if (hasBit(STICKY) && !isHome) return null;

  const chmod = stats.uid === uid ? 'chmod' : 'sudo chmod';
  if (hasBit(WRITABLE_BY_ALL))
    return {
      what: `every account may write to ${folder}`,
      remedy: `${chmod} o-w ${quoted(folder)}`,
    };
  if (hasBit(WRITABLE_BY_GROUP) && isSharedGroup(stats.gid, uid))
    return {
      what: `group ${stats.gid} may write to ${folder}`,
      remedy: `${chmod} g-w ${quoted(folder)}`,
    };
  return null;
}

/** Resolves symbolic links, also in a path whose last names do not exist yet. */
function realPath(path: string): string {
  const real = ifThere(() => realpathSync(path), NO_ACCESS);
  if (real !== null) return real;

  const above = dirname(path);
  return above === path ? path : join(realPath(above), basename(path));
}

/**
 * Whether the group has other members than this account and root. Outside Linux, that is assumed.
 */
function isSharedGroup(gid: number, uid: number): boolean {
  // macOS keeps its accounts elsewhere, and has them all in one group.
  if (!system.hasAccountFiles) return true;

  const accounts = fieldsOfLines('/etc/passwd').map(([name, , id, primaryGid]) => ({
    name,
    id,
    primaryGid,
  }));
  const groups = fieldsOfLines('/etc/group').map(([, , id, members = '']) => ({ id, members }));
  const group = groups.find(({ id }) => id === String(gid));
  // The group may come from a directory service such as LDAP. There, a user's private group has the
  // user's number.
  if (group === undefined) return gid !== uid;

  const trusted = new Set(
    accounts.filter(({ id }) => [uid, ROOT_UID].includes(Number(id))).map(({ name }) => name),
  );
  const listed = group.members.split(',').filter((name) => name !== '');
  const byPrimaryGroup = accounts
    .filter((one) => one.primaryGid === group.id)
    .map(({ name }) => name);
  return [...listed, ...byPrimaryGroup].some((name) => !trusted.has(name));
}

function fieldsOfLines(file: string): string[][] {
  const text = textIn(file, NO_ACCESS) ?? '';
  return text.split('\n').map((line) => line.split(':'));
}
