import { z } from 'zod';
import type { NodeId } from '../../util/index.ts';
import { contentHashSchema, type ExclusionReason } from './file-entry.ts';
import { TREE_PATH_BYTES_MAX } from './file-limits.ts';

const permissions = z.int().min(0).max(0o7777);

export const diskStateSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('file'),
    size: z.int().nonnegative(),
    mode: permissions,
    /** Absent if the content was not asked for, and null if it could not be read. */
    hash: contentHashSchema.nullable().optional(),
  }),
  z.object({ kind: z.literal('link'), target: z.string().max(2 * TREE_PATH_BYTES_MAX) }),
  z.object({ kind: z.literal('folder'), mode: permissions }),
  /**
   * A `.git`. What lies in it is not listed. That of a submodule or a linked work tree is no
   * folder.
   */
  z.object({ kind: z.literal('repository'), isFolder: z.boolean() }),
  z.object({ kind: z.literal('special') }),
  z.object({ kind: z.literal('unreadable') }),
]);
export type DiskState = Readonly<z.infer<typeof diskStateSchema>>;

/** What a tree's record says of a folder of dependencies, held against the lockfiles there now. */
export const installStateSchema = z.enum(['up to date', 'outdated', 'made by a command']);
export type InstallState = z.infer<typeof installStateSchema>;

/** Reasons that a later round with that node removes. */
export type PassingReason =
  | 'changed_here'
  | 'not_home_yet'
  | 'postponed'
  | 'held'
  | 'rebase'
  | 'withdrawn'
  | 'install_due'
  | 'no_agreed_state'
  | 'changing';

/** Reasons that hold until the user changes a rule or a file. */
export type LastingReason =
  | ExclusionReason
  | 'made_there'
  | 'other_place'
  | 'over_budget'
  | 'same_name'
  | 'tool_record'
  | 'jj_state'
  | 'git_stays'
  | 'never_travels'
  | 'temporary';

export type DifferenceReason = PassingReason | LastingReason;

/**
 * A path in which a project and a tree differ. A folder stands for all below it that differs for
 * the same reason. A ref, HEAD or the index has the path of git's file for it, and counts no files.
 */
export interface ReportedDifference {
  readonly path: string;
  /** The side that alone has the path; `both` if each has something else. */
  readonly side: 'here' | 'there' | 'both';
  readonly files: number;
  readonly bytes: number;
  /** Null if nothing explains the difference. */
  readonly reason: DifferenceReason | null;
  /** Only without a reason: why rounds pass the path over, which the check has found untrue. */
  readonly disproved?: DifferenceReason;
}

export interface TreeCheck {
  readonly files_alike: number;
  /** Those without a reason come first. */
  readonly differences: readonly ReportedDifference[];
  readonly more: number;
  /** How many differences have no reason, whether they are listed or not. */
  readonly unexplained: number;
}

export interface CheckReport {
  /**
   * False if a difference has no reason, or if there are trees and none of them could be checked.
   */
  readonly ok: boolean;
  readonly root: string;
  readonly trees: readonly (TreeCheck & { readonly node: string; readonly node_id: NodeId })[];
  /** The nodes that have a tree of the project, but could not be checked. */
  readonly unchecked: readonly {
    readonly node: string;
    readonly node_id: NodeId;
    readonly why: string;
  }[];
}
