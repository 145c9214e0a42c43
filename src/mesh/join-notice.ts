// What a user is told after this node has joined a mesh.
import type { TrustedNode } from './rules/trust/trust-set.ts';
import type { Role } from '../protocol/trust.ts';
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
  if (mode === 'commands' && allow.length === 0) {
    return 'nobody may run commands here yet: exec.mode is "commands" and exec.allow names none';
  }
  const listed = (member: NoticeMember): boolean =>
    accept === 'members' ||
    accept.includes(member.node) ||
    member.roles.some((role) => accept.includes(role));
  const names = others
    .filter((member) => member.roles.includes('submit') && listed(member))
    .map(({ name }) => name);
  const later =
    accept === 'members'
      ? 'every later member'
      : `later members that exec.accept names (${accept.join(', ')})`;
  const who = [...names, later].join(', ').replace(/, (?=(every )?later )/, ' and ');
  const what = mode === 'commands' ? 'the commands that exec.allow names' : 'anything';
  return `${who} can now run ${what} here as user ${account}. To limit that, see docs/security.md`;
}
