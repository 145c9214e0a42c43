import { MeshError, MS_PER_SECOND } from '../util/index.ts';
import { pause } from '../platform/pause.ts';
import type { ApiClient } from '../client/api-client.ts';
import { awayAfter, awayText, backText } from '../jobs/rules/node-away-text.ts';
import type { Away, JobEvent, JobRecord } from '../client/types.ts';
import { printDimError } from './output.ts';
import { showNotice, wasShown } from './run/live-notices.ts';

/** If stderr is no terminal, a loss is reported only after this time, so that scripts don't see short hiccups. */
const PLAIN_QUIET_MS = 3 * MS_PER_SECOND;
/** The jobs of a batch report the same loss one by one, with times that differ by less than this. */
const SAME_TIME_MS = 2 * MS_PER_SECOND;
const ASK_AGAIN_MS = 500;

interface Loss {
  readonly fate: Away['fate'];
  /** When what `fate` announces will happen, on this process's clock. */
  readonly atMs: number;
  /** Null once the line was printed. */
  timer: NodeJS.Timeout | null;
}

/** Says on stderr that a job's node is out of reach and what follows from that, and that it is back. */
export class ReachLine {
  readonly #losses = new Map<string, Loss>();
  readonly #print: (line: string) => void;
  readonly #quietMs: number;

  constructor(
    print = (line: string): void => showNotice(line, printDimError),
    isTerminal: boolean = process.stderr.isTTY,
  ) {
    this.#print = print;
    this.#quietMs = isTerminal ? 0 : PLAIN_QUIET_MS;
  }

  onEvent(event: JobEvent): void {
    if (event.kind === 'state' && event.away !== undefined && event.node !== null) this.note(event.node, event.away);
  }

  /** @param away null if the node is in reach */
  note(node: string, away: Away | null): void {
    const known = this.#losses.get(node);
    const sinceMs = performance.now();
    const atMs = sinceMs + (away?.in_ms ?? 0);
    if (known !== undefined && known.fate === away?.fate && Math.abs(known.atMs - atMs) < SAME_TIME_MS) return;
    const wasReported = known?.timer === null;
    clearTimeout(known?.timer ?? undefined);
    this.#losses.delete(node);
    if (away === null) return wasReported ? this.#print(backText(node)) : undefined;
    const loss: Loss = { fate: away.fate, atMs, timer: null };
    const tell = (): void => {
      loss.timer = null;
      this.#print(awayText(awayAfter(away, performance.now() - sinceMs)));
    };
    this.#losses.set(node, loss);
    if (wasReported || this.#quietMs === 0) tell();
    else loss.timer = setTimeout(tell, this.#quietMs).unref();
  }

  /** Drops the lines that have not been printed yet. Call this when the job has ended. */
  close(): void {
    for (const { timer } of this.#losses.values()) clearTimeout(timer ?? undefined);
    this.#losses.clear();
  }
}

/**
 * Reports a job's notices, and when its node goes out of reach or comes back, until `waiting` has settled. It polls the
 * daemon, for commands that get no events of the job. @param only limits the reports to one of the two kinds
 */
export async function tellingNews<T>(
  api: ApiClient,
  job: string,
  waiting: Promise<T>,
  only?: 'reach' | 'notices',
): Promise<T> {
  const [line, over] = [new ReachLine(), new AbortController()];
  const tell = ({ executed_on: node, away, notices }: JobRecord): void => {
    if (only !== 'notices' && node !== null) line.note(node, away ?? null);
    if (only !== 'reach') for (const notice of notices) if (!wasShown(notice)) showNotice(notice);
  };
  try {
    return await Promise.race([waiting, pollRecord(api, job, tell, over.signal).then(() => waiting)]);
  } finally {
    over.abort();
    line.close();
  }
}

async function pollRecord(
  api: ApiClient,
  name: string,
  tell: (record: JobRecord) => void,
  over: AbortSignal,
): Promise<void> {
  let job = name;
  for (await pause(ASK_AGAIN_MS, over); !over.aborted; await pause(ASK_AGAIN_MS, over)) {
    try {
      const record = await api.call('job', { job });
      if (over.aborted || record.state === 'finished') return;
      job = record.job;
      tell(record);
    } catch (error) {
      // The caller's own request gets the same error, and reports it if it lasts.
      if (!(error instanceof MeshError)) throw error;
    }
  }
}
