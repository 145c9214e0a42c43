// What keeps a node working when nobody attends to its machine. A node finds it out when it is asked.
import { z } from 'zod';
import { localesSchema, OS_NAMES } from './facts.ts';

export const UPKEEP_TEXT_CHARS_MAX = 500;
export const MISSING_GROUPS_MAX = 16;

const text = z.string().max(UPKEEP_TEXT_CHARS_MAX);

export const upkeepSchema = z.object({
  /** The account of the daemon. */
  account: text,
  /** What starts and ends the daemon. */
  life: z.enum([
    'from_boot',
    'from_login_at_screen',
    'not_lingering',
    'not_enabled',
    'killed_at_logout',
    'by_hand',
    'by_hand_until_logout',
  ]),
  /** The groups that the account of the jobs has now, and the jobs lack. */
  missing_groups: z.array(text).max(MISSING_GROUPS_MAX),
  /** The uid of the `systemd --user` that starts the daemon without these groups, or null. */
  outdated_manager: z.int().nonnegative().nullable(),
  /** Why the lock against sleep is refused; null unless the machine may then fall asleep. */
  sleep_refusal: text.nullable(),
  /** What the node's own `doctor` finds, if one of its disks is nearly full. */
  full_disk: text.optional(),
  os: z.enum(OS_NAMES),
  /** Empty if they are not known, or if the node runs no commands of others. */
  locales: localesSchema,
});
export type Upkeep = z.infer<typeof upkeepSchema>;
