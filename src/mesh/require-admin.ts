import { namesOf, type NodeId, cliCommand, nothingChanged } from '../util/index.ts';
import { adminsOf, type TrustSet } from './rules/trust/trust-set.ts';

interface NamedMembers {
  readonly trust: TrustSet;
  nameOf(node: NodeId): string;
}

/**
 * @throws MeshError `not_permitted` unless `self` is an admin
 * @param action completes its text "only an admin can …"
 */
export function requireAdmin(mesh: NamedMembers, self: NodeId, action: string): void {
  const admins = adminsOf(mesh.trust);
  if (admins.includes(self)) return;
  const names = namesOf(admins.map((node) => mesh.nameOf(node)));
  const who =
    names === ''
      ? `, and none is left in this mesh: \`${cliCommand('leave')}\` makes this node the admin of a new one`
      : ` (${names})`;
  throw nothingChanged('not_permitted', `only an admin can ${action}${who}`);
}

/** @param members the names of the members that are no admins */
export function secondAdminAdvice([member]: readonly string[]): string {
  if (member === undefined) return `\`${cliCommand('invite --admin')}\` lets another one in`;
  return `\`${cliCommand(`promote ${member}`)}\` makes ${member} an admin, too`;
}
