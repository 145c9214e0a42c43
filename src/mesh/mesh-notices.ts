import { DAY_MS, type NodeId, cliCommand } from '../util/index.ts';
import { adminsOf, type TrustSet } from './rules/trust/trust-set.ts';

/**
 * When to warn that a membership ends. Long grants are renewed earlier, unless no admin is there to
 * do so.
 */
const EXPIRY_WARNING_MS = 3 * DAY_MS;

/**
 * Warns if this membership was revoked (`reportedBy` is a member that says so), has ended or ends
 * soon; else null.
 */
export function expiryNotice(
  trust: TrustSet,
  self: NodeId,
  nowWallMs: number,
  reportedBy: string | null = null,
): string | null {
  if (trust.revoked.has(self) || reportedBy !== null) {
    const who = reportedBy === null ? '' : `, says ${reportedBy}`;
    const remedy = `\`${cliCommand('leave')}\` gives it a new key, with which a new token (\`meshwork invite\`) lets it in again`;
    return `this node was revoked in its mesh${who}: it may do nothing there any more. ${remedy}`;
  }

  const member = trust.members.get(self);
  if (member === undefined) {
    return `this node is no member of its mesh any more: the time that it was let in for has ended. A new token of an admin (\`meshwork invite\`) and \`${cliCommand('join')}\` bring it back`;
  }

  const { expiresWallMs: endsMs } = member;
  return endsMs === null || endsMs - nowWallMs > EXPIRY_WARNING_MS ? null : expiryText(endsMs);
}

export const expiryText = (endsWallMs: number): string =>
  `this node is a member until ${new Date(endsWallMs).toISOString().slice(0, 10)}; admins that it is linked with renew that by themselves`;

export function noAdminNotice(trust: TrustSet): string | null {
  if (adminsOf(trust).length > 0) return null;
  const remedy = `\`${cliCommand('leave')}\` makes this node a mesh of its own, which can`;
  return `this mesh has no admin any more: nobody can invite or revoke. ${remedy}`;
}
