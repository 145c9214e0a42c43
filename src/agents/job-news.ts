import { readFileSync } from 'node:fs';
import { append, hasCode, isTable, nullOn, parseJson } from '../util/index.ts';
import { pause, waitUntil } from '../platform/pause.ts';
import { type ApiClient, connectNextDaemon } from '../client/api-client.ts';
import { resolveHome, type Home } from '../client/home-paths.ts';
import { jobTemplateOf, sessionOfAgent, withoutSubagent } from '../client/job-spec.ts';
import { SEEN_KEPT_MS, SeenEnds } from '../client/seen-ends.ts';
import type { JobRecord } from '../client/types.ts';
import { newsText } from './job-news-text.ts';

/**
 * If a hook exits with this code, Claude Code passes the hook's stderr to the model, and lets the
 * model go on.
 */
const EXIT_WAKE = 2;
/**
 * The longest time that `claude -p` is kept from exiting. A job may be an undetected server, which
 * never ends.
 */
const STOP_WAIT_MS_MAX = 600_000;
/**
 * How long to wait for a tool call that may report the same end. Only a killed MCP server leaves
 * its marker longer.
 */
const READING_MS_MAX = 30_000;
const POLL_MS = 250;
/**
 * Finds job ids. Each level of JSON quoting adds backslashes, so ids with extra ones are just a
 * command's output.
 */
const JOB_ID = /job_id(\\*)": ?\\*"(\w+)/g;

/**
 * Waits for jobs of a `PostToolUse` or `Stop` event, and reports their ends on stderr.
 * @returns the exit code
 */
export async function reportEndedJobs(env: NodeJS.ProcessEnv): Promise<number> {
  const event = parseJson(readFileSync(0, 'utf8'));
  if (!isTable(event)) {
    process.stderr.write(
      'meshwork: stdin holds no JSON of a hook. Claude Code calls `meshwork claude-news` by itself\n',
    );
    return 1;
  }

  // `claude -p` blocks on PostToolUse hooks and exits after the model's turn, so there only the
  // Stop hook waits. In any other session only the PostToolUse hook does.
  const isStop = event['hook_event_name'] === 'Stop';
  const isPrintMode = env['CLAUDE_CODE_ENTRYPOINT'] === 'sdk-cli';
  if (isStop !== isPrintMode) return 0;
  const watch = isStop
    ? watchOfSession(String(event['session_id']))
    : watchOfCall(event['tool_response']);

  const home = resolveHome(undefined, env);
  const api = await connectNextDaemon(home).catch(nullOn('daemon_not_running'));
  if (api === null) return 0;

  try {
    const news = await waitForNews(api, home, watch);
    if (news.length === 0) return 0;
    process.stderr.write(await newsText(api, news));
    return EXIT_WAKE;
  } catch (error) {
    // The daemon was stopped, or has another protocol, so no news will come.
    if (hasCode(error, 'lost', 'protocol_mismatch')) return 0;
    throw error;
  } finally {
    api.close();
  }
}

interface Watch {
  readonly covers: (record: JobRecord) => boolean;
  readonly waitMsMax: number;
}

function watchOfSession(sessionId: string): Watch {
  const own = sessionOfAgent('claude', sessionId);
  return {
    covers: ({ session = '' }) => withoutSubagent(session) === own,
    waitMsMax: STOP_WAIT_MS_MAX,
  };
}

function watchOfCall(response: unknown): Watch {
  const found = [...JSON.stringify(response ?? '').matchAll(JOB_ID)];
  const [fewestBackslashes] = found.map(([, backslashes]) => backslashes).toSorted();
  const ids = found.flatMap(([, backslashes, id = '']) =>
    backslashes === fewestBackslashes ? id : [],
  );
  return { covers: ({ job }) => ids.some((id) => job.startsWith(id)), waitMsMax: Infinity };
}

