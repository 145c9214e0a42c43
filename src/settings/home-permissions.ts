// Checks whether another account could replace MESHWORK_HOME, which holds the node's key.
import { ownCommand } from '../util/index.ts';
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ifThere, UNSEEN } from '../platform/if-there.ts';
import { withParents } from '../platform/with-parents.ts';
import { system } from '../platform/system/this-system.ts';

const ROOT_UID = 0;
/** Linux shows this owner where a container knows no name for the real one, as for folders of its host. */
const UNMAPPED_UID = 65_534;
const STICKY = 0o1000;
const BY_GROUP = 0o020;
const BY_ALL = 0o002;

/** A folder through which another account could replace MESHWORK_HOME. */
export interface HomeRisk {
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
      ? `run \`${ownCommand('down')}\`, move it into a folder of your own, and name that with --home or MESHWORK_HOME`
      : `run \`${risk.remedy}\``;
  return `${risk.what}, and so can replace MESHWORK_HOME (${path}) with this node's key and settings: ${remedy}`;
}

/**
 * Looks for another account that could replace MESHWORK_HOME, now or once it is made; null if there is none. Who may
 * write to a folder above it can rename what is in there, except that in a sticky one such as /tmp only owners can.
 */
export function homeRisk(path: string): HomeRisk | null {
  const uid = process.getuid?.() ?? ROOT_UID;
  const real = realPath(path);
  for (const folder of new Set([...withParents(path), ...withParents(real)])) {
    const stats = ifThere(() => statSync(folder), UNSEEN);
    if (stats === null) continue;
    const isHome = folder === path || folder === real;
    if (![uid, ROOT_UID, UNMAPPED_UID].includes(stats.uid)) {
      const remedy = isHome ? `sudo chown -R ${uid} '${folder}'` : null;
      return { what: `account ${stats.uid} owns ${folder}`, remedy };
    }
    if ((stats.mode & STICKY) !== 0 && !isHome) continue;
    const sudo = stats.uid === uid ? '' : 'sudo ';
    if ((stats.mode & BY_ALL) !== 0)
      return { what: `every account may write to ${folder}`, remedy: `${sudo}chmod o-w '${folder}'` };
    if ((stats.mode & BY_GROUP) !== 0 && isShared(stats.gid, uid))
      return { what: `group ${stats.gid} may write to ${folder}`, remedy: `${sudo}chmod g-w '${folder}'` };
  }
  return null;
}

/** Also of a path whose last parts do not exist yet. */
function realPath(path: string): string {
  const above = dirname(path);
  return ifThere(() => realpathSync(path), UNSEEN) ?? (above === path ? path : join(realPath(above), basename(path)));
}

/** Whether the group has other members than this account and root. Outside Linux, that is assumed. */
function isShared(gid: number, uid: number): boolean {
  // macOS keeps its accounts elsewhere, and has them all in one group.
  if (!system.hasAccountFiles) return true;
  const lines = (file: string): string[][] =>
    (ifThere(() => readFileSync(file, 'utf8'), UNSEEN) ?? '').split('\n').map((line) => line.split(':'));
  const accounts = lines('/etc/passwd');
  const trusted = new Set(accounts.filter(([, , id]) => [uid, ROOT_UID].includes(Number(id))).map(([name]) => name));
  const group = lines('/etc/group').find(([, , id]) => id === String(gid));
  // Of accounts that a directory service knows, those with a group of their own have its number.
  if (group === undefined) return gid !== uid;
  const members = (group[3] ?? '').split(',').filter((name) => name !== '');
  return (
    members.some((name) => !trusted.has(name)) ||
    accounts.some(([name, , , primary]) => primary === String(gid) && !trusted.has(name))
  );
}
