import { stripVTControlCharacters } from 'node:util';
import type { Run } from '../../jobs/verdict/compare-runs.ts';
import { HeadAndTail, MeshError, MIB } from '../../util/index.ts';
import type { ApiClient, JobSpec, NodeReport, RunObject } from '../types.ts';
import type { ComparedRun, ComparisonOptions } from './comparison.ts';
import { testsIn } from './outputs.ts';

/** So much of the start and of the end of the output is compared. */
const KEPT_BYTES_MAX = 4 * MIB;

export interface SingleRun extends Run {
  readonly node: NodeReport;
  readonly job: RunObject;
  /** Without escape sequences. */
  readonly output: string;
  readonly tests: NonNullable<ComparedRun['tests']> | undefined;
  /** The node's shared tree was in use, so nothing is learned from this run. */
  readonly isInSnapshot: boolean;
  /** Why it can't be compared; null if it can. */
  readonly fault: string | null;
}

export const specOn = (spec: JobSpec, { id }: NodeReport): JobSpec => ({
  ...spec,
  target: { kind: 'node', node: id },
  compared: true,
});

export function throwIfStopped({ signal }: ComparisonOptions): void {
  if (signal?.aborted === true) throw new MeshError('cancelled', 'the comparison was stopped');
}

/** The `sources` of a local run are left empty. */
export async function runOnce(
  api: ApiClient,
  spec: JobSpec,
  node: NodeReport,
  options: ComparisonOptions,
): Promise<SingleRun> {
  const { signal, onProgress } = options;
  throwIfStopped(options);
  onProgress?.({ node: node.name, text: `running on ${node.name}` });

  const kept = new HeadAndTail(KEPT_BYTES_MAX, KEPT_BYTES_MAX);
  const keep = (bytes: Uint8Array): void => kept.push(bytes);
  const handle = api.submit(spec, {
    stdin: null,
    onStdout: keep,
    onStderr: keep,
    onEvent: (event) => {
      if (event.kind === 'state' && event.is_waiting)
        onProgress?.({ node: node.name, text: event.detail });
    },
  });
  const cancel = (): void => handle.cancel('SIGINT');
  signal?.addEventListener('abort', cancel);
  const job = await handle.result.finally(() => signal?.removeEventListener('abort', cancel));
  throwIfStopped(options);

  const parts = Object.values(kept.kept()).map((bytes) => new TextDecoder().decode(bytes));
  const output = stripVTControlCharacters(parts.join(''));
  const fault = faultOf(job);
  const held = spec.compared && fault === null ? await heldSourcesOf(api, job, spec.cwd) : {};
  const record = fault === null ? await api.call('job', { job: job.job_id }) : null;
  return {
    node,
    job,
    output,
    exitCode: record?.check_code ?? job.return_code,
    isInSnapshot: record?.in_snapshot === true,
    tests: testsIn(output, record?.counted_skips) ?? undefined,
    sources: new Map(Object.entries(held ?? {})),
    fault: held === null ? 'it has changed too many sources to compare them' : fault,
  };
}

function faultOf({ error, reason }: RunObject): string | null {
  if (error !== undefined) return error.message;
  return reason === 'exited' || reason === 'signaled' ? null : `its job has ended as "${reason}"`;
}

async function heldSourcesOf(api: ApiClient, { job_id: job, changes }: RunObject, cwd: string) {
  if (changes.held_back.length === 0) return {};
  const { held_sources: held = {} } = await api.call('diff', { job, cwd });
  return held;
}
