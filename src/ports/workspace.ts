import type { AttemptKey, JobId, NodeId } from '../base/ids.ts';
import type { Result } from '../base/result.ts';
import type { ChangePack, Changes, LeftThere } from '../wire/changes.ts';
import type { ManifestHash } from '../wire/manifest.ts';
import type { IgnoreRules, WsFailure } from '../wire/workspace.ts';

/**
 * File operations on project trees, in a thread of their own, because they would block the daemon. Every method may
 * reject with MeshError `io`, or `internal` if the thread ended. Expected refusals are returned.
 */

export interface Project {
  /** Absolute, without symbolic links. */
  readonly root: string;
  /** Names the project to executors: half a SHA-256. Each git work tree is a project of its own. */
  readonly key: string;
  readonly kind: 'git' | 'plain';
  /** Folders that `--sync` joined, the command's one first. Nothing else below the root belongs to the project then. */
  readonly parts?: readonly ProjectPart[];
}

export interface ProjectPart {
  /** Relative to the root, as text. */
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

/** Limit for the ignored files that are sent with one command. Those beyond it stay where they were written last. */
export interface IgnoredBudget {
  readonly bytesMax: number;
  readonly filesMax: number;
}

/** The ignored files that don't travel. */
export interface FittedIgnored {
  /** Topmost folders, as bytes; '' stands for all single files. */
  readonly apart: readonly string[];
  /** What of it is too large and may be missed by a command elsewhere: no logs or caches. Paths are bytes. */
  readonly missed: readonly LeftThere[];
}

export interface ScanRequest {
  readonly project: Project;
  readonly ship: ShipSettings;
  readonly secrets: Readonly<Record<string, 'send' | 'skip'>>;
  readonly filesMax: number;
  readonly bytesMax: number;
  /** Null or absent: of ignored files only those that settings name are sent. */
  readonly ignored?: IgnoredBudget | null;
  /** Those patterns of `ship.include` that the user typed as `--include`. Only they are consent to send a secret. */
  readonly typedInclude?: readonly string[];
  /** Those patterns of `ship.exclude` that the user typed as `--exclude`. */
  readonly typedExclude?: readonly string[];
}

export type { ShownFolder } from '../core/workspace/own-path.ts';

export interface FoundDependency {
  /** Relative to the root, as text: `node_modules`, `packages/a/.venv`. */
  readonly folder: string;
}

export interface Scan {
  readonly manifest: ManifestHash;
  readonly files: number;
  readonly bytes: number;
  /** Untracked secrets that are not sent, for people. Because of `undecided` ones automatic routing stays here. */
  readonly withheld: readonly string[];
  readonly undecided: readonly string[];
  /** Secrets in ignored folders that travel without them. Nobody is asked about these. Paths are bytes. */
  readonly withheldInside: readonly string[];
  /** Files with a decision that has no effect, because tracked files are always sent. For people. */
  readonly tracked: readonly string[];
  /** Links that are not sent because they lead out of the project. For people. */
  readonly outward: readonly string[];
  /** Ignore rules that the executor needs besides the .gitignore files in the tree. */
  readonly rules: IgnoreRules;
  readonly dependencies: readonly FoundDependency[];
  /** Files that decide how dependencies are made, such as lockfiles. Relative to the root, as text. */
  readonly lockfiles: readonly string[];
  /** A file of a build tree, or a link, that works only at the project's own path, as text; null if there is none. */
  readonly buildTree: string | null;
  /** Topmost ignored paths that are sent, as bytes, with the number and size of the files in them. */
  readonly ignored: FittedIgnored & {
    readonly travelling: readonly string[];
    readonly files: number;
    readonly bytes: number;
  };
  readonly notices: readonly string[];
  /** Notices about what git shows differently at the executor. They are the same for every job. */
  readonly standing: readonly string[];
}

/** What a look at a project tells beside its files. */
export type ProjectFacts = Omit<Scan, 'manifest' | 'rules' | 'ignored'>;

export interface ScanRefusal {
  /** `too_large` names the largest folders, the others a file or folder. `bad_pack`: nothing was applied. */
  readonly code: 'too_large' | 'unreadable_file' | 'unstable' | 'no_project' | 'not_portable' | 'bad_pack';
  readonly message: string;
}

export interface ApplyRequest {
  readonly project: Project;
  /** What the changes are relative to. */
  readonly manifest: ManifestHash;
  /** What the job itself was sent, if that is another one. Used for both if `manifest` is not known any more. */
  readonly own?: ManifestHash;
  /** The file with the whole change pack. Its hash is checked. */
  readonly pack: string;
  readonly packSha256: string;
  /** Patterns for ignored products to bring back. They replace what lay there when the project was scanned. */
  readonly outputs: readonly string[];
  readonly scannedMs: number;
  /** Files kept their times at the executor, so a new time is a change, and newer edits here are kept. */
  readonly keepsTimes?: boolean;
  /** For an interrupted job. `ignored`: apply only its ignored files, now; `others`: the rest, by `meshwork apply`. */
  readonly take?: 'ignored' | 'others';
  /** Protected files and folders that the job's command names. That is consent, but not for such as `.vscode`. */
  readonly named?: readonly string[];
  /** What `rm` names in that command. That is consent to its deletion, with the same exceptions. */
  readonly removed?: readonly string[];
  /** Folders that `rm -r` names in it: dependencies and caches in them, which were not sent, are deleted with them. */
  readonly cleared?: readonly string[];
  /** MESHWORK_HOME/conflicts/JOB. Created when it is needed. */
  readonly conflicts: string;
  /** Set by `meshwork apply`: changes that were held back are applied, but never conflicts. */
  readonly held: boolean;
}

export interface Applied {
  readonly changes: Changes;
  /** Number of changes of each kind. The lists in `changes` may show fewer. */
  readonly counts: {
    readonly returned: number;
    readonly deleted: number;
    readonly conflicts: number;
    readonly heldBack: number;
  };
  readonly notices: readonly string[];
}

/** Files of this node's own projects. */
export interface ProjectFiles {
  /** Finds the project that `--sync` names (`named`, absolute) or in which `cwd` lies. Null if there is none. */
  findProject(cwd: string, named: string | null): Promise<Result<Project | null, ScanRefusal>>;
  /** Lists the project's files, hashes those that changed since the last scan, and stores the manifest. */
  scan(request: ScanRequest): Promise<Result<Scan, ScanRefusal>>;
  /** How much a node that has `base` still lacks: everything if `base` is null or unknown here. */
  cost(manifest: ManifestHash, base: ManifestHash | null): Promise<{ readonly files: number; readonly bytes: number }>;
  /** Leaves out ignored folders beyond the budget, or all without one, and those that the node keeps (`keptThere`). */
  fit(
    manifest: ManifestHash,
    ignored: readonly string[],
    base: ManifestHash | null,
    budget: IgnoredBudget | null,
    keptThere: readonly string[],
  ): Promise<FittedIgnored & { readonly manifest: ManifestHash }>;
  /** Removes what nodes of the first release refuse: links to absolute paths, and git's log of stashes. */
  forFirstRelease(manifest: ManifestHash): Promise<ManifestHash>;
  /** Encodes and compresses the manifest, or just its difference from `base` if that is known here. */
  encodeManifest(manifest: ManifestHash, base: ManifestHash | null): Promise<Uint8Array>;
  /** Like `encodeManifest` with a `base`, and adds the objects that a node with `base` lacks if they are small. */
  encodeChanged(project: Project, manifest: ManifestHash, base: ManifestHash): Promise<EncodedChange>;
  /** Returns a number for `nextPack`, or null if `want` doesn't fit the manifest. @param end where the receiver runs */
  openPacks(project: Project, manifest: ManifestHash, want: Uint8Array, end?: 'here' | 'away'): Promise<number | null>;
  /**
   * Returns the next pack of at most PACK_BYTES_MAX, or null at the end; an error if a file changed since the scan.
   * @param spent memory of a used pack to reuse; the caller loses it
   */
  nextPack(source: number, spent?: ArrayBuffer | null): Promise<Result<Uint8Array | null, ScanRefusal>>;
  /** For progress: the number of complete files after each object; null if each object is a file. */
  filesAfter(source: number): Promise<readonly number[] | null>;
  closePacks(source: number): Promise<void>;
  /** Keeps a sent manifest until the job's changes have come back. */
  pinManifest(manifest: ManifestHash, job: JobId): Promise<void>;
  unpinManifest(job: JobId): Promise<void>;
  unpinAllBut(jobs: readonly JobId[]): Promise<void>;
  /** Applies a change pack. If the disk is full it rejects with MeshError `io`; another call continues. */
  apply(request: ApplyRequest): Promise<Result<Applied, ScanRefusal>>;
}

export interface EncodedChange {
  readonly manifest: Uint8Array;
  /** At most CHANGED_PACK_BYTES_MAX. Null: the receiver has to ask for the objects. */
  readonly pack: Uint8Array | null;
}

export interface WorkspaceRefusal {
  readonly code: WsFailure;
  readonly message: string;
}

export interface OpenRequest {
  readonly origin: NodeId;
  readonly project: string;
  readonly label: string;
  readonly root: string;
  /** See `ws.open`. */
  readonly repository?: string | undefined;
  readonly job: JobId;
  readonly attempt: number;
  readonly manifest: ManifestHash;
  readonly rules: IgnoreRules;
  readonly isGit: boolean;
  readonly clean: boolean;
  /**
   * Ignored files are sent, too, with their times, so one that the manifest lacks was deleted. Folders in `apart` stay
   * as they are. Null or absent with `clean`, and for origins of the first release.
   */
  readonly ignored?: { readonly apart: readonly string[] } | null;
  readonly isPrivate?: boolean;
  readonly quotaBytes: number;
  /** The account that runs commands, if it is not the daemon's own. */
  readonly user: { readonly uid: number; readonly gid: number } | null;
}

export interface OpenedWorkspace {
  /** Names the workspace in the calls below until `close`, even after a restart of the daemon. */
  readonly id: string;
  readonly tree: string;
  /** A manifest that is known here, so that the origin can send a difference from it. */
  readonly base: ManifestHash | null;
}

export interface SiblingTree {
  readonly tree: string;
  readonly note: string | null;
  readonly isInUse: boolean;
}

export interface Wanted {
  /** Made by `encodeWant`; empty if nothing is wanted. */
  readonly want: Uint8Array;
  readonly objects: number;
  readonly bytes: number;
}

export interface CollectRequest {
  readonly id: string;
  readonly pack: string;
  /** False: nothing comes back, and only the state of the tree is noted. */
  readonly returns: boolean;
  readonly outputs: readonly string[];
  /** Limit for ignored files that come back without being named; null or absent: none do. */
  readonly bring?: IgnoredBudget | null;
  /** The command was interrupted, so the origin holds back all but ignored files. */
  readonly isHeld?: boolean;
  /** Folders made by preparation. They are neither brought back nor reported as left there. */
  readonly prepared: readonly string[];
}

export interface KeptWorkspace {
  readonly name: string;
  readonly origin: NodeId;
  readonly root: string;
  readonly slots: number;
  readonly inUse: number;
  readonly bytes: number;
  readonly usedMs: number;
}

export interface TakenPack {
  readonly objects: number;
  readonly bytes: number;
  readonly memory: ArrayBufferLike;
}

/** Trees of other nodes' projects, below `MESHWORK_HOME/workspaces/for/<origin>/<project>/<slot>/<label>`. */
export interface WorkspaceFiles {
  /** Takes the project's tree, which it may share with other commands, or a private copy. */
  open(request: OpenRequest): Promise<Result<OpenedWorkspace, WorkspaceRefusal>>;
  /** Takes a manifest (null: that of `base`), and maybe a pack of its objects. @returns those still missing */
  takeManifest(id: string, encoded: Uint8Array | null, pack?: Uint8Array): Promise<Result<Wanted, WorkspaceRefusal>>;
  /** Stores a pack's objects. The caller gives its buffer away and gets it back as `memory`, which spares new ones. */
  takePack(id: string, pack: Uint8Array): Promise<Result<TakenPack, WorkspaceRefusal>>;
  /** Makes the tree equal to the manifest, but for ignored products and changes of other commands that still use it. */
  place(
    id: string,
    onProgress: (files: number) => void,
  ): Promise<
    Result<
      { readonly written: number; readonly removed: number; readonly notices: readonly string[] },
      WorkspaceRefusal
    >
  >;
  /** Hashes what of files decides how dependencies are made; null for missing ones. Paths are relative to the root. */
  digest(id: string, paths: readonly string[]): Promise<readonly (string | null)[]>;
  /** Reads a small text stored beside the tree, such as a preparation stamp; null if there is none. */
  readNote(id: string, name: string): Promise<string | null>;
  writeNote(id: string, name: string, text: string): Promise<void>;
  /** Finds the trees of other work trees of the same repository, the last used first, each with its note of that name. */
  siblings(id: string, note: string): Promise<readonly SiblingTree[]>;
  /** Writes what the job changed into a change pack. */
  collect(request: CollectRequest): Promise<ChangePack>;
  /** The attempt's changes have reached the origin. A file that its next manifest lacks was deleted there. */
  arrived(origin: NodeId, key: AttemptKey): Promise<void>;
  close(id: string): Promise<void>;
  /** Finds the workspace of an attempt again after a restart of the daemon; null if there is none. */
  reopen(job: JobId, attempt: number): Promise<OpenedWorkspace | null>;
  /** Frees workspaces that an earlier daemon left open. Those of `attempts` go on. */
  releaseAllBut(attempts: readonly AttemptKey[]): Promise<void>;
  list(): Promise<{ readonly workspaces: readonly KeptWorkspace[]; readonly storeBytes: number }>;
  /**
   * Removes these trees; null: all unused ones without changes that their origin lacks. Returns their names.
   * @param of only those of this origin; with null as names also those with such changes
   */
  remove(
    names: readonly string[] | null,
    of?: NodeId,
  ): Promise<{ readonly removed: readonly string[]; readonly bytes: number }>;
  /** Removes the trees of these projects, which are gone at their origin. Those in use, or with changes that it lacks, stay. */
  removeGone(origin: NodeId, projects: readonly string[]): Promise<void>;
  /** Removes trees that were unused for `keepDays`, and the oldest while a quota is exceeded. */
  sweep(limits: { readonly quotaBytes: number; readonly keepDays: number }): Promise<void>;
}
