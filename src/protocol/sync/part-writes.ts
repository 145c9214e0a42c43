import { z } from 'zod';
import { jobIdSchema } from '../jobs/jobs.ts';

export const WRITING_PARTS_MAX = 10_000;

export const writingPartSchema = z.object({
  job: jobIdSchema,
  /** Some of its units have run once more, and may have written their files anew. */
  isRepeated: z.boolean(),
});
export type WritingPart = z.infer<typeof writingPartSchema>;

/** A file that would have had another fate in one run of the whole suite, or may have had. */
export interface WriteClash {
  /**
   * `deleted` and `replaced`: a part did that to what another had written. `deleted older`: a part
   * deleted a link or a copy from before the run. Another part may have made it anew with the same
   * content and time, which no round takes for a change.
   */
  readonly kind: 'deleted' | 'replaced' | 'deleted older';
  /** Relative to the project's root. */
  readonly path: string;
}

export interface PartWrites {
  readonly clash: WriteClash | null;
  /** One of the files that the parts have changed; null if there is none. */
  readonly changedPath: string | null;
  /** One of those that differ from what they were, and that no round has brought. */
  readonly changedOnlyHere: string | null;
}
