import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { apiHelloSchema, apiRequestSchema } from '../../../src/protocol/control-requests.ts';
import { helloRefusalSchema, helloSchema } from '../../../src/protocol/mesh/hello.ts';
import { queryMessageSchema } from '../../../src/protocol/jobs/job-query.ts';
import { jobMessageSchema } from '../../../src/protocol/jobs/jobs.ts';
import { LATER_FIELDS } from '../../../src/protocol/version.ts';
import { memberMessageSchema } from '../../../src/protocol/mesh/membership.ts';
import {
  pairHeadSchema,
  pairReplySchema,
  pairRequestSchema,
} from '../../../src/protocol/mesh/pairing.ts';
import { fromRunnerSchema, toRunnerSchema } from '../../../src/protocol/runner.ts';
import { trustMessageSchema } from '../../../src/protocol/mesh/trust.ts';
import { treeMessageSchema } from '../../../src/protocol/sync/tree-session.ts';

/**
 * What nodes of the first release say and understand, and what fronts, daemon and runner of that
 * release do.
 */
const FIRST_RELEASE = {
  hello: '1bf89f53d301a68c',
  pair: '074d0310cd12ead4',
  trust: '1260ae7d60a0cb18',
  member: '549e9fa1a0239e15',
  query: 'd39915058a1da88b',
  job: '2333545e07198667',
  // Unlike the first release, `runner.run` allows `log_bytes_max: 0`. Earlier runners must refuse
  // that, and do.
  runner: '3098c27a9e63e403',
  api: 'e52bc789dc56fe7b',
  ws: '33a80d4814b57c9f',
};

/**
 * Later fields between fronts, daemon and runner, each optional: `message:way.to.the.field`, or
 * `method:…`.
 */
const LATER_HERE: readonly string[] = [
  'request:params.stdin_stream',
  'request:params.force',
  'request:params.purge',
  'request:params.gives_up',
  'request:params.proves',
  'request:params.term_ms',
  'request:params.name',
  'request:params.passing_peers',
  'request:params.paths',
  'apply:params.cwd',
  'request:params.spec.sync.live',
  'request:params.spec.sync.handed_over',
  'request:params.spec.batch',
  'request:params.spec.sole',
  'request:params.spec.of_map',
  'request:params.spec.named_env',
  'request:params.spec.context',
  'request:params.spec.ports',
  'request:params.spec.shell',
  'request:params.spec.typed',
  'request:params.spec.from_mcp',
  'request:params.spec.unrecorded',
  'request:params.spec.group',
  'request:params.spec.locks',
  'request:params.spec.in_home',
  'request:params.spec.serves',
  'request:params.spec.forward',
  'runner.ended:lost',
  'runner.ended:items',
  'runner.read:until',
  'runner.run:items',
  'runner.cancel:signal',
  'runner.run:launch',
  'runner.run:keeps_leftovers',
  'runner.run:links',
  'request:params.spec.keeps_leftovers',
];
/** Later fields of the hello, which is made for the version of the other side. */
const LATER_IN_HELLO: readonly string[] = ['own_paths', 'homes', 'daemon'];
/** Later requests of fronts. */
const LATER_METHODS = new Set<unknown>([
  'classify',
  'run_in_place',
  'ran_long',
  'unmark',
  'circumstances',
  'writes_open',
  'writes_part_ended',
  'writes_judge',
  'writes_close',
  'split_offer',
  'environment',
  'doctor',
  'upkeep',
  'signal',
  'leave_as_copy',
  'promote',
  'revoke',
  'drain',
  'upgrade',
  'upgrade_ended',
  'reach',
  'passing_project',
  'workspaces_check',
  'tree_root',
  'undo',
  'diff',
  'ports',
  'steer',
  'watch',
]);
/**
 * Later questions between nodes, and their answers: nodes of the first release are not asked them.
 */
