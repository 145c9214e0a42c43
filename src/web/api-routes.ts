// The requests that the page of `meshwork ui` sends, and how its server answers them.
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { KIB, MeshError, namesOf, nothingRun, sharedRuns, withoutShims } from '../util/index.ts';
import type { ApiClient, ApplyReport, Check, JobRecord, Target } from '../client/types.ts';
import { environmentOf, jobTemplateOf } from '../client/job-spec.ts';
import { NO_IO } from '../client/job-session.ts';
import { STATS_PERIOD_MS } from '../jobs/rules/stats/stats-text.ts';
import { Feed } from './feed.ts';
import type { Output, Requests, Act, ActResult, Invite, JobDetails } from './api-types.ts';
import { rowOf, escapeDeep } from './job-row.ts';

/** The most output in one answer. If the page has missed more, it gets only the end. */
const OUTPUT_BYTES_MAX = 256 * KIB;
const INVITE_MS = 600_000;
const PATHS_SHOWN_MAX = 8;

export type Connect = () => Promise<ApiClient>;
export type Examine = () => Promise<readonly Check[]>;
export type Handler = (question: unknown) => Promise<object>;

/**
 * A job's id is not checked here. A user may type any into the address, and the daemon says what is
 * wrong with it.
 */
const job = z.string();

const actSchema = z.object({
  job,
  action: z.enum(['cancel', 'again', 'apply', 'undo']),
  seen: z.string(),
  path: z.string().optional(),
  consent: z.string().optional(),
});

/**
 * Hashes all that "Run again" would run, so that the server can check that the page has shown the
 * same.
 */
const digestOf = ({ command, again }: JobRecord): string =>
  createHash('sha256')
    .update(JSON.stringify([command, again?.cwd, again?.node, again?.timeout_ms, again?.activated]))
    .digest('hex');

/** Makes a handler that answers only the questions that fit the schema. */
const checked =
  <Question>(
    schema: z.ZodType<Question>,
    answer: (question: Question) => Promise<object>,
  ): Handler =>
  async (question) => {
    const parsed = schema.safeParse(question);
    if (parsed.success) return answer(parsed.data);
    throw new MeshError(
      'bad_argument',
      'the page has asked something that is not understood; nothing was done',
    );
  };

/**
 * Answers the requests of the page.
 * @param api gives the connection to the daemon
 */
export function createHandlers(
  api: Connect,
  examine: Examine,
): Readonly<Record<keyof Requests, Handler>> {
  const feed = new Feed(api);
  // The page asks when a node comes or goes, so checks that began before would be out of date.
  const freshChecks = sharedRuns(examine);
  return {
    changes: checked(z.object({ version: z.int() }), ({ version }) => feed.changes(version)),
    job: checked(z.object({ job }), async (question) => detailsOf(await api(), question.job)),
    output: checked(z.object({ job, offset: z.int().nonnegative().optional() }), async (question) =>
      readOutput(await api(), question.job, question.offset),
    ),
    diff: checked(z.object({ job }), async (question) => diffOf(await api(), question.job)),
    act: checked(actSchema, async (question) => escapeDeep(await act(await api(), question))),
    invite: async () => invite(await api()),
    stats: async () =>
      escapeDeep(await (await api()).call('stats', { period_ms: STATS_PERIOD_MS, cwd: null })),
    health: async () => ({ checks: escapeDeep(await freshChecks()) }),
  };
}

async function detailsOf(api: ApiClient, id: string): Promise<JobDetails> {
  const record = await api.call('job', { job: id });
  return { record: escapeDeep(record), row: rowOf(record, Date.now()), digest: digestOf(record) };
}

async function diffOf(api: ApiClient, id: string): Promise<Requests['diff']['answer']> {
  return escapeDeep(await api.call('diff', { job: id, cwd: '/' }));
}

async function invite(api: ApiClient): Promise<Invite> {
  const made = await api.call('invite', { ttl_ms: INVITE_MS, admin: false });
  return escapeDeep({ token: made.token, seconds: made.expires_in_s, notices: made.notices });
}

