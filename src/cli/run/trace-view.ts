import {
  escapeControls,
  formatDuration,
  formatSize,
  groupedCountOf,
  sumOf,
} from '../../util/index.ts';
import { changeCounts, nullIfRefused } from '../../client/run-reports.ts';
import type { ApiClient, JobTrace, RunObject } from '../../client/types.ts';
import { printRemarks } from './changes-view.ts';
import { painter, textTable } from '../output/text-table.ts';

interface Step {
  readonly what: string;
  /** Undefined if the step did not take place. */
  readonly ms: number | undefined;
  readonly detail?: string;
}

export async function printTrace(api: ApiClient, result: RunObject): Promise<void> {
  const wholeMs = performance.now();
  const trace = await traceOf(api, result);

  const whyNoTrace =
    "how long each step took is not known: this machine's daemon started anew meanwhile";
  printRemarks(trace === undefined ? [whyNoTrace] : traceView(trace, result, wholeMs).split('\n'));
}

/** Fetches the trace of a finished job; undefined if the daemon does not have it. */
export async function traceOf(
  api: ApiClient,
  { job_id: job }: RunObject,
): Promise<JobTrace | undefined> {
  const record = await api.call('job', { job }).catch(nullIfRefused);
  return record?.trace;
}

export function traceView(trace: JobTrace, result: RunObject, wholeMs: number): string {
  // The daemon's steps cover the time from when it receives the job until it has recorded the end.
  const inDaemon = stepsInDaemon(trace, result);
  const inDaemonMs = sumOf(inDaemon, ({ ms = 0 }) => ms);
  const steps: readonly Step[] = [
    { what: 'starting meshwork and asking its daemon', ms: Math.max(0, wholeMs - inDaemonMs) },
    ...inDaemon,
    { what: 'the whole', ms: wholeMs },
  ];

  const rows = steps.flatMap(({ what, ms, detail = '' }) => {
    if (ms === undefined) return [];
    return [[{ text: what }, { text: formatDuration(ms), right: true }, { text: detail }]];
  });
  return textTable(rows, painter(false));
}

function stepsInDaemon(trace: JobTrace, { executed_on: node, changes }: RunObject): Step[] {
  const { sent_files: sentFiles = 0, sent_bytes: sentBytes = 0 } = trace;
  const sent = sentFiles === 0 ? 'none' : `${files(sentFiles)}, ${formatSize(sentBytes)}`;

  const { returned, deleted } = changeCounts(changes);
  const changed = returned + deleted === 0 ? 'none' : files(returned + deleted);

  return [
    { what: 'reading the command and its project', ms: trace.reading_ms },
    { what: 'choosing a node', ms: trace.choosing_ms, detail: escapeControls(node ?? '') },
    { what: 'waiting for a slot', ms: trace.waiting_ms },
    { what: 'sending files', ms: trace.sending_ms, detail: sent },
    { what: 'preparing dependencies', ms: trace.preparing_ms },
    { what: 'starting the command', ms: trace.starting_ms },
    { what: 'running it', ms: trace.running_ms },
    { what: 'bringing changes back', ms: trace.returning_ms, detail: changed },
  ];
}

const files = (count: number): string => groupedCountOf(count, 'file');
