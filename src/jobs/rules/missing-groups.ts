import type { Upkeep } from '../../protocol/mesh/upkeep.ts';
import { namesOf } from '../../util/index.ts';

/**
 * Null if jobs have all groups of their account.
 * @param restart the command that restarts that node
 */
export function explainMissingGroups(
  { missing_groups: groups, outdated_manager: uid }: Upkeep,
  restart: string,
): { readonly text: string; readonly remedy: string } | null {
  if (groups.length === 0) return null;
  const lack = `jobs lack the group${groups.length === 1 ? '' : 's'} ${namesOf(groups)}, which their account has now`;
  if (uid === null)
    return {
      text: `${lack}. Restart the node from a new login, while no job runs`,
      remedy: restart,
    };
  return {
    text: `${lack}: systemd keeps the groups that it began with. Reboot, or restart the account's services, which ends its jobs and its desktop`,
    remedy: `sudo systemctl restart user@${uid}.service`,
  };
}
