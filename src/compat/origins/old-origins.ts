import { join } from 'node:path';
import { err, type Logger, messageOf, type NodeId, ok } from '../../util/index.ts';
import type { TreeMessageOf, WsOpen } from '../../protocol/sync/tree-session.ts';
import type { Filler, Progress } from '../../sync/executor/tree-session.ts';
import type { TreeLink } from '../../sync/thread/tree-channel.ts';
import { ChangePacks } from './change-packs.ts';
import { type ArrivingManifests, FrameInbox } from './frame-inbox.ts';
import { CHANGE_PACKS_FOLDER, type OldOriginFiles, type OldTalk } from '../thread-interface.ts';

/** An origin gives up a session that shows no progress. So a session that waits for another reports a rising count. */
const WAITING_SIGN_MS = 5000;

export interface OldOriginsOptions {
  /** MESHWORK_HOME/workspaces. */
  readonly folder: string;
  readonly files: OldOriginFiles;
  readonly link: (node: NodeId) => TreeLink | null;
  readonly log: Logger;
}

/** The executor's end of the messages by which origins of version 1 and 2 send files and fetch changes. */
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
    if (message.t === 'ws.fetch') return link === null ? undefined : this.packs.serve(from, message, link);
    this.packs.drop(from, message);
    const warn = (error: unknown): void =>
      log.warn('that changes arrived could not be noted', { error: messageOf(error) });
    files.settleOld(from).catch(warn);
  }

  /** Opens the stream of a session. */
  filler(from: NodeId, open: WsOpen, link: TreeLink): Filler {
    const inbox = new FrameInbox(link.mux, open.up, from, this.#manifests);
    const fill: Filler['fill'] = async (id, onProgress) => {
      let signs = 0;
      const wait = (): void => onProgress({ phase: 'receiving', files: 0, bytes: 0, line: String(++signs) });
      const waiting = setInterval(wait, WAITING_SIGN_MS);
      const talk = talkOf(open, link, inbox, onProgress);
      try {
        const filled = await this.#options.files.fillOld(id, open, (said) => {
          if (said.t === 'want') clearInterval(waiting);
          return talk(said);
        });
        if (filled.ok) inbox.finish();
        return filled;
      } finally {
        clearInterval(waiting);
        inbox.free();
      }
    };
    return { fill, close: (why) => inbox.close(why) };
  }
}

function talkOf(open: WsOpen, link: TreeLink, inbox: FrameInbox, onProgress: (progress: Progress) => void): OldTalk {
  const { job, attempt } = open;
  return async (said) => {
    if (said.t === 'begin') {
      if (inbox.failure !== null) return err(inbox.failure);
      // Without a base the origin sends its whole manifest, never a difference.
      link.send({ t: 'ws.base', job, attempt, base: null });
      inbox.begin();
      return inbox.next();
    }
    if (said.t === 'placed') {
      onProgress({ phase: 'placing', files: said.files, bytes: 0, line: '' });
      return ok(null);
    }
    const { objects, bytes } = said;
    if (said.t === 'received') {
      onProgress({ phase: 'receiving', files: objects, bytes, line: '' });
      return inbox.next();
    }
    inbox.free();
    link.send({ t: 'ws.want', job, attempt, want: Buffer.from(said.want).toString('base64'), objects, bytes });
    return objects === 0 ? ok(null) : inbox.next();
  };
}
