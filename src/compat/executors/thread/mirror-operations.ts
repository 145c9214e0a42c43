import { closeSync, openSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { MeshError } from '../../../util/index.ts';
import type {
  CallTree,
  RoundOutcome,
  RoundRequest,
} from '../../../sync/thread/origin-interface.ts';
import type { Project } from '../../../sync/thread/executor-interface.ts';
import type { ManifestHash } from '../../../protocol/sync/manifest.ts';
import type { ProjectStore } from '../../../sync/round/state/project-store.ts';
import { runRound } from '../../../sync/round/round.ts';
import { keepWithinLimit } from '../../../sync/round/shelving/shelf-limit.ts';
import { inheritedSecretDecisions } from '../../../sync/trees/sent-secrets.ts';
import { ChangePackFile, MalformedPack } from './change-pack-file.ts';
import { PackApplier } from './unpack.ts';
import { isGitState, Mirror, type MirrorSettings, removeOlder, SentStore } from './mirror.ts';
import { type MirrorContext, offerOf } from './offer.ts';
import {
  type FetchedPack,
  type FilledMirror,
  type MirrorKey,
  type OnPack,
  type OnProgress,
  SPARE_MIRROR,
} from '../../thread-interface.ts';
import { mirrorsIn } from '../../../sync/thread/origin-operations.ts';
import {
  decodeWant,
  type FileEntry,
  type Manifest,
  objectsOf,
} from '../../packs/manifest-codec.ts';
import { closingAsync, readAt } from '../../../platform/files/descriptors.ts';
import { encodeBlock, OBJECT_HEAD_BYTES, type PackedObject } from '../../packs/object-pack.ts';
import { shownPath } from '../../../protocol/sync/tree-path.ts';
import { bufferOf } from '../../../sync/files/byte-files.ts';
import { hashOf, openRegular } from '../../../sync/files/file-content.ts';
import { batchesOf } from '../../../sync/round/contents/pipeline.ts';

type Enqueue = <T>(project: Project, work: (store: ProjectStore) => Promise<T>) => Promise<T>;

export type MirrorFiles = Pick<MirrorOperations, keyof MirrorOperations>;

/**
 * The sync thread's work for old executors, which have no rounds. A mirror, which is a tree on this
 * machine, stands in for such an executor in rounds. Calls about one mirror must not overlap.
 */
export class MirrorOperations {
  readonly #settings: MirrorSettings;
  readonly #enqueue: Enqueue;
  readonly #manifests: SentStore;
  readonly #gitStates: SentStore;

  constructor(settings: MirrorSettings, enqueue: Enqueue) {
    this.#settings = settings;
    this.#enqueue = enqueue;
    this.#manifests = new SentStore(settings.folder, 'sent');
    this.#gitStates = new SentStore(settings.folder, 'sent-content');
  }

  /** Runs a round with the mirror, and describes it as a manifest unless that round failed. */
  fillMirror(
    request: RoundRequest,
    protocol: number,
    onProgress: OnProgress,
  ): Promise<FilledMirror> {
    return this.#withMirror(request, async (context) => {
      context.store.touch();
      const outcome = await roundOf(context, {}, onProgress);
      return { outcome, offer: outcome.fault === null ? await offerOf(context, protocol) : null };
    });
  }

  /**
   * Packs the file contents that the executor has asked for in `want`, and passes each pack to
   * `onPack`.
   */
  async sendMirror(
    key: MirrorKey,
    hash: ManifestHash,
    want: Uint8Array,
    onPack: OnPack,
  ): Promise<void> {
    const manifest = this.#manifests.manifest(hash);
    if (manifest === null)
      throw new MeshError('io', 'the list of files that was offered is not kept any more');
    for (const pack of packsOf(new Mirror(this.#settings, key), manifest, want)) await onPack(pack);
  }

  /**
   * Unpacks a job's changes into the mirror, and runs a round with it. A malformed pack is deleted.
   */
  bringPack(request: RoundRequest, pack: FetchedPack): Promise<RoundOutcome> {
    return this.#withMirror(request, async (context) => {
      const { store, mirror } = context;
      const base = this.#baseOf(pack);

      // The job may have been sent by an earlier release, or from another mirror.
      const { identities } = store.syncState(request.node, request.tree).facts;
      const hasAgreedState = identities?.there === mirror.identity;
      if (!hasAgreedState || !mirror.hasObjectsOf(base)) {
        const firstRound = await roundOf(context, { jobs: [] });
        if (firstRound.fault !== null) return firstRound;
      }

      // The job's base commits may no longer be on any branch here, and then no round copies them
      // to the mirror.
      if (!mirror.hasObjectsOf(base)) await mirror.copyObjects(store.git, store.repositories ?? []);

      const notices = await unpack(context, pack, base);
      const outcome = await roundOf(context, {});
      return { ...outcome, notices: [...outcome.notices, ...notices] };
    });
  }

  /**
   * Deletes mirrors last used before `mirrorsBeforeMs`, and spare mirrors and stored manifests last
   * used before `sentBeforeMs`.
   */
  async sweepMirrors({
    mirrorsBeforeMs,
    sentBeforeMs,
  }: {
    readonly mirrorsBeforeMs: number;
    readonly sentBeforeMs: number;
  }): Promise<void> {
    const { folder } = this.#settings;
    removeOlder(mirrorsIn(folder), (name) =>
      name.endsWith(`.${SPARE_MIRROR}`) ? sentBeforeMs : mirrorsBeforeMs,
    );
    for (const store of [this.#manifests, this.#gitStates])
      removeOlder(store.folder, () => sentBeforeMs);

    // Earlier releases cached file hashes in the folder `scan`.
    const keepsAllSent = sentBeforeMs <= 0;
    if (!keepsAllSent) rmSync(join(folder, 'scan'), { recursive: true, force: true });
  }

  /** The manifest that the pack's changes are relative to. */
  #baseOf({ bases }: FetchedPack): Manifest {
    const [stored] = bases.flatMap((hash) => this.#manifests.manifest(hash) ?? []);
    // Without a manifest every file counts as new on both sides, so that nothing here is replaced.
    return stored ?? { entries: [] };
  }

  #withMirror<T>(request: RoundRequest, work: (context: MirrorContext) => Promise<T>): Promise<T> {
    const { project, secrets } = request.scan;
    const inherited = inheritedSecretDecisions(this.#settings.folder, project.root);
    const scan = { ...request.scan, secrets: { ...inherited, ...secrets } };

    return this.#enqueue(project, async (store) => {
      const mirror = new Mirror(this.#settings, request);
      const stores = { manifests: this.#manifests, gitStates: this.#gitStates };
      const context = { request: { ...request, scan }, store, mirror, ...stores };
      return work(context).finally(() => mirror.close());
    });
  }
}

/** @returns notices about what did not come back */
async function unpack(
  context: MirrorContext,
  pack: FetchedPack,
  base: Manifest,
): Promise<readonly string[]> {
  try {
    return await closingAsync(openSync(pack.path, 'r'), async (fd) => {
      const file = await ChangePackFile.check(fd, pack.sha256, context.request.bytesMax);
      return new PackApplier(context, file, pack, base).run();
    });
  } catch (error) {
    // A power cut may have damaged the pack. Deleting it makes the next try fetch it again.
    if (error instanceof MalformedPack) rmSync(pack.path);
    throw error;
  }
}

async function roundOf(
  context: MirrorContext,
  overrides: Partial<RoundRequest>,
  onProgress?: OnProgress,
): Promise<RoundOutcome> {
  const { request, store, mirror } = context;
  const ask: CallTree = async (call, progress) => {
    if (progress !== null) await onProgress?.(progress);
    return mirror.answer(call);
  };

  const ofMirror: RoundRequest = {
    ...request,
    isMirror: true,
    foldersNewerThere: [],
    ...overrides,
  };
  const outcome = await runRound(store, ofMirror, ask);
  return keepWithinLimit(store, request, outcome);
}

/** Yields the objects that an executor wants of a mirror, as packs of one block each. */
function* packsOf(mirror: Mirror, { entries }: Manifest, want: Uint8Array): Generator<Uint8Array> {
  const asked = decodeWant(want, objectsOf(entries));
  if (asked === null) throw new MeshError('io', 'it wants contents that were not offered');

  const wanted = new Set(asked.map(({ hash }) => hash));
  const objects = function* (): Generator<PackedObject> {
    for (const entry of entries) if (entry.kind === 'file') yield* wantedOf(mirror, entry, wanted);
  };
  for (const batch of batchesOf(objects(), ({ bytes }) => OBJECT_HEAD_BYTES + bytes.length))
    yield encodeBlock(batch);
}

/** Yields the wanted objects of a file, and deletes them from `wanted`. */
function* wantedOf(mirror: Mirror, entry: FileEntry, wanted: Set<string>): Generator<PackedObject> {
  const objects = entry.chunks ?? [entry];
  if (!objects.some(({ hash }) => wanted.has(hash))) return;

  const gitState = isGitState(entry.path) ? mirror.gitState(entry.path) : null;
  const fd = openRegular(bufferOf(`${mirror.rootBytes}/${entry.path}`))?.fd ?? null;
  try {
    let offset = 0;
    for (const { hash, size } of objects) {
      const from = offset;
      offset += size;
      if (!wanted.delete(hash)) continue;
      const bytes =
        gitState?.subarray(from, offset) ?? (fd === null ? null : readAt(fd, from, size));
      if (bytes === null || hashOf(bytes) !== hash)
        throw new MeshError('io', `${shownPath(entry.path)} changed while it was sent`);
      yield { hash, bytes };
    }
  } finally {
    if (fd !== null) closeSync(fd);
  }
}
