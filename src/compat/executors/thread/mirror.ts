import { mkdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { bytesOfText, err, messageOf } from '../../../util/index.ts';
import { sanitiseGitConfig } from '../../../protocol/sync/git-config.ts';
import type { TreeCall, TreeFault } from '../../../protocol/sync/tree-calls.ts';
import { lstatOrNull, readBytes } from '../../../sync/files/byte-files.ts';
import { GIT_INDEX_BYTES_MAX, normalisedIndex } from '../../../sync/git/index-file.ts';
import { identityOf } from '../../../sync/scan/disk-facts.ts';
import { ignoreGitOrDiskFailure } from '../../../sync/repository/failure.ts';
import { GitEndpoint } from '../../../sync/repository/git-endpoint.ts';
import { GitLink } from '../../../sync/repository/git-link.ts';
import { NodeRepository } from '../../../sync/repository/node-repository.ts';
import { decodeCallFrame, NO_BYTES } from '../../../sync/endpoint/call-frame.ts';
import { SpareTrees } from '../../../sync/trees/spare-trees.ts';
import { TreeQuota } from '../../../sync/trees/tree-quota.ts';
import { TreeServer } from '../../../sync/trees/tree-server.ts';
import { PRIVATE_FOLDER_MODE, Tree } from '../../../sync/trees/tree.ts';
import { TreeRegistry } from '../../../sync/trees/tree-registry.ts';
import type { MirrorKey } from '../../thread-interface.ts';
import { frameOf } from '../../../sync/thread/executor-operations.ts';
import { mirrorsIn } from '../../../sync/thread/origin-operations.ts';
import { decodeManifest, type Manifest } from '../../packs/manifest-codec.ts';
import { ifThere, namesIn } from '../../../platform/files/if-there.ts';
import { replaceFile } from '../../../platform/files/replace-file.ts';
import { hashOf } from '../../../sync/files/file-content.ts';
import { insideGit, isGitObject } from '../../../protocol/sync/tree-path.ts';

/**
 * If a node damages `.git`, git must not take the project's files for a bare repository and obey
 * their `config`.
 */
const GIT_SETTINGS = '[safe]\n\tbareRepository = explicit\n';

export const GIT_FILE_MODE = 0o644;

export interface MirrorSettings {
  /** MESHWORK_HOME/workspaces. */
  readonly folder: string;
  readonly env: Readonly<Record<string, string>>;
}

/**
 * A tree on this machine that stands in for an old executor's tree in rounds. No command ever runs
 * in it.
 */
export class Mirror {
  readonly root: string;
  /** The same path, with one character per byte. */
  readonly rootBytes: string;
  readonly meta: string;
  readonly server: TreeServer;
  readonly git: GitEndpoint;

  constructor(settings: MirrorSettings, { scan, node, tree: name }: MirrorKey) {
    const project = scan.project.key;
    const folder = join(mirrorsIn(settings.folder), `${project}.${node}.${name}`);
    const record = { folder: 'project', usedMs: 0, bytes: 0, measuredMs: 0 };
    const tree = new Tree(folder, { origin: node, project, name }, record);
    const trees = new TreeRegistry(folder, null);
    this.root = tree.root;
    this.rootBytes = bytesOfText(tree.root);
    this.meta = tree.meta;

    mkdirSync(tree.meta, { recursive: true, mode: PRIVATE_FOLDER_MODE });
    // `removeOlder` takes the folder's time for that of its last use.
    utimesSync(folder, new Date(), new Date());
    trees.makeRoot(tree);

    // Hide the user's git config: it may define filter programs, which a node could invoke through
    // `.gitattributes`.
    writeFileSync(join(tree.meta, '.gitconfig'), GIT_SETTINGS);
    const env = { ...settings.env, HOME: tree.meta, XDG_CONFIG_HOME: tree.meta };

    // Without an agreed state no file in a mirror counts as changed: a job's pack is kept until a
    // round has applied it.
    const earlier = { newerIn: () => Promise.resolve([]), forget: () => undefined };
    const spare = new SpareTrees(trees, { env, contentsOfOldOrigin: () => null });
    const room = new TreeQuota(trees, spare, Number.POSITIVE_INFINITY);
    this.server = new TreeServer(tree, { earlier, trees, room, env });
    this.git = new GitEndpoint({
      root: tree.root,
      scratch: join(tree.meta, 'git'),
      env,
      side: 'there',
    });
  }

  get identity(): string | null {
    const stat = lstatOrNull(this.rootBytes);
    return stat === null ? null : identityOf(stat);
  }

  /** Whether the mirror has every file of `.git/objects` that this manifest lists. */
  hasObjectsOf({ entries }: Manifest): boolean {
    return entries.every(
      ({ kind, path }) =>
        kind !== 'file' || !isGitObject(path) || lstatOrNull(`${this.rootBytes}/${path}`),
    );
  }

  /**
   * Copies all git objects of these repositories into the mirror. If git fails, the next round
   * reports that.
   */
  async copyObjects({ repositories }: GitEndpoint, folders: readonly string[]): Promise<void> {
    const incomingPackBytesMax = 0;
    const link = new GitLink(
      (args, body = NO_BYTES) => this.git.serve(args, body),
      'this machine',
      incomingPackBytesMax,
    );
    for (const folder of folders) {
      const from = repositories.find(folder);
      if (from !== null)
        await new NodeRepository(link, folder, repositories)
          .sendAllObjects(from)
          .catch(ignoreGitOrDiskFailure);
    }
  }

  /** Answers a call of a round, as an executor would. */
  async answer(frame: Uint8Array): Promise<Uint8Array> {
    const { value, body } = decodeCallFrame(frame);
    const { call } = value as { readonly call: TreeCall };

    // Refreshing an index would read the files through the system's filters, and no command here
    // gains by it.
    const withoutRefresh = call.op === 'finish' ? { ...call, repositories: [] } : call;
    const served = await this.server
      .serve(withoutRefresh, body)
      .catch((error: unknown) => err<TreeFault>({ code: 'io', message: messageOf(error) }));
    const mayCompress = false;
    if (served.ok) return frameOf(served, mayCompress);

    const message = `its copy of the project on this machine failed: ${served.error.message}`;
    return frameOf(err({ ...served.error, message }), mayCompress);
  }

  /**
   * Reads a state file of `.git` as it is sent (index normalised, config sanitised); null if it is
   * missing.
   */
  gitState(path: string): Uint8Array | null {
    const content = readBytes(`${this.rootBytes}/${path}`, GIT_INDEX_BYTES_MAX);
    if (content === null) return null;

    const inside = insideGit(path);
    if (inside === 'index') return normalisedIndex(content) ?? content;
    return inside === 'config' ? safeConfig(content) : content;
  }

  async close(): Promise<void> {
    this.server.scanner.stopWatching();
    await this.server.endpoint.finish();
    this.server.scanner.flush();
  }
}

export const safeConfig = (content: Buffer): Buffer =>
  Buffer.from(sanitiseGitConfig(content.toString('latin1')), 'latin1');

/** Whether a path in `.git` holds state, such as a ref or the index, and no objects. */
export const isGitState = (path: string): boolean =>
  insideGit(path)?.startsWith('objects/') === false;

/**
 * What was sent to old executors, by its hash: manifests in `workspaces/sent`, and the files with
 * git's state in `workspaces/sent-content`. Earlier releases filled both folders in the same way.
 */
export class SentStore {
  readonly folder: string;

  constructor(workspaces: string, name: 'sent' | 'sent-content') {
    this.folder = join(workspaces, name);
  }

  /**
   * Stores the content, or renews its modification time if it is stored already.
   * @returns its hash
   */
  keep(content: Uint8Array): string {
    const hash = hashOf(content);
    const path = join(this.folder, hash);
    const isStored = ifThere(() => utimesSync(path, new Date(), new Date())) !== null;
    if (isStored) return hash;

    mkdirSync(this.folder, { recursive: true, mode: 0o700 });
    replaceFile(path, content);
    return hash;
  }

  read(hash: string): Buffer | null {
    const content = ifThere(() => readFileSync(join(this.folder, hash)));
    return content !== null && hashOf(content) === hash ? content : null;
  }

  manifest(hash: string): Manifest | null {
    const content = this.read(hash);
    const decoded = content === null ? null : decodeManifest(content);
    return decoded?.ok === true ? decoded.value : null;
  }
}

export function removeOlder(folder: string, beforeMs: (name: string) => number): void {
  for (const name of namesIn(folder)) {
    const path = join(folder, name);
    if (statSync(path).mtimeMs < beforeMs(name)) rmSync(path, { recursive: true });
  }
}
