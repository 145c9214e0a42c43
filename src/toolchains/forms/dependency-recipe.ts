// The form of a package manager: which folders it makes, by which lockfile it is recognised, and how
// an executor runs it.
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';

/** Values for environment variables. Null removes one. */
export type VariableChanges = Readonly<Record<string, string | null>>;

/**
 * How an executor installs a package manager's folders when they are not sent. Paths are bytes as
 * in TreePath.
 */
export interface DependencyRecipe {
  /** The package manager. The executor needs it, and installs again when its version changes. */
  readonly tool: string;
  /** The program that the tool runs on, whose version matters too; null if there is none. */
  readonly runtime: string | null;
  /**
   * The folders (with `makesFiles`, the files) that the tool makes, by the last names of their
   * paths. They count in every project, so give a common name `onlyBesideLock`. A folder below an
   * ignored one is not seen.
   */
  readonly makes: readonly string[];
  /**
   * The folder's name is a common one, so it counts as dependencies only if a lockfile lies beside
   * it.
   */
  readonly onlyBesideLock?: true;
  /**
   * People use the folder's name for their own files, too. It still counts as dependencies anywhere,
   * but is deleted only if one of `inputs` lies beside it.
   */
  readonly hasEverydayName?: true;
  readonly makesFiles?: true;
  /**
   * The manifest, and what it holds if there is anything to install. Only for a tool that keeps packages
   * nowhere but in `makes`. Until they are there, `init` offers no line that calls it, or `alsoFor`.
   */
  readonly declaredIn?: {
    readonly file: string;
    readonly holding: RegExp;
    readonly alsoFor?: string;
  };
  /** Lockfiles. One of them beside the folder shows that this recipe makes it. */
  readonly locks: readonly string[];
  /** Files beside the lockfile whose content decides what is installed. */
  readonly inputs: readonly (string | RegExp)[];
  /**
   * The shell line that makes the folder, or null. `beside`: the files that are sent from the
   * lockfile's folder.
   */
  readonly run: string | ((name: string, beside: readonly string[]) => string) | null;
  /**
   * These keep the tool in the tree, whatever the node's own user has set or activated. The install
   * gets them, and the command that waits for it. `name` is that of the folder, or null if the step
   * is not known to make it.
   */
  readonly variables?: (name: string | null, step: PrepareStep) => VariableChanges;
  /**
   * Further ones, which would mislead other uses of the tool. `path` is the folder's, absolute. It is
   * null for the project's own line, which may fill several.
   */
  readonly installVariables?: (path: string | null) => VariableChanges;
  /**
   * What happens if a node copies its own install to another tree: it works, needs a new install, or
   * must be removed first.
   */
  readonly copy: 'works' | 'is made again' | 'is removed';
  /** Subcommands with which users install everything; '' is the tool without a subcommand. */
  readonly installs?: readonly string[];
  /**
   * The programs in folders of these names that have light commands, such as `pip list`. Those wait for
   * the install, too, whichever recipe makes it.
   */
  readonly lightPrograms?: RegExp;
  /** One install serves all packages below the lockfile. */
  readonly isForAllBelow?: true;
  /**
   * Tells apart recipes with the same lockfile by other files beside it, if neither
   * `markerFile` nor `header` does.
   */
  readonly isMeant?: (has: (file: string) => boolean) => boolean;
  /** A file that the tool leaves in what it made, relative to the lockfile's folder. */
  readonly markerFile?: string;
  /** Its lockfile also lies in projects that another tool installs, so it counts only with that file. */
  readonly needsMarker?: true;
  /** Text in the first lines of the lockfile, to tell apart recipes that share its name. */
  readonly header?: string;
  /**
   * The name of a file in the folder that lists what was installed, if more than `inputs` decides
   * that. A new list means a new install.
   */
  readonly installedListFile?: string;
  /**
   * The folder may be build output, so a job is not refused if no lockfile says how to make the
   * folder.
   */
  readonly isProduct?: true;
  /**
   * What a project without git ignores, as a .gitignore pattern. With a leading slash, only beside
   * a lockfile.
   */
  readonly leftOut?: string;
}
