import { join } from 'node:path';
import { err, type Logger, messageOf, type NodeId, ok } from '../../util/index.ts';
import type { TreeMessageOf, WsOpen } from '../../protocol/sync/tree-session.ts';
import type { Filler, Progress } from '../../sync/executor/tree-session.ts';
import type { TreeLink } from '../../sync/thread/tree-channel.ts';
import { ChangePacks } from './change-packs.ts';
import { CHANGE_PACKS_FOLDER, type ReportStep } from '../thread-interface.ts';
import type { OldOriginFiles } from './thread/old-trees.ts';
import { type ArrivingManifests, FrameInbox } from './frame-inbox.ts';

/**
 * An origin abandons a session without progress. So a waiting session reports a rising count at
 * this interval.
 */
const KEEPALIVE_MS = 5000;

interface OldOriginsOptions {
  /** MESHWORK_HOME/workspaces. */
  readonly folder: string;
  readonly files: OldOriginFiles;
  readonly link: (node: NodeId) => TreeLink | null;
  readonly log: Logger;
  readonly decoderRefusal: (node: NodeId) => string | null;
}

/**
 * The executor's end of the messages by which origins of version 1 and 2 send files and fetch
 * changes.
 */
export class OldOrigins {
  readonly packs: ChangePacks;
  readonly #options: OldOriginsOptions;
  readonly #manifests: ArrivingManifests = new Map();

  constructor(options: OldOriginsOptions) {
    this.#options = options;
    this.packs = new ChangePacks(join(options.folder, CHANGE_PACKS_FOLDER), options.log);
  }

  receive(from: NodeId, message: TreeMessageOf<'ws.fetch' | 'ws.drop'>): void {
    const { files, log } = this.#options;
    const link = this.#options.link(from);
    if (message.t === 'ws.fetch')
      return link === null ? undefined : this.packs.serve(from, message, link);

    this.packs.drop(from, message);
    const warn = (error: unknown): void =>
      log.warn('that changes arrived could not be noted', { error: messageOf(error) });
    files.settleOld(from).catch(warn);
  }

  /**
   * Opens the stream of a session (one job's file transfer), and returns the object that fills a
   * tree from it.
   */
  filler(from: NodeId, open: WsOpen, link: TreeLink): Filler {
    const message = this.#options.decoderRefusal(from);
    if (message !== null)
      return { fill: async () => err({ code: 'refused', message }), close: () => undefined };

    const inbox = new FrameInbox(link.mux, open.up, from, this.#manifests);
    const fill: Filler['fill'] = async (id, onProgress) => {
      let reports = 0;
      const reportWaiting = (): void =>
        onProgress({ phase: 'receiving', files: 0, bytes: 0, line: String(++reports) });
      const keepAlive = setInterval(reportWaiting, KEEPALIVE_MS);

      const report = reporterOf(open, link, inbox, onProgress);
      try {
        const filled = await this.#options.files.fillOld(id, open, (step) => {
          if (step.t === 'want') clearInterval(keepAlive);
          return report(step);
        });
        if (filled.ok) inbox.finish();
        return filled;
      } finally {
        clearInterval(keepAlive);
        inbox.free();
      }
    };
    return { fill, close: (why) => inbox.close(why) };
  }
}

/** Tells the origin of each step of the sync thread, and answers it with the next frame. */
function reporterOf(
  open: WsOpen,
  link: TreeLink,
  inbox: FrameInbox,
  onProgress: (progress: Progress) => void,
): ReportStep {
  const { job, attempt } = open;
  return async (step) => {
    if (step.t === 'begin') {
      if (inbox.failure !== null) return err(inbox.failure);
      // Without a base the origin sends its whole manifest, never a difference.
      link.send({ t: 'ws.base', job, attempt, base: null });
      inbox.begin();
      return inbox.next();
    }

    if (step.t === 'placed') {
      onProgress({ phase: 'placing', files: step.files, bytes: 0, line: '' });
      return ok(null);
    }

    const { objects, bytes } = step;
    if (step.t === 'received') {
      onProgress({ phase: 'receiving', files: objects, bytes, line: '' });
      return inbox.next();
    }

    // The thread has read the manifest by now, and knows which contents it lacks.
    inbox.free();
    const want = Buffer.from(step.want).toString('base64');
    link.send({ t: 'ws.want', job, attempt, want, objects, bytes });
    return objects === 0 ? ok(null) : inbox.next();
  };
}
