// Validates "orders", the daemon's requests to the runner, without zod, which would take most of
// the runner's memory. A test compares these checks with the schemas in protocol/runner.ts.
import { isJobId, isTable, type JobId, parseJson } from '../../util/index.ts';
import type { ItemEnd, Outcome, RunResult } from '../../protocol/jobs/jobs.ts';
import type { RunnerRefused, RunnerRun, ToRunner } from '../../protocol/runner.ts';
import type { Steering } from '../../protocol/jobs/steering.ts';

type Fields = Readonly<Record<string, unknown>>;
type Check<T> = (value: unknown) => value is T;
type Checks<T> = { readonly [K in keyof T]-?: Check<T[K]> };
type Table = Readonly<Record<string, Check<unknown>>>;
type Kinds<T, K extends keyof T> = {
  readonly [V in T[K] & string]: Checks<Omit<Extract<T, Record<K, V>>, K>>;
};

const ORDER_CHARS_MAX = 40;

const check =
  <T>(test: (value: unknown) => boolean): Check<T> =>
  (value): value is T =>
    test(value);

const isFields = check<Fields>(isTable);
const isText = check<string>((value) => typeof value === 'string' && !value.includes('\0'));
const isNonEmptyText = check<string>((value) => isText(value) && value !== '');
const isFlag = check<boolean>((value) => typeof value === 'boolean');
const isJob = check<JobId>((value) => typeof value === 'string' && isJobId(value));
const isTexts = check<Record<string, string>>(
  (value) => isFields(value) && Object.values(value).every(isText),
);
const intAtLeast = (least: number) =>
  check<number>((value) => Number.isSafeInteger(value) && Number(value) >= least);
const isCode = check<number>((value) => intAtLeast(0)(value) && value <= 255);
const oneOf = <T extends string>(...words: readonly T[]) =>
  check<T>((value) => words.some((word) => word === value));
const orNull = <T>(some: Check<T>) => check<T | null>((value) => value === null || some(value));
const orAbsent = <T>(some: Check<T>) =>
  check<T | undefined>((value) => value === undefined || some(value));
const listOf = <T>(each: Check<T>, least: number) =>
  check<T[]>((value) => Array.isArray(value) && value.length >= least && value.every(each));
const hasFields = (value: unknown, checks: Table): boolean =>
  isFields(value) && Object.entries(checks).every(([name, each]) => each(value[name]));
const objectWith = <T>(checks: Checks<T> & Table) => check<T>((value) => hasFields(value, checks));
/**
 * Checks a value of one of several kinds. The field `tag` tells the kinds apart, and each has its
 * own fields.
 */
const tagged = <T, K extends keyof T & string>(tag: K, kinds: Kinds<T, K>) =>
  check<T>((value) =>
    Object.entries<Table>(kinds).some(([kind, checks]) =>
      hasFields(value, { [tag]: oneOf(kind), ...checks }),
    ),
  );

const isCommand = tagged<RunnerRun['command'], 'kind'>('kind', {
  line: { line: isNonEmptyText },
  argv: { argv: listOf(isText, 1) },
});
const isSize = objectWith({ columns: intAtLeast(1), rows: intAtLeast(1) });
const isUser = objectWith({
  uid: intAtLeast(0),
  gid: intAtLeast(0),
  groups: listOf(intAtLeast(0), 0),
});
const isSteering = tagged<Steering, 'act'>('act', {
  look: { asks_reading: orAbsent(isFlag) },
  type: { typist: isText, count: intAtLeast(1), keys: isText },
  resize: { size: isSize, redraw: isFlag },
  leave: {},
  suspend: {},
  stop: {},
  continue: {},
  withdraw: {},
});
const keyFields = { job: isJob, attempt: intAtLeast(1) };

