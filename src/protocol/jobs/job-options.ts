// Lets the compiler ask for a decision on each option of a job. Clients load this file, so it does
// without zod.
import type { JobSpec } from './job-spec.ts';

/** What meshwork notes of a job by itself, whatever its options are. */
type OfCaller =
  | 'command'
  | 'cwd'
  | 'umask'
  | 'context'
  | 'submitter'
  | 'secret_recipients'
  | 'from_mcp'
  | 'typed'
  | 'stdout_is_file';
type OfPurpose =
  | 'batch'
  | 'sole'
  | 'of_map'
  | 'compared'
  | 'compared_here'
  | 'counts_skips'
  | 'avoid'
  | 'serves'
  | 'forward'
  | 'keeps_leftovers';

/** An answer for each option of a job. A new option needs one, too, or a place in `Ignored`. */
export type ByOption<Answer, Ignored extends keyof JobSpec> = Readonly<
  Record<Exclude<keyof JobSpec, OfCaller | OfPurpose | Ignored>, Answer>
>;

/** The items of a batch have these in common, so a group takes them from its first one. */
type OfPlace = 'target' | 'requires' | 'priority' | 'locks' | 'ports' | 'in_home' | 'idempotent';
type OfProcess = 'env' | 'named_env' | 'timeout_ms' | 'merge' | 'shell' | 'unrecorded' | 'group';

/** The items of a group share one attempt and tree, get no stdin and can't be detached. */
export function optionsAllowGroup(spec: JobSpec): boolean {
  const allows: ByOption<boolean, OfPlace | OfProcess> = {
    stdin: !spec.stdin,
    terminal: spec.terminal === null,
    durable: !spec.durable,
    retries: spec.retries === 0,
    // `--clean` and `--no-return` give a job a private tree.
    sync: spec.sync === null || (!spec.sync.clean && spec.sync.returns),
  };
  return Object.values(allows).every(Boolean);
}
