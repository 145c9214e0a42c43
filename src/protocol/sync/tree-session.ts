import { z } from 'zod';
import { GLOB_CHARS_MAX, OUTPUT_GLOBS_MAX } from '../limits.ts';
import {
  attemptMessage,
  attemptShape,
  leaseIdSchema,
  REASON_CHARS_MAX,
  streamIdSchema,
} from '../jobs/jobs.ts';
import { TREE_PATH_BYTES_MAX } from './file-limits.ts';
import { envSchema, PATH_CHARS_MAX } from '../jobs/job-spec.ts';

/**
 * Messages by which a job gets a tree (`ws`: workspace) at its executor. Files travel by calls of
 * `tree-calls.ts`.
 * ```
 * origin                                executor
 *   ws.tree (lease, project)           →   a tree is taken
 *   ← ws.taken
 *   a round, then ws.filled            →   ← ws.progress …
 *   ← ws.ready (or ws.failed)              dependencies are prepared
 *   job.start …
 * ```
 * A session ends with its link.
 */
export const PREPARE_STEPS_MAX = 32;
export const PREPARE_INPUTS_MAX = 256;
const PARTS_MAX = 16;
export const GONE_PROJECTS_MAX = 256;

const count = z.int().nonnegative();
/** One character per byte, see TreePath; '' is the root. */
const treePath = z.string().max(TREE_PATH_BYTES_MAX);

/**
 * A package or other entry in a folder of dependencies such as `node_modules`. Texts have one
 * character per byte.
 */
const installedPackageSchema = z.object({
  name: treePath,
  /**
   * `generated`: a folder or file that is no package. `link`: it stands for a folder, as after
   * `npm link`.
   */
  kind: z.enum(['generated', 'link']).optional(),
  /**
   * For a link: where it leads from the lockfile's folder, or '' if that is outside of the project.
   */
  version: z.string(),
  /** The hash of the package's files, except machine code; '' if they are not compared. */
  hash: z.string(),
  /** The package holds machine code. */
  is_native: z.boolean().optional(),
  /** The package is installed only on some platforms. */
  is_optional: z.boolean().optional(),
  /**
   * What the package manager's settings on that machine do with the package's install script, if it
   * has one.
   */
  script: z.enum(['runs', 'is skipped', 'unknown']).optional(),
  /** How many files it has, if it is generated or has an install script. */
  files: count.optional(),
});
export type InstalledPackage = z.infer<typeof installedPackageSchema>;

/**
 * A command that makes what is ignored and not sent, such as `npm ci`. It runs in `folder` when its
 * inputs changed.
 */
export const prepareStepSchema = z.object({
  folder: treePath,
  run: z.string().min(1).max(8192),
  /** The tool whose version matters (`npm`), or ''. */
  tool: z.string().max(255),
  /** Files whose content matters, relative to the root. */
  inputs: z.array(treePath).max(PREPARE_INPUTS_MAX),
  /**
   * What the command makes (`node_modules`), relative to the root. If it is missing, the command
   * must run.
   */
  makes: z.array(treePath).max(PREPARE_INPUTS_MAX),
  /** The command is the project's own, which knows where its packages go. */
  is_configured: z.boolean().optional(),
});
const comparedStepSchema = prepareStepSchema.extend({
  /** What the origin has in these folders, for the executor to compare. */
  here: z
    .object({
      packages: z.array(installedPackageSchema),
      /** A fingerprint of the packages and of the project's patches. */
      print: z.string().max(64),
      /** If the executor gets something else, the session fails. Otherwise a notice says so. */
      must_match: z.boolean(),
    })
    .optional(),
});
export type PrepareStep = z.infer<typeof comparedStepSchema>;

/** Names a project without telling its path: half a SHA-256. */
export const projectKeySchema = z.string().regex(/^[0-9a-f]{32}$/);
const projectKeys = z.array(projectKeySchema).min(1).max(GONE_PROJECTS_MAX);

const WS_FAILURES = [
  'refused',
  'no_space',
  'quota',
  'collision',
  'needs_prepare',
  'prepare_failed',
  'expired',
  'busy',
  'io',
  'unknown',
] as const;
export type WsFailure = (typeof WS_FAILURES)[number];

