// Entries of the journals from which a daemon restores its jobs after a restart. First come those
// of `MESHWORK_HOME/jobs/origin.journal`, one per line. Entries of unknown jobs are skipped.
import { z } from 'zod';
import { jobRecordSchema, SHOWN_COMMAND_CHARS_MAX } from './job-record.ts';
import {
  clientEnvironmentSchema,
  jobSpecSchema,
  locksField,
  NESTING_MAX,
  PATH_CHARS_MAX,
} from './job-spec.ts';
import {
  ancestorsField,
  attemptResultSchema,
  ATTEMPTS_MAX,
  attemptShape,
  jobIdSchema,
  leaseIdSchema,
  outcomeSchema,
} from './jobs.ts';
import { meshIdSchema, nodeIdSchema } from '../mesh/trust.ts';

const texts = z.array(z.string().max(4096)).max(ATTEMPTS_MAX);
const count = z.int().nonnegative();
/** Milliseconds since 1970 on this node's clock, for retention and for people. */
const at_ms = z.number();
/** The mesh in which a job was submitted. A stored entry may lack it. */
const mesh = meshIdSchema.optional();

/**
 * The values of `--env` and of the environment are left out here: a file of their own has them
 * until the job ends.
 */
const values_apart = z.literal(true).optional();

/** Where an attempt was placed. `instance` identifies the runner process on that node. */
const placeEntrySchema = z.strictObject({
  node: nodeIdSchema,
  name: z.string().max(63),
  lease: leaseIdSchema,
  instance: z.string().max(64),
  cwd: z.string().max(PATH_CHARS_MAX),
  route: z.string().max(8192),
  tools: z.record(z.string(), z.strictObject({ here: z.string(), there: z.string() })),
  sync_ms: z.number().nonnegative().default(0),
});
export type PlaceEntry = z.infer<typeof placeEntrySchema>;

/**
 * Set if a node has not shown what it can do: the try was lost, or its disk was nearly full. It is
 * stored as a part of the outcome.
 */
const mishapSchema = z.object({
  mishap: z.enum(['lost', 'disk']).optional(),
  /** The kind of the doubt for which it runs again, see `src/commands/rules/doubts.ts`. */
  doubt: z.string().max(64).optional(),
  /** It failed while the link at the project's path waited for a dialog of macOS. */
  dialog: z.literal(true).optional(),
  /** It has passed, but has skipped so many tests. */
  skipped: z.number().optional(),
  /** Its node had passed the command before, but now seems to lack something. */
  may_lack: z.literal(true).optional(),
});

/** A first try that has failed on another node, so that its job runs here again. */
const failedTrySchema = z.strictObject({
  attempt: attemptShape.attempt,
  node: nodeIdSchema,
  name: z.string().max(63),
  /** That of its checks, which may differ from that of its line. */
  outcome: outcomeSchema.and(mishapSchema),
  /** A hash of the project's lockfiles at that time. */
  lockfiles: z.string().max(64),
  /** Only earlier releases have written this. */
  held: z.enum(['own', 'shared']).optional(),
  /** Names the paths that came home while it ran and were not taken back; null if there are none. */
  kept: z.string().max(4096).nullable(),
});
export type FailedTry = z.infer<typeof failedTrySchema>;

const ofAttempt = <E extends string, Shape extends z.ZodRawShape>(e: E, shape: Shape) =>
  z.strictObject({ e: z.literal(e), ...attemptShape, ...shape });

