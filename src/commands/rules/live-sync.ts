import type { JobSpec } from '../../protocol/job-spec.ts';
import type { Classification } from './classify.ts';
import { SHELLS } from './inner-commands.ts';
import { canonicalName } from '../../settings/rules/command-pattern.ts';
import type { Invocation } from './command-walk.ts';

/**
 * Whether files move both ways while a job runs: with `--live`, for a known server or watcher, and for an interactive
 * shell. Such a job runs until somebody ends it, so its end is too late for its changes.
 */
export function isLive(
  { terminal, sync }: Pick<JobSpec, 'terminal' | 'sync'>,
  classified: Pick<Classification, 'servesOrWatches' | 'typed'>,
): boolean {
  if (sync === null || !sync.returns) return false;
  if (sync.live === true || classified.servesOrWatches) return true;
  return classified.typed.invocations.some((invocation) => isInteractiveShell(invocation, terminal !== null));
}

/** A shell that gets a line, a script or a here-document is `transparent`; one that reads a pipe has a `verdict`. */
export function isInteractiveShell({ name, args, transparent, verdict }: Invocation, hasTerminal: boolean): boolean {
  if (!SHELLS.has(canonicalName(name)) || transparent || verdict !== null) return false;
  if (args.some(({ text }) => /^-[A-Za-z]*c|^--(?:version|help)$/.test(text))) return false;
  return hasTerminal || args.some(({ text }) => /^-[A-Za-z]*i/.test(text));
}
