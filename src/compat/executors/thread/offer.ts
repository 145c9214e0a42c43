// Describes a mirror, the local stand-in for an old executor's tree, as such a node expects a
// project: as a manifest that has `.git` as files, and ignore rules.
import { brotliCompressSync, constants } from 'node:zlib';
import { closingAsync } from '../../../platform/files/descriptors.ts';
import { type Entries, isProductEntry } from '../../../protocol/sync/file-entry.ts';
import {
  MANIFEST_ENTRIES_MAX,
  type ManifestHash,
  type ObjectHash,
  type TreePath,
  WHOLE_FILE_BYTES_MAX,
} from '../../../protocol/sync/manifest.ts';
import {
  childPath,
  folderOf,
  isAbsoluteLink,
  isPortableLink,
  isStashLog,
  isWithin,
  nameOf,
  shownPath,
  treePathProblem,
} from '../../../protocol/sync/tree-path.ts';
import type { TreeRules } from '../../../protocol/sync/tree-rules.ts';
import {
  IGNORED_APART_MAX,
  type IgnoreRules,
  RULE_FILES_MAX,
  RULES_CHARS_MAX,
} from '../../../protocol/sync/tree-session.ts';
import {
  bufferOf,
  listFolder,
  lstatOrNull,
  readIgnoreFile,
} from '../../../sync/files/byte-files.ts';
import { Chunker } from '../../../sync/files/chunker.ts';
import { hashSteps, openRegular } from '../../../sync/files/file-content.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import type { ProjectStore } from '../../../sync/round/state/project-store.ts';
import {
  excludesBeside,
  PLAIN_EXCLUDES,
  PLAIN_IGNORED,
} from '../../../sync/rules/dependency-recipes.ts';
import { foldersAboveAll, isSame, seemsTheSame } from '../../../sync/rules/round/path-states.ts';
import { IGNORE_FILE } from '../../../sync/scan/folder-contents.ts';
import type { Scan, ScanHere } from '../../../sync/scan/scan-types.ts';
import type { RoundRequest } from '../../../sync/thread/origin-interface.ts';
import { firstThatFit, MeshError, normalisedText, sumOf } from '../../../util/index.ts';
import { encodeManifest, type ManifestEntry, sortEntries } from '../../packs/manifest-codec.ts';
import type { Offer } from '../../thread-interface.ts';
import { GIT_FILE_MODE, isGitState, type Mirror, type SentStore } from './mirror.ts';

/** The folders of git that a manifest names even if they are empty. */
const GIT_FOLDER =
  /\/?\.git\/(?:objects(?:\/info|\/pack)?|refs(?:\/heads|\/tags)?|hooks|info|branches)$/;

/** A mirror that is open for one request, with the stores of its project and of what was sent. */
export interface MirrorContext {
  readonly request: RoundRequest;
  readonly store: ProjectStore;
  readonly mirror: Mirror;
  readonly manifests: SentStore;
  readonly gitStates: SentStore;
}

export async function offerOf(context: MirrorContext, protocol: number): Promise<Offer> {
  const { request, store, mirror, manifests } = context;
  const projectScan = await store.scanner.scan(request.scan, 'watched');
  if (!projectScan.ok) throw new MeshError('io', projectScan.error.message);

  const { treeRules: rules } = projectScan.value;
  const scanRequest = {
    rules,
    outputs: [],
    prepared: request.prepared,
    filesMax: MANIFEST_ENTRIES_MAX,
  };
  const mirrorScan = await mirror.server.scanner.scan(scanRequest, 'thorough');
  if (!mirrorScan.ok) throw new MeshError('io', mirrorScan.error.message);

  const agreed = store.syncState(request.node, request.tree).agreed.all;
  const keptByExecutor = ignoredRootsKeptByExecutor(
    request,
    agreed,
    projectScan.value,
    mirrorScan.value,
  );
  const leftOut = new Set([...keptByExecutor, ...projectScan.value.excluded.keys()]);
  const repositories = mirrorScan.value.repositories.filter((one) =>
    projectScan.value.repositories.includes(one),
  );

  const builder = new ManifestBuilder(context, protocol);
  await builder.addScanned(mirrorScan.value.entries, leftOut);
  for (const repository of repositories) await builder.addGit(childPath(repository, '.git'));
  const entries = builder.finish();

  const encoded = encodeManifest({ entries });
  return {
    manifest: manifests.keep(encoded) as ManifestHash,
    encoded: brotliCompressSync(encoded, { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } }),
    files: entries.length,
    bytes: sumOf(entries, (entry) => (entry.kind === 'file' ? entry.size : 0)),
    rules: ignoreRulesOf(rules, mirrorScan.value, mirror),
    apart: [...keptByExecutor].slice(0, IGNORED_APART_MAX),
  };
}

