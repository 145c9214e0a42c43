// What the main thread and the sync thread pass to each other in their work for nodes of protocols
// 1 and 2, which the code calls old origins and old executors.

import type { Result } from '../util/index.ts';
import type { ManifestHash } from '../protocol/sync/manifest.ts';
import type { WsOpen } from '../protocol/sync/tree-session.ts';
import type { TreeRefusal } from '../sync/thread/executor-interface.ts';
import type { RoundOutcome, RoundProgress, RoundRequest } from '../sync/thread/origin-interface.ts';

/**
 * Below `MESHWORK_HOME/workspaces`: `<origin>/<attempt>.pack` holds what a job of an old origin
 * changed.
 */
export const CHANGE_PACKS_FOLDER = 'changes-for';

/**
 * Reports a step to the old origin.
 * @returns the manifest or pack that it sends next; null if none follows
 */
export type ReportStep = (
  step:
    | { readonly t: 'begin' }
    | {
        readonly t: 'want';
        readonly want: Uint8Array;
        readonly objects: number;
        readonly bytes: number;
      }
    | { readonly t: 'received'; readonly objects: number; readonly bytes: number }
    | { readonly t: 'placed'; readonly files: number },
) => Promise<Result<Uint8Array | null, TreeRefusal>>;

export type OnProgress = (progress: RoundProgress) => Promise<void>;
export type OnPack = (pack: Uint8Array) => Promise<void>;
export type FilledMirror = { readonly outcome: RoundOutcome; readonly offer: Offer | null };

/**
 * A mirror is a tree on this machine that stands in for an old executor in rounds. The spare one is
 * used for a node that may have a real tree by now, whose agreed state must stay as it is.
 */
export const SPARE_MIRROR = 'spare';

export type MirrorKey = Pick<RoundRequest, 'scan' | 'node' | 'tree'>;

/** What `ws.open` says about a mirror's files. */
export interface Offer extends Pick<WsOpen, 'manifest' | 'files' | 'bytes' | 'rules'> {
  /** The manifest, compressed. */
  readonly encoded: Uint8Array;
  /** Ignored paths that are not sent, so that the executor keeps its own versions of them. */
  readonly apart: readonly string[];
}

export interface FetchedPack {
  readonly path: string;
  readonly sha256: string;
  /**
   * The manifests that the changes may be relative to. The first one that is still stored here is
   * used.
   */
  readonly bases: readonly ManifestHash[];
  /** The job shared its tree, in which ignored files and times count. */
  readonly isShared: boolean;
  /** No pack of a job that ended later in that tree has come yet. */
  readonly isInOrder: boolean;
  /** An earlier release has applied the ignored files already. */
  readonly skipsIgnored: boolean;
}
