// Schemas of the tools' results, which clients check. Unknown fields are allowed: later versions
// may add some.
import { z } from 'zod';
import { REPORTED_LOAD_NAMES } from '../../protocol/mesh/load-fields.ts';
import { fieldSchema } from '../../protocol/jobs/job-record.ts';
import {
  JOB_REASONS,
  JOB_STATES,
  mapFields,
  RESULT_FIELDS,
  type ResultType,
} from '../../protocol/jobs/result-fields.ts';
import { jsonSchemaOf } from '../tool.ts';
import type { JsonDocument } from './shown-text.ts';

const count = z.number();
const text = z.string();
const texts = z.array(text);
const errorShape = z.looseObject({ code: text, message: text });

const resultSchema = (shape: z.ZodRawShape): JsonDocument =>
  jsonSchemaOf(z.looseObject(shape), 'output');

const changes = z
  .looseObject({
    returned: texts,
    deleted: texts,
    conflicts: texts.describe(
      'Changed on two sides and not merged: an edit made here stayed, or the later one. `meshwork apply JOB PATH` takes the other.',
    ),
    held_back: texts.describe('Not applied here: that takes `meshwork apply JOB`.'),
    left_there: z
      .array(z.looseObject({ path: text, files: count, bytes: count }))
      .describe('Files that are on that machine only; a notice says how to get them.'),
    ignored: z
      .record(text, count)
      .optional()
      .describe('How many git-ignored files, not listed, were written in each folder.'),
    ignored_deleted: z.record(text, count).optional(),
    more: z
      .record(text, count)
      .optional()
      .describe('How many there are of each beyond what is listed.'),
  })
  .describe("What changed in the project's files here, paths relative to its root.");

/**
 * The schema for each type in RESULT_FIELDS. Unlike a job record's, they limit no lengths: escaping
 * lengthens text.
 */
const TYPES: Partial<Record<ResultType, z.ZodType>> = {
  flag: z.boolean(),
  integer: count,
  count,
  bytes: count,
  ms: count,
  notices: texts,
  state: z.enum(JOB_STATES),
  reason: z.enum(JOB_REASONS),
  changes,
  ports: z.array(
    z.looseObject({ port: count, port_there: count, node: text, leads: z.enum(['there', 'here']) }),
  ),
  tools: z.record(text, z.looseObject({ here: text, there: text })),
};

const detail = text.optional().describe('Of an unfinished job: why it waits, or what it does.');

const runShape = {
  ...mapFields(RESULT_FIELDS, (field) => {
    // All other types are texts.
    const schema = fieldSchema(field, TYPES[field.type] ?? text);
    return field.about === undefined ? schema : schema.describe(field.about);
  }),
  stdout: text,
  stderr: text,
  changes,
  success: z.boolean().nullable(),
  job_id: text.nullable(),
  detail,
  error: errorShape
    .optional()
    .describe('Why meshwork did not run it, or cannot know how it ended.'),
  next: text
    .optional()
    .describe('Of a job that goes on: what to call. Do not start the command again.'),
};

const failure = z.looseObject({ name: text, file: text, node: text, message: text, rerun: text });
const tests = z
  .looseObject({ passed: count, failed: count, skipped: count, failures: z.array(failure) })
  .optional()
  .describe('Of a split suite: its counts, and the first failures. rerun runs one alone, here.');

export const runSchema = resultSchema({ ...runShape, tests });

const batchEntry = z
  .looseObject(runShape)
  .partial()
  .extend({
    command: text,
    index: count
      .optional()
      .describe('Place in commands, from 0; given where results are left out.'),
  })
  .describe(
    'A run object with its command. In large batches the less telling fields are left out.',
  );

export const batchSchema = resultSchema({
  notices: texts,
  succeeded: count,
  failed: count,
  wall_ms: count,
  ran_on: z.record(text, count).describe('How many commands ran on each machine.'),
  routes: z.record(text, text).optional(),
  unfinished: count.optional().describe('Commands that go on in the background: see their job_id.'),
  results_left_out: count.optional(),
  next: text.optional().describe('What to call for the unfinished ones. Do not start them again.'),
  results: z.array(batchEntry),
  error: errorShape.optional(),
});