/**
 * The topmost ignored paths that are not sent, so that the executor keeps its own versions. These
 * are the folders that are newer there, and those that the round did not copy to the mirror whole,
 * since they are too large, or work only at their own path.
 */
function ignoredRootsKeptByExecutor(
  { foldersNewerThere, budget }: RoundRequest,
  agreed: Entries,
  projectScan: ScanHere,
  mirrorScan: Scan,
): Set<string> {
  const keptByExecutor = new Set(foldersNewerThere);
  const sendsProducts = budget !== null;
  if (!sendsProducts) return keptByExecutor;

  for (const scan of [projectScan, mirrorScan]) {
    for (const [path, { top: ignoredRoot }] of scan.entries) {
      const inProject = projectScan.entries.get(path);
      const inMirror = mirrorScan.entries.get(path);
      // Rounds do not copy the modes of folders to a mirror, so two folders always count as alike.
      if (inProject?.kind === 'folder' && inMirror?.kind === 'folder') continue;

      // A file that has only been modified since the round, such as a log, is sent in the mirror's
      // version.
      const isOnlyModified =
        inProject !== undefined && isSame(inMirror, agreed.get(path)) && agreed.has(path);
      const isAlike = seemsTheSame(inProject, inMirror) || isOnlyModified;
      if (ignoredRoot !== undefined && !isAlike) keptByExecutor.add(ignoredRoot);
    }
  }
  return keptByExecutor;
}

/**
 * Rules beyond the limits are dropped. The executor then sends more files back, which stay in the
 * mirror.
 */
function ignoreRulesOf(rules: TreeRules, scan: Scan, mirror: Mirror): IgnoreRules {
  const ofProject = rulesOfProject(rules, scan, mirror);
  const ofGit = rules.repositories.map(({ folder, excludes: text }) => ({
    folder,
    text,
    source: 'exclude' as const,
  }));

  const all = [...ofGit, ...ofProject.filter(({ text }) => text !== '')];
  return firstThatFit(all.slice(0, RULE_FILES_MAX), RULES_CHARS_MAX, ({ text }) => text.length);
}

/** The rules that are not git's: the defaults without git, `.meshworkignore`, and the settings. */
function rulesOfProject(rules: TreeRules, scan: Scan, { rootBytes }: Mirror): IgnoreRules {
  const ruleIn = (folder: string, text: string): IgnoreRules[number] => ({
    folder,
    text,
    source: 'project',
  });

  const paths = [...scan.entries.keys()];
  const isInNoRepository = (path: string): boolean =>
    !rules.repositories.some(({ folder }) => folder === '' || path.startsWith(`${folder}/`));
  const plainParts = rules.parts.filter(({ kind }) => kind === 'plain');
  const besideRecipes = paths.filter(
    (path) => excludesBeside(nameOf(path)) !== undefined && isInNoRepository(path),
  );
  const ignoreFiles = paths.filter((path) => nameOf(path) === IGNORE_FILE);

  return [
    ...plainParts.map(({ folder }) => ruleIn(folder, PLAIN_IGNORED + PLAIN_EXCLUDES)),
    ...besideRecipes.map((path) => ruleIn(folderOf(path), excludesBeside(nameOf(path)) ?? '')),
    ...ignoreFiles.map((path) =>
      ruleIn(folderOf(path), normalisedText(readIgnoreFile(`${rootBytes}/${path}`))),
    ),
    ruleIn('', rules.exclude.join('\n')),
  ];
}

/** Gathers the entries of a mirror's manifest, and hashes the files whose hashes no scan has. */
class ManifestBuilder {
  readonly #entries: ManifestEntry[] = [];
  readonly #context: MirrorContext;
  /** The version of the protocol that the executor speaks. */
  readonly #protocol: number;
  readonly #slice = new TimeSlice();

  constructor(context: MirrorContext, protocol: number) {
    this.#context = context;
    this.#protocol = protocol;
  }