/**
 * The tree that all commands of a project share at an executor. Private trees are numbered from 2
 * on.
 */
export const SHARED_TREE = '1';
export const treeNameSchema = z.string().regex(/^[1-9]\d{0,3}$/);

/** What an origin tells an executor, which has granted it a slot, about a job's project. */
const treeRequestSchema = z.object({
  ...attemptShape,
  lease: leaseIdSchema,
  project: projectKeySchema,
  /**
   * The same for all work trees of one repository, so that a new one gets dependencies from another
   * one's tree.
   */
  repository: projectKeySchema.optional(),
  /** The name of the project's folder, for people and for the tree there. */
  label: z.string().min(1).max(255),
  /**
   * The project's path at its origin. Commands see the tree at this path, if the executor's system
   * allows that.
   */
  root: z.string().max(PATH_CHARS_MAX),
  folder: treePath,
  /**
   * The job's directory as the submitter's shell names it: absolute, maybe through symbolic links.
   */
  typed: z.string().max(PATH_CHARS_MAX),
  /**
   * Folders that are shown at their own paths, the job's one first. If absent, the root is shown.
   */
  parts: z.array(treePath).min(1).max(PARTS_MAX).optional(),
  /** For people: a file which shows that a build tree works only if the project lies at `root`. */
  build_tree: z.string().max(PATH_CHARS_MAX).optional(),
  /**
   * Build folders that are missing here, too, and that may be copied from another work tree of the
   * repository.
   */
  builds: z.array(treePath).max(PREPARE_STEPS_MAX),
  /** The job's variables, for preparation, which runs before `job.start`. */
  env: envSchema,
  umask: z.int().min(0).max(0o777),
  returns: z.boolean(),
});
export type TreeRequest = z.infer<typeof treeRequestSchema>;

const viewNeedsSchema = z.object({
  /** The command runs a container tool. */
  containers: z.boolean().optional(),
  /**
   * The command runs a program that fails in a view. `is_certain` is false if only a makefile or
   * script says so.
   */
  without_view: z
    .object({ program: z.string().regex(/^[\w-]{1,64}$/), is_certain: z.boolean() })
    .optional(),
});
export type ViewNeeds = z.infer<typeof viewNeedsSchema>;

/**
 * Which changed files the executor may send along with a scan. `portable` is all but build folders.
 */
export const wantedFilesSchema = z.enum(['sources', 'portable', 'all']);
export type WantedFiles = z.infer<typeof wantedFilesSchema>;
export const outputGlobsSchema = z
  .array(z.string().min(1).max(GLOB_CHARS_MAX))
  .max(OUTPUT_GLOBS_MAX)
  .readonly();
const callNumber = z.int().min(1).max(0xffff_ffff);
/**
 * When the command has ended, the executor repeats its last scan (`look`) with these values, as
 * answer to `call`.
 */
const scanAheadRequestSchema = z.object({
  call: callNumber,
  outputs: outputGlobsSchema,
  wanted: wantedFilesSchema,
});
export type ScanAheadRequest = z.infer<typeof scanAheadRequestSchema>;

