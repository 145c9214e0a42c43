import { MS_PER_SECOND } from '../../util/index.ts';

/** How long a hook or a shell may take when setup tests it. */
const ANSWER_MS_MAX = 20 * MS_PER_SECOND;

/** The execa options for running a hook or a shell when setup tests an agent's hook. */
export const TRIAL = { extendEnv: false, timeout: ANSWER_MS_MAX, reject: false } as const;

export interface Change {
  readonly path: string;
  /** A diff to show to the user: removed lines begin with `-`, added lines with `+`. */
  readonly diff: readonly string[];
  readonly make: () => void;
  readonly undo: () => void;
}

export interface Plan {
  readonly changes: readonly Change[];
  /** Other settings that may keep the hook from working. */
  readonly notices: readonly string[];
}

/** An agent's sandbox keeps the commands of its shell from meshwork. MCP tools run outside of it. */
export interface Sandbox {
  /** Patterns of the commands that the user has taken out of the sandbox, such as `make *`. */
  readonly exempt: readonly string[];
}

export interface AgentClient {
  readonly name: string;
  readonly isSetUp: () => boolean;
  /**
   * Works out the changes without making them.
   * @throws MeshError if setup is impossible; nothing is changed
   */
  readonly plan: (isRemoval: boolean) => Plan;
  /** The sandbox that the user's own settings give to each session; null if they give none. */
  readonly sandbox: () => Sandbox | null;
  /**
   * What the user still has to do before heavy commands of the agent reach meshwork; null if
   * nothing is left to do.
   */
  readonly todo: () => string | null;
  /**
   * Whether the agent's installed hook routes a heavy command to meshwork. Throws if the hook can't
   * be run.
   */
  readonly intercepts: (command: string) => Promise<boolean>;
}
