// The steps by which an admin node installs its build of meshwork on another node. They are sent as
// questions (job-query.ts), also between different protocols (../frozen.ts).
import { z } from 'zod';
import { KIB } from '../../util/index.ts';

/** Small enough that heartbeats are not held up behind a piece of the package on a slow link. */
export const UPGRADE_PIECE_BYTES_MAX = 96 * KIB;
export const UPGRADE_MESSAGE_CHARS_MAX = 2000;

const sha256 = z.string().regex(/^[0-9a-f]{64}$/);
/** Chosen by the sender. It tells the steps of one upgrade from those of another. */
const id = z.uuid();

/**
 * `pending`: take the next step, or ask again. `refused`: nothing changed. `went_back`: the new
 * daemon failed.
 */
export const upgradeAnswerSchema = z.object({
  kind: z.literal('upgrade'),
  outcome: z.enum(['pending', 'upgraded', 'same', 'newer', 'refused', 'went_back', 'failed']),
  /** A phrase for people, shown after the node's name. */
  message: z.string().max(UPGRADE_MESSAGE_CHARS_MAX),
});
export type UpgradeResult = Omit<z.infer<typeof upgradeAnswerSchema>, 'kind'>;

export const upgradeStepSchema = z.discriminatedUnion('step', [
  /** `build` is the hash of the package's folder `dist`. */
  z.object({
    step: z.literal('offer'),
    id,
    version: z.string().regex(/^[\w.+-]{1,64}$/),
    build: sha256,
  }),
  z.object({
    step: z.literal('part'),
    id,
    bytes: z.base64().max((UPGRADE_PIECE_BYTES_MAX / 3) * 4),
  }),
  /** `sha256` covers all pieces. The node restarts after its answer. */
  z.object({ step: z.literal('install'), id, sha256 }),
  z.object({ step: z.literal('result'), id }),
]);
export type UpgradeStep = z.infer<typeof upgradeStepSchema>;

/**
 * The result that the installing process reports to its node's daemon. `by` is the admin's node.
 */
export const upgradeEndSchema = upgradeAnswerSchema
  .omit({ kind: true })
  .extend({ id, by: z.string().max(64) });
export type UpgradeEnd = z.infer<typeof upgradeEndSchema>;