const LATER_QUESTIONS = new Set<unknown>([
  'forget',
  'only_copies',
  'tools',
  'tree_root',
  'drain',
  'stranded',
  'steer',
  'watch',
  'upgrade',
  'containers',
  'upkeep',
]);
/** Later reasons for a refusal, which answer only requests with a later field. */
const LATER_REASONS = new Set<unknown>(['locked']);
/** Later messages between nodes, which only links of a later version carry, and of the runner. */
const LATER_MESSAGES = new Set<unknown>([
  'ws.gone',
  'ws.back',
  'ws.expect',
  'ws.tree',
  'ws.taken',
  'ws.filled',
  'ws.channel',
  'job.items',
  'runner.items',
  'runner.waits',
  'runner.steer',
  'runner.steered',
]);

const FAMILIES: Record<keyof typeof FIRST_RELEASE, readonly z.ZodType[]> = {
  hello: [helloSchema, helloRefusalSchema],
  pair: [pairHeadSchema, pairRequestSchema, pairReplySchema],
  trust: [trustMessageSchema],
  member: [memberMessageSchema],
  job: [jobMessageSchema],
  query: [queryMessageSchema],
  runner: [toRunnerSchema, fromRunnerSchema],
  api: [apiHelloSchema, apiRequestSchema],
  ws: [treeMessageSchema],
};

/**
 * Hash of what is accepted, as JSON Schema, but for fields that came later; refinements (hashes,
 * counts of keys) have no place in it.
 */
function shapeOf(schemas: readonly z.ZodType[]): string {
  const shapes = schemas.map((schema) =>
    z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' }),
  );
  const known = shapes.map((shape) => withoutLater(shape, ''));
  return createHash('sha256').update(JSON.stringify(known, inOrder)).digest('hex').slice(0, 16);
}

/** @param message the `t` of the message that `shape` lies in, with the way to it */
function withoutLater(shape: unknown, message: string, request: unknown = null): unknown {
  if (Array.isArray(shape)) {
    const known = shape.filter(
      (item: { properties?: Record<string, { const?: unknown }> } | null) => {
        const { method, kind, t } = item?.properties ?? {};
        const isLater = LATER_METHODS.has(method?.const) || LATER_QUESTIONS.has(kind?.const);
        return !isLater && !LATER_REASONS.has(item) && !LATER_MESSAGES.has(t?.const);
      },
    );
    return known.map((item) => withoutLater(item, message));
  }
  if (typeof shape !== 'object' || shape === null) return shape;
  const { properties, ...rest } = shape as { properties?: Record<string, { const?: unknown }> };
  const others = Object.fromEntries(
    Object.entries(rest).map(([name, value]) => [name, withoutLater(value, message)]),
  );
  if (properties === undefined) return others;
  const type = properties['t']?.const;
  const at = typeof type === 'string' ? `${type}:` : message;
  const called = properties['method']?.const ?? request;
  const ways = [at, at.replace('request', String(called))];
  const kept = Object.entries(properties).filter(
    ([name]) => !ways.some((way) => LATER.has(way + name)),
  );
  return {
    ...others,
    properties: Object.fromEntries(
      kept.map(([name, value]) => [name, withoutLater(value, `${at}${name}.`, called)]),
    ),
  };
}

const LATER = new Set([
  ...LATER_HERE,
  ...LATER_IN_HELLO,
  ...Object.values(LATER_FIELDS).flatMap((fields) =>
    Object.entries(fields).flatMap(([type, names]) => names.map((name) => `${type}:${name}`)),
  ),
]);

/**
 * In which order a schema names its keys, and what it says for TypeScript alone, changes no
 * message.
 */
function inOrder(key: string, value: unknown): unknown {
  if (key === 'required' && Array.isArray(value)) return value.toSorted();
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const ignored = new Set(['readOnly', 'additionalProperties']);
  const entries = Object.entries(value).filter(
    ([name, of]) => !ignored.has(name) || typeof of === 'object',
  );
  return Object.fromEntries(entries.toSorted(([one], [other]) => (one < other ? -1 : 1)));
}

const HOW = `A message changed. Nodes of the first release must go on understanding it: a new field is optional, and has an
entry in LATER_FIELDS of src/protocol/version.ts, by which those nodes do not get it. Nothing that they send may be refused.`;

test('without its later fields each message is as in the first release', () => {
  const shapes = Object.fromEntries(
    Object.entries(FAMILIES).map(([family, schemas]) => [family, shapeOf(schemas)]),
  );
  expect(shapes, HOW).toEqual(FIRST_RELEASE);
});