const isOrder = tagged<ToRunner, 't'>('t', {
  'runner.connect': { key: isText },
  'runner.run': {
    ...keyFields,
    command: isCommand,
    env: isTexts,
    umask: intAtLeast(0),
    timeout_ms: orNull(intAtLeast(1)),
    merge: isFlag,
    terminal: orNull(isSize),
    durable: isFlag,
    cwd: isNonEmptyText,
    stdin_stream: orNull(intAtLeast(1)),
    stdout_stream: orNull(intAtLeast(1)),
    stderr_stream: orNull(intAtLeast(1)),
    window_bytes: intAtLeast(1),
    output_bytes_max: orNull(intAtLeast(0)),
    log_bytes_max: intAtLeast(0),
    contain: isFlag,
    keeps_leftovers: orAbsent(isFlag),
    links: orAbsent(listOf(objectWith({ path: isNonEmptyText, real: isNonEmptyText }), 0)),
    user: orNull(isUser),
    items: orAbsent(objectWith({ commands: listOf(isCommand, 1), halts: isFlag })),
    launch: orAbsent(
      objectWith({
        folder: isNonEmptyText,
        command: isCommand,
        env: isTexts,
        change_list: orAbsent(isNonEmptyText),
      }),
    ),
  },
  'runner.cancel': { ...keyFields, signal: orAbsent(oneOf('SIGINT', 'SIGHUP', 'SIGTERM')) },
  'runner.read': {
    ...keyFields,
    stream: oneOf('stdout', 'stderr', 'merged'),
    offset: intAtLeast(0),
    follow: isFlag,
    until: orAbsent(intAtLeast(0)),
    holds: isFlag,
    stream_id: intAtLeast(1),
    window_bytes: intAtLeast(1),
  },
  'runner.park': keyFields,
  'runner.detach': keyFields,
  'runner.acknowledge': keyFields,
  'runner.drop': keyFields,
  'runner.resume_stdin': { ...keyFields, stream_id: intAtLeast(1) },
  'runner.resize': { ...keyFields, size: isSize },
  'runner.steer': { ...keyFields, id: intAtLeast(1), steering: isSteering },
  'runner.stop': {},
});

/** @returns the request; a refusal to send back if it is not understood; or why it is malformed */
export function parseOrder(json: string): ToRunner | RunnerRefused | string {
  const value = parseJson(json);
  if (isOrder(value)) return value;
  if (value === undefined) return 'it sent a control message that is not JSON';
  if (!isFields(value)) return 'it sent a control message that is no object';
  const { t, job, attempt, stream_id } = value;
  if (!isText(t)) return 'it sent a control message without a kind';
  return {
    t: 'runner.refused',
    order: t.slice(0, ORDER_CHARS_MAX),
    job: isJob(job) ? job : null,
    attempt: keyFields.attempt(attempt) ? attempt : null,
    stream_id: intAtLeast(1)(stream_id) ? stream_id : null,
  };
}

const endFields = { code: orNull(isCode), signal: orNull(isText) };
const itemFields = {
  outcome: tagged<Outcome, 'kind'>('kind', {
    exited: { code: isCode },
    signaled: { signal: isText },
    timeout: endFields,
    cancelled: { ...endFields, in_time: orAbsent(isFlag) },
    spawn_failed: { message: isText },
    unknown: { message: isText },
  }),
  stdout_bytes: intAtLeast(0),
  stderr_bytes: intAtLeast(0),
  duration_ms: check<number>((value) => typeof value === 'number' && value >= 0),
};
const isResult = objectWith<RunResult>({
  ...itemFields,
  truncated: isFlag,
  lost: orAbsent(isFlag),
  left_running: intAtLeast(0),
  got_keys: orAbsent(isFlag),
  items: orAbsent(listOf(objectWith<ItemEnd>(itemFields), 0)),
});

/**
 * Reads the result from the last record of an output log.
 * @returns null if it is no result
 */
export function parseResult(json: string): RunResult | null {
  const value = parseJson(json);
  return isResult(value) ? value : null;
}