export const treeMessageSchema = z.discriminatedUnion('t', [
  /** Origin → executor: asks for a tree of the project. A private one is for this job alone. */
  z.object({
    t: z.literal('ws.tree'),
    ...treeRequestSchema.shape,
    is_private: z.boolean(),
    /** The command runs only container tools, and so runs even if an install fails. */
    only_containers: z.boolean().optional(),
    /** The folders in which the round may put pnpm's record of an install. */
    pnpm_folders: z.array(treePath).max(PREPARE_STEPS_MAX),
    /**
     * The submitter's home. A project below it is also shown at the matching path below the
     * executor's home.
     */
    home: z.string().max(PATH_CHARS_MAX).optional(),
    /**
     * The project is compiled to machine code, so a tree at another place keeps a build of its own.
     */
    compiles: z.boolean(),
    ...viewNeedsSchema.shape,
    /** The interpreters that the project's virtual environments run on. */
    programs: z.array(z.string().max(PATH_CHARS_MAX)).max(PREPARE_STEPS_MAX),
  }),
  /**
   * Executor → origin: the tree in which the job will run, and whether commands see it at the
   * project's real path.
   */
  attemptMessage('ws.taken', {
    tree: treeNameSchema,
    is_own_path: z.boolean(),
    /** Unless `is_own_path`: the tree's path, with links resolved. */
    real_path: z.string().min(1).max(PATH_CHARS_MAX).optional(),
    /**
     * For each of the requested `programs` that the executor has: its file name after resolving
     * symlinks.
     */
    programs: z.record(z.string(), z.string()).optional(),
    /**
     * The `cwd` that `ws.ready` is going to have, without notices, if nothing has
     * to be prepared.
     */
    cwd: z.string().max(PATH_CHARS_MAX).optional(),
  }),
  /**
   * Origin → executor: a round has filled the tree. The steps install what was not sent.
   */
  attemptMessage('ws.filled', {
    prepare: z.array(comparedStepSchema).max(PREPARE_STEPS_MAX),
    /**
     * The tree is filled only after this call, which travels on the other socket.
     */
    after_call: callNumber.optional(),
    /**
     * `job.start` follows at once, for this `cwd` of `ws.taken`, and waits for the
     * tree.
     */
    starts_in: z.string().max(PATH_CHARS_MAX).optional(),
    /** Asks for the scan that is sent ahead of the round after the job. */
    last_look: scanAheadRequestSchema.optional(),
  }),
  /**
   * Origin → executor: opens the two streams that carry the calls of all rounds on this link, and
   * their answers.
   */
  z.object({ t: z.literal('ws.channel'), up: streamIdSchema, down: streamIdSchema }),
  /** Executor → origin, every few seconds while it works, with the last line of a step. */
  attemptMessage('ws.progress', {
    phase: z.enum(['receiving', 'preparing']),
    line: z.string().max(200),
  }),
  /**
   * Executor → origin: all files are in place, and `job.start` may follow. `cwd` is the job's
   * directory there.
   */
  attemptMessage('ws.ready', {
    cwd: z.string().max(PATH_CHARS_MAX),
    notices: z.array(z.string().max(REASON_CHARS_MAX)).max(16),
    /** Those of the notices which say that the installed packages differ from the origin's. */
    package_notices: z.array(z.string().max(REASON_CHARS_MAX)).max(16),
    prepare_ms: z.number().nonnegative(),
    /** A step of the preparation has run, and may have changed sources. */
    has_run: z.boolean(),
    /** The link at the project's path waits for a dialog of macOS, so that path leads nowhere. */
    is_link_pending: z.boolean().optional(),
  }),
  /**
   * Executor → origin: the session has failed and is over. Its lease is no longer needed.
   */
  attemptMessage('ws.failed', {
    code: z.enum(WS_FAILURES),
    message: z.string().max(REASON_CHARS_MAX * 8),
    /** With `needs_prepare`: what was installed there is not what the origin has. */
    differs: z.boolean().optional(),
  }),
  attemptMessage('ws.close', {}),
  /** Origin → executor: these work trees are gone, so their spare trees can be deleted. */
  z.object({
    t: z.literal('ws.gone'),
    projects: projectKeys,
    /** The origin's budget for ignored files. */
    budget: z.object({ bytes_max: count, files_max: count }),
    /** For now, the trees go only if their room is needed. A message without this follows. */
    only_notes: z.boolean().optional(),
    /** Git has dropped these work trees. Otherwise they may be only away or moved. */
    is_certain: z.boolean(),
  }),
  /** Origin → executor: takes back any `ws.gone` that was not certain. */
  z.object({ t: z.literal('ws.back'), projects: projectKeys }),
  /** Origin → executor: these projects were trials, so their trees go with all that they hold. */
  z.object({ t: z.literal('ws.discard'), projects: projectKeys }),
  /** Origin → executor: a command in this project may follow, so its tree is worth scanning now. */
  z.object({ t: z.literal('ws.expect'), project: projectKeySchema }),
]);
export type TreeMessage = z.infer<typeof treeMessageSchema>;
export type TreeMessageOf<T extends TreeMessage['t']> = Extract<TreeMessage, { t: T }>;
