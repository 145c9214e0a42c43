import type { TrustedNode } from './rules/trust/trust-set.ts';
import type { Role } from '../protocol/mesh/trust.ts';
import type { Config } from '../settings/config-schema.ts';

type NoticeMember = Pick<TrustedNode, 'node' | 'roles'> & { readonly name: string };

export interface JoinNoticeOptions {
  readonly roles: readonly Role[];
  readonly others: readonly NoticeMember[];
  readonly exec: Pick<Config['exec'], 'accept' | 'mode' | 'allow'>;
  readonly slots: Config['slots'];
  readonly account: string;
}

const ONLY_SUBMITS = 'nobody may run commands here; this node only submits';

/**
 * Tells people who may run what here now that this node has joined a mesh, and how to limit that.
 */
export function joinNotice({ roles, others, exec, slots, account }: JoinNoticeOptions): string {
  const { accept, mode, allow } = exec;
  if (!roles.includes('run') || accept === 'none' || mode === 'off' || slots === 0)
    return ONLY_SUBMITS;
  if (mode === 'commands' && allow.length === 0)
    return 'nobody may run commands here yet: exec.mode is "commands" and exec.allow names none';

  const what = mode === 'commands' ? 'the commands that exec.allow names' : 'anything';
  return `${whoIsAccepted(others, accept)} can now run ${what} here as user ${account}. To limit that, see docs/security.md`;
}

function whoIsAccepted(
  members: readonly NoticeMember[],
  accept: Exclude<Config['exec']['accept'], 'none'>,
): string {
  const isAccepted = ({ node, roles }: NoticeMember): boolean =>
    accept === 'members' || accept.includes(node) || roles.some((role) => accept.includes(role));
  const present = members.filter((member) => member.roles.includes('submit') && isAccepted(member));

  const later =
    accept === 'members'
      ? 'every later member'
      : `later members that exec.accept names (${accept.join(', ')})`;
  if (present.length === 0) return later;
  return `${present.map(({ name }) => name).join(', ')} and ${later}`;
}
