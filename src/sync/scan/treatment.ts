// How a scan treats a path: as a source (`src/a.c`), as a product (`build/a.o`), or as excluded
// with a reason (a cache, or a match of `.meshworkignore`).
import type { SecretKind } from '../../commands/rules/secrets/secret-contents.ts';
import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import type { Scope } from './scope.ts';

export interface UndecidedSecret {
  readonly whySecret: SecretKind;
  /** What the user is asked about: the file, or its folder with a slash. Null if nobody is asked. */
  readonly askedAs: string | null;
  /** A command that must leave runs without it. */
  readonly isInIgnoredFolder: boolean;
}

/** Why the user may have to be told of a path. */
export type Remark =
  | 'dependency'
  | 'sent secret'
  | 'skipped secret'
  | UndecidedSecret
  /** The user has decided about it, but git's copy travels anyway. */
  | 'tracked secret'
  /** It leads from dependencies into the global store of their package manager. */
  | 'link to store'
  | { readonly notice: string; readonly leadsOutOfProject?: true };

export interface Listing {
  /** Why the path is left out; null if it gets an entry. */
  readonly excluded: ExclusionReason | null;
  /**
   * The topmost ignored folder above the path, or the path itself if only that is ignored. Null for
   * what travels as a source.
   */
  readonly ignoredRoot: string | null;
  readonly remark?: Remark;
}

/** What the ignore rules say of a path, before it is checked for secrets. */
export interface Treatment extends Listing {
  /** Like `ignoredRoot`, but also set for what travels as a source although git ignores it. */
  readonly gitIgnoredRoot: string | null;
  /** The path holds dependencies, which a node installs itself if they are not sent. */
  readonly isDependency: boolean;
}

export interface FolderTreatment extends Treatment, Pick<Scope, 'mayInclude' | 'isSentByDecision'> {
  /** Something in the folder may be listed, even if the folder is `excluded`. */
  readonly shouldEnter: boolean;
  /** The folder is, or lies in, dependencies whose files are listed. */
  readonly listsDependencies: boolean;
  /** A decision to send the folder overrules the ignore file that leaves it out. */
  readonly overrulesIgnoreFile: boolean;
}

export const SOURCE: Treatment = {
  excluded: null,
  ignoredRoot: null,
  gitIgnoredRoot: null,
  isDependency: false,
};

export const SOURCE_FOLDER: FolderTreatment = {
  ...SOURCE,
  shouldEnter: true,
  mayInclude: true,
  isSentByDecision: false,
  listsDependencies: false,
  overrulesIgnoreFile: false,
};

/** For what lies beside the folders that `--sync` has joined into a project. */
export const OUTSIDE_OF_PROJECT: FolderTreatment = {
  ...SOURCE_FOLDER,
  excluded: 'ignore_file',
  shouldEnter: false,
};

export const excludedAs = (excluded: ExclusionReason, remark?: Remark): Listing =>
  remark === undefined ? { excluded, ignoredRoot: null } : { excluded, ignoredRoot: null, remark };
