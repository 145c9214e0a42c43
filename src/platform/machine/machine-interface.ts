import type { Facts, Load } from '../../protocol/mesh/facts.ts';

type CountedByDaemon =
  | 'jobs_running'
  | 'jobs_slotless'
  | 'jobs_queued'
  | 'slots_free'
  | 'overloaded';

export type MeasuredLoad = Omit<Load, CountedByDaemon> & {
  /**
   * Whether macOS reports memory pressure. If set, it counts instead of `memory_percent`. It is not
   * sent to peers.
   */
  readonly isMemoryShort?: boolean | undefined;
};

export type DetectedFacts = Omit<Facts, 'name' | 'slots' | 'version'>;

/** The login environment of the account that runs jobs, read once when the daemon starts. */
export interface LoginEnvironment {
  readonly env: Readonly<Record<string, string>>;
  readonly home: string;
  readonly user: string;
  /** Set if the login shell failed or hung, and a minimal environment is used instead. */
  readonly warning: string | null;
  /** What `locale -a` lists; empty on a machine without that program. */
  readonly locales?: readonly string[];
  /** The names in `env` whose values come from PAM's files, such as /etc/environment; never PATH. */
  readonly ofPam?: readonly string[];
  /** Where logind keeps the account's runtime folder, if jobs are to get it: see `withSession`. */
  readonly runtimeFolder?: string | undefined;
}
