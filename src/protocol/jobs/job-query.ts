// Requests ("questions") to another node, mostly about its jobs, on the link's control socket. Only
// nodes with the role `submit` or `admin` get answers.
import { z } from 'zod';
import { onlyCopiesSchema, TREES_REPORTED_MAX } from '../sync/only-copies.ts';
import { projectKeySchema } from '../sync/tree-session.ts';
import { CONTAINERS_MAX, containerSearchSchema, foundContainerSchema } from './containers.ts';
import { PATH_CHARS_MAX } from './job-spec.ts';
import { jobRecordSchema, wallMsSchema } from './job-record.ts';
import { JOBS_LISTED_MAX } from '../limits.ts';
import { factsSchema } from '../mesh/facts.ts';
import {
  attemptShape,
  jobIdSchema,
  streamIdSchema,
  TOOL_CHARS_MAX,
  TOOLS_WANTED_MAX,
} from './jobs.ts';
import { steeredSchema, steeringSchema } from './steering.ts';
import { STREAM_CREDIT_BYTES_MAX } from '../streams/stream-mux.ts';
import { nodeIdSchema } from '../mesh/trust.ts';
import { upgradeAnswerSchema, upgradeStepSchema } from '../mesh/upgrade.ts';
import { upkeepSchema } from '../mesh/upkeep.ts';

const prefix = z.string().regex(/^[0-9A-HJKMNP-TV-Z]{4,26}$/);
/** `merged`: both, in the order in which they were read from the pipes. */
export const LOG_STREAMS = ['stdout', 'stderr', 'merged'] as const;
export type LogStream = (typeof LOG_STREAMS)[number];

/** A node keeps a sample of its load for every ten seconds of a day. */
export const LOAD_SAMPLE_S = 10;
export const LOAD_SAMPLES_MAX = 8640;
/** Seconds since 1970, percent of the processor, percent of the memory, and slots in use. */
const loadSampleSchema = z.tuple([z.number(), z.number(), z.number(), z.number()]);
export type LoadSample = z.infer<typeof loadSampleSchema>;
const reportedLoadSchema = z.object({
  samples: z.array(loadSampleSchema).max(LOAD_SAMPLES_MAX),
  on_battery: z.boolean(),
});
export type LoadHistoryReport = z.infer<typeof reportedLoadSchema>;

/**
 * Asks for the jobs that are unfinished, or ended since a time on the asked node's clock. The
 * newest come first.
 */
export const watchShape = {
  since_ms: wallMsSchema,
  /** For the next page: only jobs with smaller ids. */
  before: z.string().max(26).optional(),
  only: z.string().max(26).optional(),
  /** Also asks for the load of the last so many seconds. */
  samples_s: z.int().positive().optional(),
};

/** The answer has the kind of its question, unless a comment says that it has records. */
export const jobQuestionSchema = z.discriminatedUnion('kind', [
  /**
   * Answered with `records` of jobs submitted or run there, unfinished first. Without `all`, few
   * finished ones.
   */
  z.object({ kind: z.literal('list'), all: z.boolean() }),
  /**
   * Answered with `records` whose ids begin with `prefix`. If such a job was dropped, `dropped_ms`
   * says when.
   */
  z.object({ kind: z.literal('find'), prefix }),
  /** Sent to the origin. Answered with the job once it has finished, or after `wait_ms`. */
  z.object({ kind: z.literal('wait'), job: jobIdSchema, wait_ms: z.int().min(0).max(60_000) }),
  /** Sent to the origin or, if that can't be reached, to the executor. Answered with the job. */
  z.object({ kind: z.literal('cancel'), job: jobIdSchema }),
  /**
   * Sent to an executor. Output from `offset` on goes into the asker's bulk stream; the answer
   * comes at its end.
   */
  z.object({
    kind: z.literal('read'),
    ...attemptShape,
    stream: z.enum(LOG_STREAMS),
    offset: z.int().nonnegative(),
    follow: z.boolean(),
    stream_id: streamIdSchema,
    window_bytes: z.int().positive().max(STREAM_CREDIT_BYTES_MAX),
  }),
  /** Sent to an executor. */
  z.object({ kind: z.literal('steer'), ...attemptShape, steering: steeringSchema }),
  /** Answered with `records`, `now_ms` and, if asked for, `load`. */
  z.object({ kind: z.literal('watch'), ...watchShape }),
  /**
   * The asker leaves for good. Answered without records once its jobs, output and files are gone.
   */
  z.object({
    kind: z.literal('forget'),
    /** Trees with only copies stay, unless the asker gives these up. */
    gives_up: z.boolean(),
  }),
  /** Which files exist only in the asker's trees there. */
  z.object({ kind: z.literal('only_copies') }),
  /** Where the shared tree of this project of the asker lies there. */
  z.object({ kind: z.literal('tree_root'), project: projectKeySchema }),
  /** Look afresh for these programs, which a command needs. The answer is as in the facts. */
  z.object({
    kind: z.literal('tools'),
    names: z.array(z.string().min(1).max(TOOL_CHARS_MAX)).max(TOOLS_WANTED_MAX),
  }),
  /** Sent by an admin: take no new jobs of others (`drain`), or take them again. */
  z.object({ kind: z.literal('drain'), drain: z.boolean() }),
  /** How many jobs that wait there could only run on this node. */
  z.object({ kind: z.literal('stranded'), node: nodeIdSchema }),
  /** Sent to an executor. Asks for those that still run. */
  z.object({ kind: z.literal('containers'), ...attemptShape, search: containerSearchSchema }),
  /** Sent by an admin. */
  z.object({ kind: z.literal('upgrade'), step: upgradeStepSchema }),
  z.object({ kind: z.literal('upkeep') }),
]);
export type JobQuestion = z.infer<typeof jobQuestionSchema>;
export type ReadQuestion = Extract<JobQuestion, { kind: 'read' }>;
export type SteerQuestion = Extract<JobQuestion, { kind: 'steer' }>;
export type WatchQuestion = Extract<JobQuestion, { kind: 'watch' }>;
export type DrainQuestion = Extract<JobQuestion, { kind: 'drain' | 'stranded' }>;
export type PlainQuestion = Exclude<
  JobQuestion,
  | DrainQuestion
  | { kind: 'read' | 'steer' | 'forget' | 'only_copies' | 'tools' | 'tree_root' | 'upgrade' }
  | { kind: 'containers' | 'upkeep' }
