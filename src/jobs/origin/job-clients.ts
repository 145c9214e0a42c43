import type { RunObject } from '../../protocol/control-reports.ts';
import type { ActiveJob, OnEvent } from './active-job.ts';
import { outlastsClient } from './long-waits.ts';
import { isUnfinished, type SharedState } from './shared-state.ts';
import { type ClientStreams, type EarlierProgress, OriginStreams } from './origin-streams.ts';

export function addJobWithClient(
  { jobs }: SharedState,
  active: ActiveJob,
  onEvent: OnEvent,
): Promise<RunObject> {
  jobs.set(active.job, active);
  return new Promise((resolve) => {
    active.client = { onEvent, resolve };
  });
}

/**
 * Opens the client's streams. The end of stdin is journalled, so that another daemon can take the
 * job over.
 */
export function openClientStreams(
  shared: SharedState,
  active: ActiveJob,
  client: ClientStreams,
  earlier?: EarlierProgress,
): void {
  const { job, spec } = active;
  const onStdinEnded = (bytes: number): void => {
    if (isUnfinished(shared, active)) shared.store.note({ e: 'stdin_ended', job, bytes });
  };
  active.streams = new OriginStreams(
    { ...client, jobOutlastsClient: outlastsClient(spec) },
    onStdinEnded,
    earlier,
  );
}

/** Nobody reads the output of a background job here; the executor's log keeps it. */
export function stopReadingOutput(active: ActiveJob): void {
  active.streams?.leaveAttemptRunning();
  active.streams = null;
  if (active.attempt !== null) active.attempt.seen.output = undefined;
}