  /** Adds the files, folders and links of a scan, except for what lies within `leftOut`. */
  async addScanned(scanned: Entries, leftOut: ReadonlySet<string>): Promise<void> {
    const sendsProducts = this.#context.request.budget !== null;
    for (const [name, entry] of scanned) {
      const path = name as TreePath;
      if (isWithin(path, leftOut) || (!sendsProducts && isProductEntry(entry))) continue;

      if (entry.kind === 'file')
        await this.#addFile(path, entry.mode, Math.floor(entry.timeUs / 1000), entry.hash);
      else if (entry.kind === 'folder') this.#entries.push({ kind: 'folder', path });
      else this.#addLink(path, entry.target);
    }
  }

  /** Adds a `.git`, or a folder in it, with all that is below. */
  async addGit(folder: string): Promise<void> {
    const { mirror } = this.#context;
    for (const { name, kind } of listFolder(`${mirror.rootBytes}/${folder}`) ?? []) {
      const path = childPath(folder, name) as TreePath;
      if (kind === 'folder') {
        if (GIT_FOLDER.test(path)) this.#entries.push({ kind, path });
        await this.addGit(path);
      }
      if (kind !== 'file' || treePathProblem(path) !== null) continue;

      const mtimeMs = Math.floor(lstatOrNull(`${mirror.rootBytes}/${path}`)?.mtimeMs ?? 0);
      const state = isGitState(path) ? mirror.gitState(path) : null;
      if (state === null) await this.#addFile(path, GIT_FILE_MODE, mtimeMs, null);
      else this.#addGitState(path, state, mtimeMs);
    }
  }

  /**
   * Returns the sorted entries without the folders that have content, since a manifest lists only
   * empty folders.
   */
  finish(): ManifestEntry[] {
    const foldersWithContent = foldersAboveAll(this.#entries.map(({ path }) => path));
    const entries = sortEntries(this.#entries.filter(({ path }) => !foldersWithContent.has(path)));

    const takesStashLog = this.#protocol > 1;
    return entries.filter(({ path }) => takesStashLog || !isStashLog(path));
  }

  /** @param hash null if it is not known yet */
  async #addFile(
    path: TreePath,
    mode: number,
    mtimeMs: number,
    hash: string | null,
  ): Promise<void> {
    const where = `${this.#context.mirror.rootBytes}/${path}`;
    const stat = lstatOrNull(where);
    if (stat === null) throw goneError(path);
    if (this.#slice.isOver()) await this.#slice.pause();

    const file = { kind: 'file', path, mode, mtimeMs } as const;
    if (hash !== null && stat.size <= WHOLE_FILE_BYTES_MAX) {
      this.#entries.push({ ...file, size: stat.size, hash: hash as ObjectHash, chunks: null });
      return;
    }

    const opened = openRegular(bufferOf(where));
    if (opened === null) throw goneError(path);
    const chunker = opened.stat.size > WHOLE_FILE_BYTES_MAX ? new Chunker() : null;
    const read = await closingAsync(opened, () =>
      this.#slice.runInSlices(hashSteps(opened.fd, chunker?.add)),
    );
    const chunks = chunker?.finish() ?? null;
    this.#entries.push({ ...file, hash: read.hash, size: read.size, chunks });
  }

  /** Leaves out a link that the executor would refuse. */
  #addLink(path: TreePath, target: string): void {
    const takesAbsoluteLinks = this.#protocol > 1;
    if (isPortableLink(path, target) || (takesAbsoluteLinks && isAbsoluteLink(target)))
      this.#entries.push({ kind: 'link', path, target });
  }

  /** The content is stored, too, since the job's changes to git will be relative to it. */
  #addGitState(path: TreePath, state: Uint8Array, mtimeMs: number): void {
    const chunker = state.length > WHOLE_FILE_BYTES_MAX ? new Chunker() : null;
    chunker?.add(state);
    const hash = this.#context.gitStates.keep(state) as ObjectHash;
    const chunks = chunker?.finish() ?? null;

    const file = { kind: 'file', path, mode: GIT_FILE_MODE, mtimeMs } as const;
    this.#entries.push({ ...file, size: state.length, hash, chunks });
  }
}

const goneError = (path: string): MeshError =>
  new MeshError('io', `${shownPath(path)} is gone from the copy that was to be sent`);