>;

/**
 * How a read ended. It stops at a gap of dropped output. If it starts in a gap, both offsets lie
 * after that gap.
 */
export const logReadSchema = z.object({
  from: z.int().nonnegative(),
  /** Where to read on. Lies beyond the bytes that came if a gap follows them. */
  next_offset: z.int().nonnegative(),
  /** The attempt has ended, and nothing follows `next_offset`. */
  ended: z.boolean(),
});
export type LogRead = z.infer<typeof logReadSchema>;

export const jobAnswerSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('records'),
    records: z.array(jobRecordSchema).max(JOBS_LISTED_MAX),
    more: z.int().nonnegative(),
    /** For a list: how many jobs of each origin the node has, those in `records` included. */
    totals: z
      .array(z.object({ origin: nodeIdSchema, jobs: z.int().nonnegative() }))
      .max(JOBS_LISTED_MAX)
      .optional(),
    dropped_ms: wallMsSchema.nullable(),
    now_ms: wallMsSchema.optional(),
    load: reportedLoadSchema.optional(),
  }),
  z.object({ kind: z.literal('read'), read: logReadSchema }),
  z.object({ kind: z.literal('steer'), steered: steeredSchema }),
  /** `changed`: false if the node was in the requested state already. */
  z.object({ kind: z.literal('drain'), changed: z.boolean() }),
  z.object({ kind: z.literal('stranded'), jobs: z.int().nonnegative() }),
  z.object({
    kind: z.literal('only_copies'),
    trees: z.array(onlyCopiesSchema).max(TREES_REPORTED_MAX).readonly(),
  }),
  /** `root` is the tree's real path; null if there is no tree. */
  z.object({
    kind: z.literal('tree_root'),
    root: z.string().max(PATH_CHARS_MAX).startsWith('/').nullable(),
  }),
  z.object({ kind: z.literal('tools'), tools: factsSchema.shape.tools }),
  z.object({
    kind: z.literal('containers'),
    containers: z.array(foundContainerSchema).max(CONTAINERS_MAX),
  }),
  upgradeAnswerSchema,
  z.object({ kind: z.literal('upkeep'), upkeep: upkeepSchema }),
  z.object({
    kind: z.literal('error'),
    code: z.string().max(64),
    message: z.string().max(2000),
    /** The size of the log, if a read began past its end. */
    log_bytes: z.int().nonnegative().optional(),
  }),
]);
export type JobAnswer = z.infer<typeof jobAnswerSchema>;

const id = z.int().positive();
export const queryMessageSchema = z.discriminatedUnion('t', [
  z.object({ t: z.literal('query.ask'), id, question: jobQuestionSchema }),
  z.object({ t: z.literal('query.answer'), id, answer: jobAnswerSchema }),
  /** The asker has gone, so a `wait` or a followed `read` can stop. */
  z.object({ t: z.literal('query.drop'), id }),
]);
export type QueryMessage = z.infer<typeof queryMessageSchema>;
