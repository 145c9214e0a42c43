// Asks the daemon about a command that nobody has asked to split: whether it is split all the same,
// or gets a hint about `--split`. `offer.ts` answers. This is part of the bundle for quick
// commands.
import type { ApiClient, JobSpec, RunReport, SplitOffer } from '../client/types.ts';
import { LONG_SUITE_MS } from '../protocol/timings.ts';

type ApiCaller = Pick<ApiClient, 'call'>;

/**
 * Asks the daemon whether to split a command automatically or, given `tookMs`, for a hint after it
 * ran unsplit. Errors are ignored: neither answer is worth failing the command.
 */
export async function askSplitOffer(
  api: ApiCaller,
  spec: JobSpec,
  tookMs: number | null,
): Promise<SplitOffer> {
  const none = { auto: false, hint: null };
  const isWorthAsking = tookMs === null ? spec.target.kind === 'bash' : tookMs > LONG_SUITE_MS;
  if (!isWorthAsking) return none;

  return api.call('split_offer', { spec, took_ms: tookMs }).catch(() => none);
}

/**
 * Adds notices to the result of a command that ran unsplit: why it was not split, and any hint
 * about `--split`.
 */
export async function withSplitNotices<R extends RunReport>(
  api: ApiCaller,
  spec: JobSpec,
  run: R,
  why: readonly string[],
): Promise<R> {
  const tookMs = run.reason === 'exited' ? run.duration_ms : 0;
  const { hint } = await askSplitOffer(api, spec, tookMs);

  const notices = [...why, ...run.notices];
  if (hint !== null) notices.push(hint);
  return { ...run, notices };
}