/** @param askedOffset the offset to read from; without it, only the end of the output is read */
async function readOutput(
  api: ApiClient,
  id: string,
  askedOffset: number | undefined,
): Promise<Output> {
  const record = askedOffset === undefined ? await api.call('job', { job: id }) : null;
  // Output of earlier attempts may be counted, too, so only a single attempt is read from near its
  // end.
  const outputBytes = record?.attempts === 1 ? record.stdout_bytes + record.stderr_bytes : 0;
  const offset = askedOffset ?? Math.max(0, outputBytes - OUTPUT_BYTES_MAX);

  let kept = Buffer.alloc(0);
  const onBytes = (bytes: Uint8Array): void =>
    void (kept = Buffer.concat([kept, bytes]).subarray(-OUTPUT_BYTES_MAX));
  const read = await api.logs({ job: id, stream: 'merged', offset, follow: false }, { onBytes });

  const { attempt, next_offset: nextOffset, ended: hasEnded } = read;
  const isCut = nextOffset - kept.length > (askedOffset ?? 0);
  return { base64: kept.toString('base64'), attempt, nextOffset, hasEnded, isCut };
}

async function act(
  api: ApiClient,
  { job: id, action, seen, path, consent }: Act,
): Promise<ActResult> {
  if (action === 'again') return { job: await runAgain(api, id, seen), lines: [] };

  if (action === 'cancel') {
    await api.call('cancel', { job: id });
    return { job: id, lines: ['The job was asked to end.'] };
  }

  if (action === 'undo') {
    const answer = await api.call('undo', { job: id, cwd: '/', consent });
    if ('consent' in answer) return { job: id, lines: [], question: answer };
    return { job: id, lines: linesOf(answer, 'Taken back', 'Not taken back') };
  }

  const paths = path === undefined ? {} : { paths: [path] };
  const applied = await api.call('apply', { job: id, ...paths });
  return { job: id, lines: linesOf(applied, 'Applied', 'In conflict') };
}

function linesOf(
  { changes, notices }: ApplyReport,
  doneLabel: string,
  failedLabel: string,
): string[] {
  const line = (what: string, paths: readonly string[]): string[] =>
    paths.length === 0 ? [] : [`${what}: ${namesOf(paths, paths.length, PATHS_SHOWN_MAX)}`];
  const lines = [
    ...line(doneLabel, changes.returned),
    ...line('Deleted', changes.deleted),
    ...line(failedLabel, changes.conflicts),
    ...notices,
  ];
  return lines.length === 0 ? ['No file was changed.'] : lines;
}

/** The variables that activating a virtual environment sets. */
function variablesOf(
  activated: NonNullable<JobRecord['again']>['activated'],
): Record<string, string> {
  if (activated === undefined) return {};
  const { variable, folder } = activated;
  return {
    [variable]: folder,
    PATH: `${folder}/bin:${withoutShims(process.env)['PATH'] ?? '/usr/bin:/bin'}`,
  };
}

/**
 * Submits a job again. The command and folder come from this node's record, since another node
 * could forge them.
 * @param seen the digest of the record that the page has shown
 */
async function runAgain(api: ApiClient, id: string, seen: string): Promise<string> {
  const { local_node: self } = await api.call('status', {});
  const { records } = await api.call('watch', { node: self, since_ms: 0, only: id });
  const own = records.find(({ origin_id: origin }) => origin === self);

  if (own?.again === undefined) {
    const why = 'it was submitted at another node, or with input or options that are not kept';
    throw nothingRun('refused', `job ${id} can't be run again from here: ${why}`);
  }
  if (digestOf(own) !== seen)
    throw nothingRun('refused', `job ${id} is not what this page shows: reload the page`);

  const { command, again } = own;
  const template = jobTemplateOf({
    cwd: again.cwd,
    submitter: 'page',
    target: targetOfRerun(own, self),
    timeout_ms: again.timeout_ms,
    // The job goes on without this process.
    durable: true,
    ...environmentOf([], process.env, ''),
    requires: {},
    sync: {},
  });
  const io = { ...NO_IO, variables: variablesOf(again.activated) };
  const result = await api.submit({ ...template, command: { kind: 'line', line: command } }, io)
    .result;
  return result.job_id;
}

function targetOfRerun({ again, executed_on_id: ranOn }: JobRecord, self: string): Target {
  const named = again?.node ?? null;
  if (named !== null) return { kind: 'node', node: named };

  // The record does not say which rules placed the job. Unless it ran elsewhere, the kind `bash` is
  // taken, which keeps commands that are not heavy here, while `any` sends them.
  return ranOn === null || ranOn === self ? { kind: 'bash' } : { kind: 'any' };
}
