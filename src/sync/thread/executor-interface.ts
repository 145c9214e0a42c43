import type { SecretKind } from '../../commands/rules/secrets/secret-contents.ts';
import type { AttemptKey, NodeId } from '../../util/index.ts';
import type { OnlyCopies } from '../../protocol/sync/only-copies.ts';
import type { InstalledPackage, PrepareStep, WsFailure } from '../../protocol/sync/tree-session.ts';

export interface Project {
  /** The path is absolute, and has no symbolic links. */
  readonly root: string;
  /**
   * Identifies the project to executors: half a SHA-256 of its path. Each git work tree is a
   * separate project.
   */
  readonly key: string;
  readonly kind: 'git' | 'plain';
  /**
   * Folders that `--sync` joined, the command's one first. Nothing else below the root belongs to
   * the project then.
   */
  readonly parts?: readonly ProjectPart[];
}

interface ProjectPart {
  /** The path is relative to the root, as text. */
  readonly folder: string;
  readonly kind: Project['kind'];
}

/** Settings from `.meshwork.toml`, the node and the job. All patterns are relative to the root. */
export interface ShipSettings {
  readonly include: readonly string[];
  readonly exclude: readonly string[];
  /** Ignored folders that are sent nevertheless (`[ship] ignored`). */
  readonly ignored: readonly string[];
  readonly git: boolean;
}

export interface ScanRequest {
  readonly project: Project;
  readonly ship: ShipSettings;
  readonly secrets: Readonly<Record<string, 'send' | 'skip'>>;
  readonly filesMax: number;
  readonly bytesMax: number;
  /**
   * Those patterns of `ship.include` that the user typed as `--include`. Only they are consent to
   * send a secret.
   */
  readonly typedInclude?: readonly string[];
  /** Those patterns of `ship.exclude` that the user typed as `--exclude`. */
  readonly typedExclude?: readonly string[];
  /** Those patterns of `typedExclude` whose files the job hands over in its output. */
  readonly handedOver?: readonly string[];
  /** The files are for a node of another platform, so what `ship.ignored` names stays here. */
  readonly isForOtherPlatform?: boolean;
}

export interface ProjectFacts {
  /**
   * Untracked secrets that are not sent, for notices. If any is `undecided`, automatic routing
   * keeps jobs here.
   */
  readonly withheld: readonly string[];
  /** A folder of secrets is listed as a whole, with a slash at its end. */
  readonly undecided: readonly string[];
  /** Those of `undecided` that lie in ignored folders. A command that must leave runs without them. */
  readonly undecidedInside: readonly string[];
  /** The untracked secrets that are sent, as bytes. */
  readonly sentSecrets: readonly string[];
  /**
   * The other secrets in ignored folders, about which nobody is asked. Paths are bytes.
   */
  readonly withheldInside: readonly string[];
  /** Why each of `undecided` counts. */
  readonly whySecret: Readonly<Record<string, SecretKind>>;
  /**
   * Tracked files with a `send` or `skip` decision, for messages. Git's copy of them travels with
   * the repository.
   */
  readonly tracked: readonly string[];
  /**
   * Symbolic links that are not sent because they lead out of the project. The paths are escaped
   * for messages.
   */
  readonly outward: readonly string[];
  /**
   * The dependency folders. Each path is relative to the root, as text, such as `packages/a/.venv`.
   */
  readonly dependencies: readonly string[];
  /** Those of them, as bytes, whose packages lie in a global store. No node is sent them. */
  readonly linkedToStore: readonly string[];
  /**
   * Files that decide how dependencies are made, such as lockfiles. Paths are relative to the root,
   * as text.
   */
  readonly lockfiles: readonly string[];
  /**
   * A file of a build tree, or a link, that works only at the project's own path, as text; null if
   * there is none.
   */
  readonly buildTree: string | null;
  readonly notices: readonly string[];
  /** Notices about what git shows differently at the executor. They are the same for every job. */
  readonly recurring: readonly string[];
}

export interface ScanRefusal {
  /**
   * With `too_large` the message names the largest folders, and with the other codes a file or
   * folder.
   */
  readonly code: 'too_large' | 'unreadable_file' | 'unstable' | 'no_project';
  readonly message: string;
}

export interface TreeRefusal {
  /** The dependencies that the node has installed differ from those of the origin. */
  readonly differs?: true;
  readonly code: WsFailure;
  readonly message: string;
}

export interface OpenRequest extends AttemptKey {
  readonly origin: NodeId;
  readonly project: string;
  readonly label: string;
  readonly root: string;
  /**
   * Identifies the git repository, so that the trees of its other work trees can be found
   * (`siblings`).
   */
  readonly repository?: string | undefined;
  readonly isPrivate: boolean;
}

export interface OpenedTree {
  /**
   * Names this use of the tree in the calls below until `close`, even after a restart of the
   * daemon.
   */
  readonly id: string;
  /** The tree's path, and its name among those of the project. */
  readonly tree: string;
  readonly name: string;
}

/** Copies of files of a tree. Each lies at its own path in a folder beside the tree's root. */
export interface CopiesBeside {
  /** The name of that folder. */
  readonly folder: string;
  readonly paths: readonly string[];
}

export interface FinishedInstall {
  /** The folders that the install was meant to make, such as `node_modules`. */
  readonly folders: readonly string[];
  /** The digests of the step's inputs, by path. Null if it has failed. */
  readonly inputs: readonly (readonly [path: string, digest: string | null])[] | null;
  /** What `beforeInstall` has returned. */
  readonly copies: CopiesBeside | null;
}

export interface SiblingTree {
  readonly tree: string;
  readonly note: string | null;
  readonly isInUse: boolean;
}

export interface TreeSummary {
  readonly name: string;
  readonly origin: NodeId;
  readonly root: string;
  /** How many trees the project has on this node; `inUse` counts the attempts that use them. */
  readonly slots: number;
  readonly inUse: number;
  readonly bytes: number;
  readonly usedMs: number;
  /**
   * What kept its trees when they were last about to go. It is empty if they have been used since.
   */
  readonly onlyCopies: readonly OnlyCopies[];
}

export interface TreeRemoval {
  /** The names of the projects whose trees are gone. */
  readonly removed: readonly string[];
  readonly bytes: number;
  /** The trees that stay because of their only copies. */
  readonly kept: readonly OnlyCopies[];
  /** The projects whose trees stay for another reason. */
  readonly busy: readonly { readonly name: string; readonly why: 'in use' | 'unsettled' }[];
}

export interface InstallRequest {
  readonly root: string;
  /** That folder as commands see it. */
  readonly shownRoot: string;
  readonly isTree: boolean;
  readonly step: PrepareStep;
  /** The environment in which the package manager runs on this side. */
  readonly env: Readonly<Record<string, string>>;
}

export interface ScannedPackage {
  readonly found: InstalledPackage;
  readonly changedMs: number;
  readonly hashOfFileTimes: string;
  readonly isOfPlatform: boolean;
  /** The names of all its dependencies, the optional ones included. */
  readonly dependencies: readonly string[];
  readonly optionalDependencies: readonly string[];
}

export interface ScannedInstall {
  readonly packages: InstalledPackage[];
  /** The step's line, with the options that make it install the same elsewhere. */
  readonly run: string;
  /**
   * `print` hashes the packages and patches; `changed` also covers the inputs' times. Both are ''
   * for a tree.
   */
  readonly print: string;
  readonly changed: string;
}
