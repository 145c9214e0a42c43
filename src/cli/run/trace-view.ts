import { escapeControls, formatDuration, formatSize, ownCommand } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { changeCounts } from '../../client/changes.ts';
import type { JobTrace, RunObject } from '../../client/types.ts';
import { nullIfRefused } from '../../client/refusal.ts';
import type { JobOptions } from '../job-options.ts';
import { painter, textTable } from '../text-table.ts';
import { printAside } from './changes-view.ts';

/** What `run --trace` prints: each step that took place, how long it took, and what there is to say of it. */
export function traceView(trace: JobTrace, { executed_on: node, changes }: RunObject, wholeMs: number): string {
  const { sent_files: sentFiles = 0, sent_bytes: sentBytes = 0 } = trace;
  const { returned, deleted } = changeCounts(changes);
  const steps: readonly (readonly [what: string, ms: number | undefined, more?: string])[] = [
    ['reading the command and its project', trace.reading_ms],
    ['choosing a node', trace.choosing_ms, node === null ? '' : escapeControls(node)],
    ['waiting for a slot', trace.waiting_ms],
    ['sending files', trace.sending_ms, sentFiles === 0 ? 'none' : `${files(sentFiles)}, ${formatSize(sentBytes)}`],
    ['preparing dependencies', trace.preparing_ms],
    ['starting the command', trace.starting_ms],
    ['running it', trace.running_ms],
    ['bringing changes back', trace.returning_ms, returned + deleted === 0 ? 'none' : files(returned + deleted)],
  ];
  const inDaemonMs = steps.reduce((sum, [, ms = 0]) => sum + ms, 0);
  const rows = [
    // The daemon's own count runs from when it receives the job until it has recorded the end.
    ['starting meshwork and asking its daemon', Math.max(0, wholeMs - inDaemonMs)] as const,
    ...steps,
    ['the whole', wholeMs] as const,
  ];
  const cells = rows.flatMap(([what, ms, more = '']) =>
    ms === undefined ? [] : [[{ text: what }, { text: formatDuration(ms), right: true }, { text: more }]],
  );
  return textTable(cells, painter(false));
}

const files = (count: number): string => (count === 1 ? '1 file' : `${count.toLocaleString('en-US')} files`);

/** `trace` for the run object of a job that has ended; nothing if its daemon can't tell. */
export async function traceOf(api: ApiClient, { job_id: job }: RunObject): Promise<{ readonly trace?: JobTrace }> {
  const { trace } = (await api.call('job', { job }).catch(nullIfRefused)) ?? {};
  return trace === undefined ? {} : { trace };
}

export async function printTrace(api: ApiClient, result: RunObject): Promise<void> {
  const wholeMs = performance.now();
  const { trace } = await traceOf(api, result);
  const unknown = `how long each step took is not known: this machine's daemon started anew meanwhile, or is older than this program (\`${ownCommand('restart')}\` mends that)`;
  printAside(trace === undefined ? [unknown] : traceView(trace, result, wholeMs).split('\n'));
}

/** Runs a command that is no job, and says with `--trace` how long it took. @returns its exit code */
export async function tracedInPlace({ trace }: JobOptions, run: () => Promise<number>): Promise<number> {
  const startedMs = performance.now();
  const code = await run();
  const [took, before] = [performance.now() - startedMs, startedMs].map(formatDuration);
  if (trace === true)
    printAside([`ran here, as a child of this program and no job, in ${took}; deciding that took ${before}`]);
  return code;
}
