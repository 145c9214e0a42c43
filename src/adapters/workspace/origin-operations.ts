import { statSync } from 'node:fs';
import { threadId } from 'node:worker_threads';
import { bytesOfText } from '../../base/byte-text.ts';
import { MeshError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import { RecentMap } from '../../base/recent-map.ts';
import type { Result } from '../../base/result.ts';
import type {
  Applied,
  ApplyRequest,
  EncodedChange,
  FittedIgnored,
  IgnoredBudget,
  Project,
  ProjectFiles,
  Scan,
  ScanRefusal,
  ScanRequest,
} from '../../ports/workspace.ts';
import { encodeManifest } from '../../wire/manifest-codec.ts';
import { compareManifests, encodeDifference } from '../../wire/manifest-difference.ts';
import type { Manifest, ManifestEntry, ManifestHash, ObjectHash } from '../../wire/manifest.ts';
import { BLOCK_HEAD_BYTES, OBJECT_HEAD_BYTES } from '../../wire/object-pack.ts';
import { isAbsoluteLink, isStashLog } from '../../wire/tree-path.ts';
import { CHANGED_PACK_BYTES_MAX } from '../../wire/workspace.ts';
import { applyChanges, type ApplyContext } from './changes/apply.ts';
import { BroughtFiles } from './changes/local-edits.ts';
import { KnownNames } from './select/known-names.ts';
import { SentManifests } from './scan/manifest-store.ts';
import { compressManifest, OneLargeTree } from './objects/manifest-transport.ts';
import { handOver, type ThreadSettings } from './thread-messages.ts';
import { PackSource, type Places, type WantedObject } from './objects/pack-source.ts';
import { findProject, homeFolders } from './look/project-root.ts';
import { ProjectScanner, type Select } from './scan/project-scanner.ts';
import { fitEntries } from './scan/fit-entries.ts';
import { selectFiles } from './select/select-files.ts';
import { sentDecisions } from './slots/sent-decisions.ts';
import { TransferCosts } from './objects/transfer-cost.ts';
import { ContentPlaces } from './scan/virtual-files.ts';

/** Change packs above this size are applied one at a time, since their lists may have some hundred thousand paths. */
const LARGE_CHANGES_BYTES = 2 * 1024 * 1024;
/** Limit for transfers at a time. Each needs memory for a pack and an open file. */
const SOURCES_MAX = 256;
/** Each thread counts from its own number. So a number from a lost thread never names another project's files. */
const SOURCES_OF_A_LIFE = 2 ** 32;
/** Number of returned files that are remembered: as many as a large build makes. */
const RETURNED_MAX = 32_768;

export interface OriginParts {
  readonly select: Select;
  readonly apply: (request: ApplyRequest, context: ApplyContext) => Promise<Result<Applied, ScanRefusal>>;
}

/** The work on projects of this node, see `ProjectFiles`. */
export class OriginOperations implements ProjectFiles {
  readonly #settings: ThreadSettings;
  readonly #parts: OriginParts;
  readonly #manifests: SentManifests;
  readonly #places: ContentPlaces;
  readonly #scanner: ProjectScanner;
  readonly #costs: TransferCosts;
  readonly #sources = new Map<number, PackSource>();
  readonly #largeChanges = new OneLargeTree();
  /** When contents came back from jobs. They are not sent unasked: the job's node has them, and others ask for them. */
  readonly #returned = new RecentMap<ObjectHash, number>(RETURNED_MAX);
  readonly #brought = new BroughtFiles();
  #lastSource = threadId * SOURCES_OF_A_LIFE;

  constructor(settings: ThreadSettings, parts: OriginParts) {
    this.#settings = settings;
    this.#parts = parts;
    this.#manifests = new SentManifests(`${settings.folder}/sent`);
    this.#places = new ContentPlaces(`${settings.folder}/sent-content`);
    this.#scanner = new ProjectScanner(`${settings.folder}/scan`, parts.select, this.#manifests, this.#places);
    this.#costs = new TransferCosts(this.#manifests);
  }

  async findProject(cwd: string, named: string | null): Promise<Result<Project | null, ScanRefusal>> {
    return findProject(cwd, named, homeFolders([this.#settings.home]));
  }

  async scan(request: ScanRequest): Promise<Result<Scan, ScanRefusal>> {
    return this.#scanner.scan(request);
  }

  async cost(manifest: ManifestHash, base: ManifestHash | null): Promise<{ files: number; bytes: number }> {
    return this.#costs.of(manifest, base);
  }

  /** Takes out ignored folders: all if `budget` is null, else those that exceed it, and those in `keptThere`. */
  async fit(
    hash: ManifestHash,
    ignored: readonly string[],
    base: ManifestHash | null,
    budget: IgnoredBudget | null,
    keptThere: readonly string[],
  ): Promise<FittedIgnored & { manifest: ManifestHash }> {
    const cost = this.#costs.of(hash, base);
    const isLittle = budget !== null && cost.bytes <= budget.bytesMax && cost.files <= budget.filesMax;
    if (ignored.length === 0 || (isLittle && keptThere.length === 0)) return { manifest: hash, apart: [], missed: [] };
    const whole = this.#manifestOf(hash);
    const known = base === null ? null : this.#manifests.load(base);
    const others = known?.entries ?? [];
    const { entries, ...fitted } = fitEntries(whole.entries, { ignored, known: others, budget, keptThere });
    return { ...fitted, manifest: fitted.apart.length === 0 ? hash : this.#manifests.put({ entries }) };
  }

  /** Removes what nodes of the first release refuse: links to absolute paths, and git's log of stashes. */
  async forFirstRelease(hash: ManifestHash): Promise<ManifestHash> {
    const { entries } = this.#manifestOf(hash);
    const others = entries.filter((entry) =>
      entry.kind === 'link' ? !isAbsoluteLink(entry.target) : !isStashLog(entry.path),
    );
    return others.length === entries.length ? hash : this.#manifests.put({ entries: others });
  }

  /** Encodes only the difference from `base` if that is known here. */
  async encodeManifest(hash: ManifestHash, base: ManifestHash | null): Promise<Uint8Array> {
    const manifest = this.#manifestOf(hash);
    const from = base === null ? null : this.#manifests.load(base);
    const encoded =
      base === null || from === null
        ? encodeManifest(manifest)
        : encodeDifference(base, compareManifests(from, manifest));
    return compressManifest(encoded);
  }

  /** Like `encodeManifest`, with the objects that a node with `base` lacks if they are small, but none from jobs. */
  async encodeChanged(project: Project, hash: ManifestHash, base: ManifestHash): Promise<EncodedChange> {
    const transfer = this.#costs.transfer(hash, base);
    // Without the base no difference can be made. The executor gets the whole manifest, and asks for what it lacks.
    if (transfer === null || !this.#manifests.touch(base)) {
      return { manifest: await this.encodeManifest(hash, base), pack: null };
    }
    const { difference, lacking } = transfer;
    const manifest = compressManifest(encodeDifference(base, difference));
    return { manifest, pack: this.#packOf(project, hash, lacking) };
  }

  /** @returns a number for `nextPack`; null if `want` does not fit the manifest */
  async openPacks(
    project: Project,
    hash: ManifestHash,
    want: Uint8Array,
    executorIs: 'here' | 'away' = 'away',
  ): Promise<number | null> {
    if (this.#sources.size >= SOURCES_MAX) {
      throw new MeshError('limit', `${SOURCES_MAX} transfers are under way here; this one was not begun.`);
    }
    const root = bytesOfText(project.root);
    const source = PackSource.of(root, this.#placesOf(hash), this.#manifestOf(hash), want, executorIs);
    if (source === null) return null;
    this.#lastSource += 1;
    this.#sources.set(this.#lastSource, source);
    return this.#lastSource;
  }

  async nextPack(source: number, spent: ArrayBuffer | null = null): Promise<Result<Uint8Array | null, ScanRefusal>> {
    const packs = this.#sources.get(source);
    if (packs === undefined) throw new MeshError('internal', `there is no source ${source} of packs`);
    const pack = packs.next(spent);
    if (pack.ok && pack.value !== null) handOver(pack.value);
    return pack;
  }

  async filesAfter(source: number): Promise<readonly number[] | null> {
    return this.#sources.get(source)?.filesAfter() ?? null;
  }

  async closePacks(source: number): Promise<void> {
    this.#sources.get(source)?.close();
    this.#sources.delete(source);
  }

  async pinManifest(manifest: ManifestHash, job: JobId): Promise<void> {
    this.#manifests.pin(manifest, job);
  }

  async unpinManifest(job: JobId): Promise<void> {
    this.#manifests.unpin(job);
  }

  async unpinAllBut(jobs: readonly JobId[]): Promise<void> {
    this.#manifests.unpinAllBut(new Set(jobs));
  }

  /** Applies a pack of changes that a job made. Large ones wait for each other. */
  async apply(request: ApplyRequest): Promise<Result<Applied, ScanRefusal>> {
    const { size } = statSync(request.pack);
    return this.#largeChanges.run(size > LARGE_CHANGES_BYTES, () => {
      const onApplied = (changed: readonly ManifestEntry[]): void => this.#noteContentsFromJob(changed);
      const returnedMs = (hash: ObjectHash): number | null => this.#returned.get(hash) ?? null;
      const { env } = this.#settings;
      const sentContent = (hash: ObjectHash): Uint8Array | null => this.#places.virtual(hash);
      const context = { manifests: this.#manifests, onApplied, returnedMs, brought: this.#brought, env, sentContent };
      return this.#parts.apply(request, context);
    });
  }

  /** Packs objects to send unasked, except those that jobs made. Null if there are none, too many, or one changed. */
  #packOf(project: Project, hash: ManifestHash, objects: readonly WantedObject[]): Uint8Array | null {
    const unsent = objects.filter(({ hash: object }) => !this.#returned.has(object));
    const bytes = unsent.reduce((sum, { size }) => sum + size + OBJECT_HEAD_BYTES, 2 * BLOCK_HEAD_BYTES);
    if (unsent.length === 0 || bytes > CHANGED_PACK_BYTES_MAX) return null;
    const source = new PackSource(bytesOfText(project.root), this.#placesOf(hash), unsent, 'away');
    const pack = source.next();
    source.close();
    return pack.ok ? pack.value : null;
  }

  #noteContentsFromJob(changed: readonly ManifestEntry[]): void {
    const nowMs = Date.now();
    for (const entry of changed) if (entry.kind === 'file') this.#returned.set(entry.hash, nowMs);
  }

  #placesOf(hash: ManifestHash): Places {
    const { read } = this.#places;
    return { elsewhere: this.#places.elsewhere(hash), virtual: (object) => this.#places.virtual(object), read };
  }

  #manifestOf(hash: ManifestHash): Manifest {
    const manifest = this.#manifests.load(hash);
    if (manifest === null) throw new MeshError('io', `the manifest ${hash} is not kept here any more; scan again`);
    return manifest;
  }
}

export function createOriginOperations(settings: ThreadSettings): ProjectFiles {
  let latest: { readonly project: Project['key']; readonly known: KnownNames } | null = null;
  return new OriginOperations(settings, {
    select: async (request, replaced) => {
      const { key } = request.project;
      if (latest?.project !== key) latest = { project: key, known: new KnownNames() };
      const secrets = { ...sentDecisions(settings.folder, request.project.root), ...request.secrets };
      return selectFiles({ ...request, secrets }, settings.env, replaced, latest.known);
    },
    apply: applyChanges,
  });
}
