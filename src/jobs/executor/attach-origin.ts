import type { ExecutorEffect, ExecutorInput } from '../rules/executor/executor-state.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import type { ExecutorStreams } from './executor-streams.ts';

/** While the runner restarts, a reconnecting origin is retried at this interval, and finally gets no output. */
const RUNNER_WAIT_MS = 250;
const RUNNER_WAITS_MAX = 40;

type Attach = Extract<ExecutorEffect, { kind: 'attach' }>;
type Parts = ExecutorServiceOptions & {
  readonly streams: ExecutorStreams;
  readonly post: (input: ExecutorInput) => void;
};

/** Reconnects an attempt with its origin after a lost link. While the runner restarts, tries again later. */
export function attachOrigin(parts: Parts, effect: Attach, triesLeft = RUNNER_WAITS_MAX): void {
  const { job, attempt } = effect.attach;
  const link = parts.jobLinks.origin(effect.from);
  if (link === null) return;
  const runner = parts.runner();
  if (runner === null && effect.attach.streams !== null && triesLeft > 0) {
    setTimeout(() => {
      if (!link.mux.isDead) attachOrigin(parts, effect, triesLeft - 1);
    }, RUNNER_WAIT_MS);
    return;
  }
  const ready = (stdinOffset: number): void => parts.post({ kind: 'attach_ready', job, attempt, stdinOffset });
  if (parts.streams.attach(effect, link, runner, ready)) return;
  parts.log.warn('an origin named streams that are in use', { job, attempt, origin: effect.from });
  link.send({
    t: 'job.gone',
    job,
    attempt,
    instance: runner?.instance ?? '',
    kind: 'unknown',
    message: 'the streams of the request are in use or too many',
  });
}