/** Waits until the jobs of one tool call have ended. Returns those that nobody has reported yet. */
async function waitForNews(api: ApiClient, home: Home, watch: Watch): Promise<JobRecord[]> {
  const jobsByCall = await unreportedJobsByCall(api, home, watch);
  const ended = await firstCallToEnd(api, jobsByCall, performance.now() + watch.waitMsMax);

  const isBeingRead = (record: JobRecord): boolean => endsSeenBy(home, record).isReading;
  await waitUntil(() => !ended.some(isBeingRead), POLL_MS, READING_MS_MAX);

  const claimReport = (record: JobRecord): boolean => endsSeenBy(home, record).mark(record.job);
  return ended.filter(claimReport);
}

/** The background jobs that will end, or have ended unseen, in one list for each tool call. */
async function unreportedJobsByCall(
  api: ApiClient,
  home: Home,
  watch: Watch,
): Promise<JobRecord[][]> {
  const { jobs } = await api.call('jobs', { all: true });
  const watchedCalls = new Set(jobs.filter(watch.covers).map(callOf));
  // A group's own record names itself as `group`, and is left out.
  const watched = jobs.filter(
    (record) =>
      watchedCalls.has(callOf(record)) && record.background && record.group !== record.job,
  );

  const byCall = new Map<string, JobRecord[]>();
  for (const record of watched) {
    const isRecent = Date.now() - record.submitted_ms < SEEN_KEPT_MS;
    if (!isRecent || endsSeenBy(home, record).has(record.job)) continue;
    if (record.state !== 'finished' && (await isServer(api, record))) continue;
    append(byCall, callOf(record), record);
  }
  return [...byCall.values()];
}

const endsSeenBy = (home: Home, { session = '' }: JobRecord): SeenEnds =>
  new SeenEnds(home, withoutSubagent(session));

/**
 * Identifies the tool call that started a job, so that the jobs of one `parallel_execute` are
 * reported together.
 */
const callOf = ({ batch, job }: JobRecord): string => batch ?? job;

async function isServer(
  api: ApiClient,
  { command, cwd, again, ports = [] }: JobRecord,
): Promise<boolean> {
  const folder = again?.cwd ?? cwd ?? '/';
  const template = jobTemplateOf({
    cwd: folder,
    env: {},
    submitter: 'hook',
    requires: {},
    sync: null,
  });
  const spec = { ...template, command: { kind: 'line', line: command } } as const;
  const classified = await api.call('classify', { spec }).catch(nullOn('bad_config'));

  // Besides known servers (`serves`), a job counts if a tunnel leads to a port that it listens on.
  // A test suite may listen on a port, too, but it ends, so a heavy command does not count as a
  // server.
  return (
    classified?.serves ??
    (classified?.class !== 'heavy' && ports.some(({ leads }) => leads === 'there'))
  );
}

/**
 * Waits until all jobs of one call have ended. Gives up at `untilMs`, or when Claude Code has
 * ended.
 */
async function firstCallToEnd(
  api: ApiClient,
  jobsByCall: readonly JobRecord[][],
  untilMs: number,
): Promise<JobRecord[]> {
  const parentAtStart = process.ppid;
  const polling = new AbortController();

  const endOf = async (records: readonly JobRecord[]): Promise<JobRecord[]> => {
    const ends: JobRecord[] = [];
    for (const { job } of records) ends.push(await api.call('wait', { job, wait_ms: null }));
    return ends;
  };
  const giveUp = async (): Promise<JobRecord[]> => {
    while (
      jobsByCall.length > 0 &&
      !polling.signal.aborted &&
      process.ppid === parentAtStart &&
      performance.now() < untilMs
    )
      await pause(POLL_MS, polling.signal);
    return [];
  };

  const ended = await Promise.race([...jobsByCall.map(endOf), giveUp()]).finally(() =>
    polling.abort(),
  );
  return ended.filter(({ state }) => state === 'finished');
}
