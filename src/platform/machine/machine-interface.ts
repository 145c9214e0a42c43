// The interfaces by which the daemon learns about its machine: facts, load, login environment and directories.
import type { Facts, Load } from '../../protocol/facts.ts';
import type { CwdEvidence } from '../../protocol/job-spec.ts';

export type MeasuredLoad = Omit<
  Load,
  'jobs_running' | 'jobs_slotless' | 'jobs_queued' | 'slots_free' | 'overloaded'
> & {
  /** The system's own verdict, which macOS gives. It counts instead of `memory_percent`, and is not sent to peers. */
  readonly isMemoryShort?: boolean | undefined;
};

export type DetectedFacts = Omit<Facts, 'name' | 'slots' | 'version'>;

export interface SystemProbe {
  /** `onFacts` is called whenever the facts change: tools were scanned again, or MESHWORK_FACTS_FILE was edited. */
  start(onFacts: (facts: DetectedFacts) => void): Promise<DetectedFacts>;
  /** Called at most once a second, and takes far less than a millisecond on Linux. */
  sampleLoad(): MeasuredLoad;
  stop(): void;
}

/** The login environment of the account that runs jobs, read once when the daemon starts. */
export interface LoginEnvironment {
  readonly env: Readonly<Record<string, string>>;
  readonly home: string;
  readonly user: string;
  /** Set if the login shell failed or hung, and a minimal environment is used instead. */
  readonly warning: string | null;
  /** What the shell's start files print to stdout, which breaks scp and rsync. Jobs do not notice. */
  readonly printed?: string;
  /** What `locale -a` lists; empty on a machine without that program. */
  readonly locales?: readonly string[];
}

export interface Directories {
  /** Collects at the origin what the executor needs to match a directory. @throws MeshError `cwd_missing` */
  evidence(cwd: string): Promise<CwdEvidence>;
  /**
   * Finds the directory at the executor. `explicit`: at the same path, relative to the home if it lies there. Else it
   * must be provably the same directory, or both must be clean checkouts of one commit.
   */
  resolve(
    evidence: CwdEvidence,
    explicit: boolean,
  ): Promise<
    /** `isOtherDirectory`: the user named this node, and nothing proves that its directory has the same files. */
    | { readonly ok: true; readonly cwd: string; readonly isOtherDirectory?: boolean }
    | { readonly ok: false; readonly code: 'files' | 'cwd_missing'; readonly message: string }
  >;
}
