// A `send` holds for the nodes that the user knew of, and not for a machine that joins later. This
// is stored beside `secrets.json`, so that the file keeps the form which people and 2.1.0 read.
import { z } from 'zod';
import type { NodeId } from '../../util/index.ts';
import { nodeIdSchema } from '../../protocol/mesh/trust.ts';
import { readSecretsFile, writeSecretsFile } from './secrets-files.ts';

/** Of the nodes that `add` has installed, the latest are kept. */
const INSTALLED_MAX = 1024;

const nodesSchema = z.array(nodeIdSchema);
const storedSchema = z.object({
  /** The members when this file was made. They get what an earlier release or an editor has stored. */
  first: nodesSchema,
  /** The nodes that this machine has installed by `add`. Every `send` holds for them. */
  installed: nodesSchema,
  /** `project` and each of `keys` name a `send` in `secrets.json`. */
  sends: z.array(z.object({ project: z.string(), keys: z.array(z.string()), nodes: nodesSchema })),
});
type Stored = z.infer<typeof storedSchema>;

/** Gives the nodes for which a stored `send` holds. */
export type RecipientsOfSend = (project: string, key: string) => ReadonlySet<NodeId>;

export class SecretRecipients {
  readonly #path: string;
  readonly #members: () => readonly NodeId[];

  constructor(path: string, members: () => readonly NodeId[]) {
    this.#path = path;
    this.#members = members;
  }

  /** @throws MeshError `bad_config`, `io` */
  read(): RecipientsOfSend {
    const { first, installed, sends } = this.#stored();
    const byProject = new Map<string, Map<string, ReadonlySet<NodeId>>>();
    for (const { project, keys, nodes } of sends) {
      const byKey = byProject.getOrInsert(project, new Map());
      const recipients = new Set([...nodes, ...installed]);
      for (const key of keys) byKey.set(key, recipients);
    }
    const ofUnnoted = new Set([...first, ...installed]);
    return (project, key) => byProject.get(project)?.get(key) ?? ofUnnoted;
  }

  /**
   * Notes that the user sends these secrets to the present members.
   * @param isSent tells whether an earlier `send` is still stored
   */
  noteSend(
    project: string,
    keys: readonly string[],
    isSent: (project: string, key: string) => boolean,
  ): void {
    const stored = this.#stored();
    const renewed = new Set(keys);
    const earlier = stored.sends.flatMap((send) => {
      const isRenewed = (key: string): boolean => send.project === project && renewed.has(key);
      const kept = send.keys.filter((key) => isSent(send.project, key) && !isRenewed(key));
      return kept.length === 0 ? [] : { ...send, keys: kept };
    });
    const sends = [...earlier, { project, keys, nodes: this.#members() }];
    writeSecretsFile(this.#path, { ...stored, sends });
  }

  noteInstalled(node: NodeId): void {
    const stored = this.#stored();
    const installed = [...new Set([...stored.installed, node])].slice(-INSTALLED_MAX);
    writeSecretsFile(this.#path, { ...stored, installed });
  }

  #stored(): Stored {
    const stored = readSecretsFile(this.#path, storedSchema);
    if (stored !== null) return stored;

    const made = { first: [...this.#members()], installed: [], sends: [] };
    writeSecretsFile(this.#path, made);
    return made;
  }
}
