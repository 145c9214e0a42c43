// Short items of a batch travel in groups. A group is one job, which runs its items one after the
// other in one slot. Each item has an id of its own, which follows from the group's id and the
// item's place in it.
import { type JobId, ULID_ALPHABET } from '../../util/index.ts';

export const GROUP_ITEMS_MAX = 128;
/** Items that usually take longer than this are not grouped, however slow the link. */
export const ITEM_MS_MAX = 1000;
/** Lower bounds of the two limits of `groupLimits`. */
export const GROUP_MS_MIN = 1000;
const SLOW_ITEM_MS_MIN = 250;

/**
 * A group ends early if its items take much longer than its batch expected, and the rest go back to
 * the batch. An item that runs for `slowMs` is the last one, so that the others need not wait for
 * it. None begins after `groupMs`.
 */
export const groupLimits = (
  items: number,
  itemMs = 0,
): { readonly slowMs: number; readonly groupMs: number } => ({
  slowMs: Math.max(SLOW_ITEM_MS_MIN, 4 * itemMs),
  groupMs: Math.max(GROUP_MS_MIN, 1.5 * items * itemMs),
});

/**
 * Where an id holds the item's index: right after the ULID's time, so that a short prefix tells
 * items apart.
 */
const INDEX_AT = 10;
const INDEX_END = 12;
const GROUP_MARKER = 'ZZ';

const withIndex = (job: JobId, indexChars: string): JobId =>
  `${job.slice(0, INDEX_AT)}${indexChars}${job.slice(INDEX_END)}` as JobId;

/**
 * The id of the group that a job would be an item of. It also makes the id of a new group from any
 * new id.
 */
export const groupIdOf = (job: JobId): JobId => withIndex(job, GROUP_MARKER);

export function itemIdOf(group: JobId, index: number): JobId {
  const { length } = ULID_ALPHABET;
  return withIndex(
    group,
    ULID_ALPHABET.charAt(Math.floor(index / length)) + ULID_ALPHABET.charAt(index % length),
  );
}

export const itemIndexOf = (item: JobId): number =>
  ULID_ALPHABET.indexOf(item.charAt(INDEX_AT)) * ULID_ALPHABET.length +
  ULID_ALPHABET.indexOf(item.charAt(INDEX_AT + 1));

/**
 * Each script of `doctor --try` begins with this prefix, which is an executor's only way to
 * recognise such a job.
 */
export const TRIAL_PREFIX = ': meshwork doctor --try;';
const TRIAL_COMMAND = new RegExp(`^\\W*sh\\W+c\\W+${TRIAL_PREFIX}`);

/** The first line of each job that a spread build runs on another node. */
export const COMPILE_JOB_TITLE = '# meshwork compiles for a spread build';

/**
 * Job lists show the items of an ended group, and the group itself (its `group` is its own id) only
 * if its items' outcomes are unknown. They show no ended job of `doctor --try`, and of a spread
 * build only the job that runs the user's command.
 */
export const isListed = (record: {
  job: JobId;
  group?: JobId | undefined;
  command: string;
  session?: string | undefined;
  state: string;
  reason: string | null;
}): boolean => {
  if (record.command.startsWith(COMPILE_JOB_TITLE)) return false;
  if (record.state !== 'finished') return true;
  if (record.session === 'doctor' || TRIAL_COMMAND.test(record.command)) return false;
  const isGroup = record.group === record.job;
  return !isGroup || record.reason === 'unknown' || record.reason === 'lost';
};