const jobShape = {
  notices: runShape.notices,
  state: runShape.state.nullable(),
  return_code: runShape.return_code,
  success: z.boolean().nullable(),
  reason: runShape.reason,
  job_id: text.nullable(),
  command: text.optional(),
  executed_on: text.nullable().optional(),
  detail,
  queue_position: count.nullable().optional(),
  changes: changes.optional(),
  ports: runShape.ports,
  error: errorShape.optional(),
};

export const cancelSchema = resultSchema({
  ...jobShape,
  ended: count.optional().describe('For a list: how many of its jobs have ended now.'),
  jobs: z.array(z.looseObject({ job_id: text })).optional(),
  jobs_left_out: count.optional(),
});

export const jobOutputSchema = resultSchema({
  ...jobShape,
  tests,
  offset: count.optional().describe('Of the first byte of output.'),
  next_offset: count.nullable().describe('Read on from here.'),
  at_end: z
    .boolean()
    .optional()
    .describe('True when all output has been read and the job has ended.'),
  output: text,
  last_lines: text.optional().describe('The end of the output, if `output` is an earlier piece.'),
  next: text.optional().describe('What to call for the rest.'),
});

const shelfShape = {
  notices: runShape.notices,
  job_id: text.nullable(),
  error: errorShape.optional(),
};

export const jobDiffSchema = resultSchema({
  ...shelfShape,
  git: texts.describe('What the job did to branches and stashes.'),
  files: z.array(
    z.looseObject({
      path: text,
      state: z.enum(['applied', 'held', 'conflict', 'undone']),
      patch: text,
    }),
  ),
  files_left_out: count.optional(),
  next_offset: count.optional(),
  next: text.optional().describe('What to call for the rest.'),
});

export const jobUndoSchema = resultSchema({
  ...shelfShape,
  changes: changes
    .optional()
    .describe('returned: put back. deleted: removed. conflicts: not taken back.'),
});

export const jobListSchema = resultSchema({
  notices: texts,
  jobs: z.array(
    z.looseObject({
      job_id: text,
      state: runShape.state,
      command: text,
      cwd: text.nullable().describe('Where it was submitted.'),
      session: text.nullable(),
      own: z.boolean().optional().describe('The caller has submitted it.'),
      executed_on: text.nullable(),
      return_code: count.nullable(),
      reason: runShape.reason,
      detail,
    }),
  ),
  jobs_left_out: count,
  error: errorShape.optional(),
});

const nodeShape = z.looseObject({
  id: text,
  name: text,
  state: z.enum(['alive', 'suspect', 'dead', 'left']),
  reachable: z.boolean(),
  age_ms: count.nullable(),
  os: text.nullable(),
  arch: text.nullable(),
  cores: count.nullable(),
  slots: count.nullable(),
  ...Object.fromEntries(REPORTED_LOAD_NAMES.map((name) => [name, count.nullable()])),
  status: z.enum(['healthy', 'overloaded', 'unreachable']),
  capabilities: texts.optional(),
  labels: z.record(text, text).optional(),
  addresses: texts.optional(),
  version: text.nullable(),
  mismatch: text.optional(),
  needs_upgrade: z.literal(true).optional(),
  roles: texts,
});

export const statusSchema = resultSchema({
  mesh_id: text.nullable(),
  local_node: text.nullable(),
  daemon_pid: count.nullable(),
  notices: texts,
  nodes: z.array(nodeShape),
  nodes_left_out: count.optional(),
  nearby: z.array(z.looseObject({ address: text })),
  error: errorShape.optional(),
});

export const explainSchema = resultSchema({
  notices: texts,
  class: z.enum(['bound', 'light', 'heavy', 'other']).nullable(),
  class_reason: text,
  tools: texts,
  would_run_on: text.nullable(),
  would_run_on_id: text.nullable(),
  route: text,
  candidates: z.array(
    z.looseObject({
      id: text,
      name: text,
      score_s: count,
      terms: z.record(text, count),
      chosen: z.boolean(),
    }),
  ),
  candidates_left_out: count.optional(),
  rejected: z.array(
    z.looseObject({
      id: text,
      name: text,
      reasons: z.array(z.looseObject({ code: text, text: text })),
    }),
  ),
  rejected_left_out: count.optional(),
  error: errorShape.optional(),
});
