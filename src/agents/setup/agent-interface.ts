// The interface that `meshwork setup` needs for each coding agent: planned changes to files, and a test of the hook.
import { MS_PER_SECOND } from '../../util/index.ts';

/** How long a hook or a shell may take in a test. */
const ANSWER_MS_MAX = 20 * MS_PER_SECOND;

/** Options of execa for a hook or shell that is tested. */
export const TRIAL = { extendEnv: false, timeout: ANSWER_MS_MAX, reject: false } as const;

export interface Change {
  readonly path: string;
  /** For people: the lines that go begin with `-`, new ones with `+`. */
  readonly diff: readonly string[];
  readonly make: () => void;
  readonly undo: () => void;
}

interface Plan {
  readonly changes: readonly Change[];
  /** Other settings that may keep the hook from working. */
  readonly notices: readonly string[];
}

export interface AgentClient {
  readonly name: string;
  readonly isSetUp: () => boolean;
  /** @throws MeshError if setup can't do its work; nothing was changed then */
  readonly plan: (isRemoval: boolean) => Plan;
  /** What the user still has to do before the agent runs the hook; null if it does. */
  readonly todo: () => string | null;
  /** Whether the agent's installed hook routes a heavy command to meshwork. Throws if the hook can't be run. */
  readonly takes: (command: string) => Promise<boolean>;
}
