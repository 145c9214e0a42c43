import { KIB, MeshError } from '../util/index.ts';
import type { JobRecord } from '../client/types.ts';
import type { DaemonApi, DaemonConnection } from './daemon-connection.ts';
import { readOutput } from './output/output-reading.ts';
import { RESULT_CHARS_MAX } from './callers/clients.ts';
import { brief } from './results/brief-fields.ts';
import { jsonChars, type JsonDocument, escaped } from './results/shown-text.ts';
import type { ServerContext } from './tool.ts';
import { JOB_URI_PREFIX, jobFacts, jobNameOf, jobNotices } from './results/job-facts.ts';

/** How many jobs are offered as resources. Nobody picks from a longer list. */
const LISTED_MAX = 50;
const NAME_CHARS_MAX = 80;
const TAIL_BYTES_MAX = 24 * KIB;
/** Characters that are kept free for the fields beside the output. */
const SLACK_CHARS = 1000;

interface Resource {
  readonly uri: string;
  readonly name: string;
  readonly description: string;
}

export class JobResources {
  readonly template = {
    uriTemplate: `${JOB_URI_PREFIX}{job_id}`,
    name: 'job',
    title: 'A job of the mesh',
    description: "A job's state, and the end of its output",
    mimeType: 'application/json',
  };
  readonly #connection: DaemonConnection;

  constructor({ connection }: Pick<ServerContext, 'connection'>) {
    this.#connection = connection;
  }

  async list(): Promise<readonly Resource[]> {
    const { api } = await this.#connection.daemon();
    const { jobs } = await api.call('jobs', { all: false });
    return jobs.slice(0, LISTED_MAX).map(listedResource);
  }

  async read(uri: string): Promise<JsonDocument> {
    if (!uri.startsWith(JOB_URI_PREFIX)) {
      throw new MeshError(
        'bad_argument',
        `${escaped(uri)} is no address of a job: give ${JOB_URI_PREFIX}JOB_ID`,
      );
    }
    const { api } = await this.#connection.daemon();
    return jobWithLastOutput(api, jobNameOf(uri));
  }
}

export const jobResource = (job: string): Resource => ({
  uri: `${JOB_URI_PREFIX}${job}`,
  name: `job ${job}`,
  description: "The job's state, and the end of its output",
});

function listedResource(record: JobRecord): Resource {
  const submitted = new Date(record.submitted_ms).toISOString();
  const facts = [record.state, escaped(record.executed_on ?? ''), submitted];
  return {
    ...jobResource(record.job),
    name: brief(record.command.replaceAll(/\s+/g, ' '), NAME_CHARS_MAX),
    description: facts.filter((fact) => fact !== '').join(', '),
  };
}

async function jobWithLastOutput(api: DaemonApi, name: string): Promise<JsonDocument> {
  const record = await api.call('job', { job: name });
  const facts = { notices: jobNotices(record), ...jobFacts(record) };
  if (record.executed_on_id === null) return { ...facts, output: '' };

  const reading = await readOutput(api, {
    job: record.job,
    stream: 'merged',
    offset: Math.max(0, record.stdout_bytes + record.stderr_bytes - TAIL_BYTES_MAX),
    bytesMax: TAIL_BYTES_MAX,
    isForModel: false,
    waitMs: 0,
    signal: new AbortController().signal,
  });
  const piece = reading.piece(RESULT_CHARS_MAX - jsonChars(facts) - SLACK_CHARS);

  return {
    ...facts,
    stream: 'merged',
    offset: piece.offset,
    next_offset: piece.nextOffset,
    output: escaped(piece.text),
  };
}