export const originEntrySchema = z.discriminatedUnion('e', [
  /**
   * The full state of an unfinished job. Written when the job is submitted, and when the journal is
   * rewritten.
   */
  ofAttempt('open', {
    mesh,
    submitted_ms: z.number(),
    spec: jobSpecSchema,
    parent: jobIdSchema.nullable(),
    nesting: count,
    place: placeEntrySchema.nullable(),
    queue_ms: z.number().nonnegative(),
    /** A text for each attempt that was lost. */
    reruns: texts,
    /** The nodes of those attempts. */
    avoided: z.array(nodeIdSchema).max(ATTEMPTS_MAX),
    /** The place of the last of them. */
    lost_at: placeEntrySchema.nullable(),
    failed_try: failedTrySchema.optional(),
    notices: texts,
    cancel_asked: z.boolean(),
    /** Size of stdin, once its end was handed over; null before. */
    stdin_bytes: count.nullable(),
    /** Output of earlier attempts that the client got. */
    stdout_before: count,
    stderr_before: count,
    /** The submitter's environment. Kept only for jobs that can start without their client. */
    environment: clientEnvironmentSchema.optional(),
    values_apart,
  }),
  /** Written before `job.start` is sent. */
  ofAttempt('started', { place: placeEntrySchema, queue_ms: z.number().nonnegative() }),
  /** The executor did not start the attempt, so the job waits again. */
  ofAttempt('requeued', {}),
  /** The outcome is unknown and another attempt follows. */
  ofAttempt('rerun', {
    /** The executor said that no outcome will come. */
    over: z.boolean(),
    text: z.string().max(4096),
    stdout_before: count,
    stderr_before: count,
  }),
  /** A first try has failed, and the job waits for its second try. */
  z.strictObject({
    e: z.literal('tried'),
    job: jobIdSchema,
    failed_try: failedTrySchema,
    stdout_before: count,
    stderr_before: count,
  }),
  z.strictObject({ e: z.literal('cancel'), job: jobIdSchema }),
  z.strictObject({
    e: z.literal('detached'),
    job: jobIdSchema,
    environment: clientEnvironmentSchema.optional(),
    values_apart,
  }),
  z.strictObject({ e: z.literal('stdin_ended'), job: jobIdSchema, bytes: count }),
  /** `parent` is written only when the journal is rewritten, which drops the job's `open`. */
  z.strictObject({
    e: z.literal('finished'),
    record: jobRecordSchema,
    parent: jobIdSchema.optional(),
  }),
  /** Replaces an earlier `finished`, because the outcome or a notice came late. */
  z.strictObject({ e: z.literal('late'), record: jobRecordSchema }),
  /** The outcome is unknown, so the executor is asked once it is back. */
  ofAttempt('loose', {
    place: placeEntrySchema,
    /** The executor is then told to end the attempt. */
    unwanted: z.boolean(),
  }),
  /** The origin expects no further report about an attempt that was `loose`. */
  ofAttempt('settled', {}),
  /** The record of a finished job was deleted, for its age or because there were too many. */
  z.strictObject({ e: z.literal('dropped'), job: jobIdSchema, at_ms, mesh }),
]);
export type OriginEntry = z.infer<typeof originEntrySchema>;
export type OpenEntry = Extract<OriginEntry, { e: 'open' }>;
export type DroppedEntry = Extract<OriginEntry, { e: 'dropped' }>;

/**
 * Entries of `jobs/executor.journal`: what an executor must know of its attempts after a restart of
 * its daemon.
 */
export const attemptEntrySchema = z.discriminatedUnion('e', [
  /** Written before the runner gets the attempt. */
  ofAttempt('started', {
    mesh,
    from: nodeIdSchema,
    /** The attempt runs in the background. */
    durable: z.boolean(),
    cwd: z.string().max(PATH_CHARS_MAX),
    command: z.string().max(SHOWN_COMMAND_CHARS_MAX),
    instance: z.string().max(64),
    nesting: z.int().min(0).max(NESTING_MAX),
    cpus: z.number().nonnegative(),
    memory_bytes: z.number().nonnegative(),
    parent: jobIdSchema.nullable(),
    /** The attempt whose slot this one borrows. */
    lender: z.strictObject(attemptShape).nullable(),
    slotless: z.literal(true).optional(),
    standby: z.literal(true).optional(),
    ...ancestorsField,
    ...locksField,
    reconnect_ms: z.number().positive().optional(),
    unrecorded: z.boolean().optional(),
    at_ms,
  }),
  ofAttempt('detached', {}),
  // `changes` is not used. It is written as null, since 2.1.0 needs it after a failed upgrade.
  ofAttempt('ended', { ...attemptResultSchema.shape, changes: z.unknown().optional(), at_ms }),
  /** The origin has stored the end. */
  ofAttempt('acked', {}),
  /** The output was deleted. Only this entry remains of the attempt. */
  ofAttempt('dropped', { at_ms, mesh }),
]);
/**
 * The journal lacks entries for the runner process `instance`, so attempts not listed here may have
 * run in it.
 */
export const gapEntrySchema = z.strictObject({
  e: z.literal('lacking'),
  instance: z.string().max(64),
});
export type GapEntry = z.infer<typeof gapEntrySchema>;
export type AttemptEntry = z.infer<typeof attemptEntrySchema>;
