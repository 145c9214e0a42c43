// The repositories of one endpoint. On an executor it also reads, makes and changes them when the
// origin asks. The requests are declared in `protocol/sync/git-calls.ts`.
import { randomUUID } from 'node:crypto';
import {
  constants,
  copyFileSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { closing } from '../../platform/files/descriptors.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import {
  type GitAnswer,
  FAILED_WITHOUT_GIT,
  gitCallSchema,
  gitDeltaSchema,
  type GitFingerprints,
  type GitRequest,
  type MoveAnswer,
  type ObjectFormat,
  objectIdsSchema,
  packOrderSchema,
  type ReadAnswer,
} from '../../protocol/sync/git-calls.ts';
import { type GitSetting, isDiskSetting, writeGitConfig } from '../../protocol/sync/git-config.ts';
import { childPath, filePathProblem } from '../../protocol/sync/tree-path.ts';
import { RecentMap, unreachable } from '../../util/index.ts';
import { bufferOf, lstatOrNull } from '../files/byte-files.ts';
import {
  CONFIG,
  deltaOf,
  type GitDelta,
  isEmpty,
  isRef,
  NO_STATE,
  stashIdsOf,
  withDelta,
} from '../rules/git-state.ts';
import { describeFailure, GitFailure, ignoreGitOrDiskFailure, MissingGit } from './failure.ts';
import { listAfresh } from './fresh-listing.ts';
import { digestOf, readPiece } from './git-files.ts';
import { mayMatchIndex } from '../git/index-file.ts';
import type { FileAt } from '../rules/round/path-states.ts';
import { applyDelta, endRebase, refreshIndex } from './move-refs.ts';
import { readPack, writePack } from './packs.ts';
import { type GitEndpointOptions, Repositories } from './repositories.ts';
import type { Repository, Snapshot } from './repository.ts';

const REMEMBERED_MAX = 1024;
/** Of each repository, the agreed state and the newest ones that were read are kept. */
const STATES_KEPT_MAX = 3;
const ERROR_CHARS_MAX = 400;
const NO_BODY = new Uint8Array(0);
/** A new repository gets these folders, since scripts write into them without creating them. */
const USUAL_FOLDERS = ['hooks', 'info', 'branches'];
/**
 * This file holds a random text, by which an origin notices that a job has replaced the repository.
 */
const IDENTITY_FILE = 'meshwork-identity';

type Served = { value: GitAnswer; body: Uint8Array };

/** The packs in the trees of the repository's other work trees. */
export interface PackSource {
  exists(): boolean;
  /** Copies a pack or its index from that path in such a tree. False if none has it whole. */
  copy(path: string, checksum: string, to: string): Promise<boolean>;
}

/**
 * The repositories of the user's folder, or of a tree on an executor. They are named by their
 * folders, in bytes.
 */
export class GitEndpoint {
  readonly repositories: Repositories;
  /**
   * When each notice was last shown, or each failure last occurred, so that rounds don't repeat it
   * every second.
   */
  readonly lastEventMs = new RecentMap<string, number>(REMEMBERED_MAX);
  /** The repositories from which the shelf's ref has been removed. */
  readonly withoutOldShelfRef = new WeakSet<Repository>();
  /** The states that were read lately, by fingerprint, so that an answer can be a delta to one. */
  readonly #states = new WeakMap<Repository, RecentMap<string, Snapshot>>();
  /** The id of the last call that has succeeded. A call may say that it has to follow that one. */
  #lastSucceeded: string | undefined;
  readonly #siblings: PackSource | undefined;

  constructor(options: GitEndpointOptions & { readonly siblings?: PackSource }) {
    this.#siblings = options.siblings;
    this.repositories = new Repositories(options);
  }

  /**
   * Fingerprints the state of each repository, without starting git. Folders without a repository
   * are left out.
   */
  fingerprints(folders: readonly string[]): GitFingerprints {
    const entries = folders.flatMap((folder) => {
      const scan = this.repositories.find(folder)?.scan();
      if (scan === undefined) return [];
      return [[folder, { mark: scan.fingerprint, busy: scan.busy }] as const];
    });
    return Object.fromEntries(entries);
  }

  /**
   * Call this only for a tree in which no job runs: a lock there was left by a git that was killed.
   */
  removeDeadLocks(folders: readonly string[]): void {
    for (const repository of this.repositories.among(folders)) {
      for (const lock of repository.scan().locks())
        if (lstatOrNull(lock) !== null) repository.files.remove(lock);
    }
  }

  /**
   * Lists the project's files and folders that git runs or takes settings from, even if they don't
   * exist yet.
   */
  pathsThatRun(folders: readonly string[]): Promise<readonly string[]> {
    const root = `${this.repositories.root}/`;
    const inside = [...this.repositories.among(folders), ...this.repositories.enclosing()]
      .flatMap((repository) => repository.settingsFiles.pathsThatRun())
      .filter((path) => path.startsWith(root));
    const paths = new Set(inside.map((path) => path.slice(root.length)));
    return Promise.resolve([...paths].filter((path) => filePathProblem(path) === null));
  }

  /** Those of the repositories in which git might take one of these files for unchanged. */
  worthRefreshing(folders: readonly string[], files: readonly FileAt[]): string[] {
    return folders.filter((folder) => {
      const prefix = folder === '' ? '' : `${folder}/`;
      const inside = files.filter(({ path }) => path.startsWith(prefix));
      if (inside.length === 0) return false;

      const index = this.repositories.find(folder)?.scan().index?.value;
      const sizes = new Map(
        inside.map(({ path, entry }) => [path.slice(prefix.length), entry.size]),
      );
      return index == null || mayMatchIndex(index, sizes);
    });
  }

  /**
   * Refreshes the index, so that commands like `git diff-index` don't report files that a round
   * placed as modified.
   */
  async refresh(folders: readonly string[]): Promise<void> {
    // A failure can be ignored: the next `git status` does the same, and the round reports why git
    // fails.
    for (const repository of this.repositories.among(folders))
      await refreshIndex(repository).catch(ignoreGitOrDiskFailure);
  }

  /**
   * Answers an origin's calls, one at a time. Request and answer bodies are buffered in two files,
   * so their size does not matter. A failure of git is returned as an answer.
   * @throws if the call does not match its schema
   */
  async serve(args: unknown, body: Uint8Array): Promise<Served> {
    const { request, at, id, after } = gitCallSchema.parse(args);
    try {
      if (after !== undefined && after !== this.#lastSucceeded)
        throw new GitFailure('the step before has failed');
      const served = await this.#serve(request, at, body);
      this.#lastSucceeded = id;
      return served;
    } catch (error) {
      const failed = error instanceof MissingGit ? FAILED_WITHOUT_GIT : describeFailure(error);
      return { value: { failed: failed.slice(0, ERROR_CHARS_MAX) }, body: NO_BODY };
    }
  }

  /**
   * A long request comes as `put`s and a last piece, and the rest of a long answer is fetched by
   * `get`s.
   * @param at the offset of `body` in the whole request
   */
  async #serve(request: GitRequest, at: number, body: Uint8Array): Promise<Served> {
    const requestFile = this.repositories.scratchFile('asked');
    const answerFile = this.repositories.scratchFile('answer');
    if (request.kind === 'get') return pieceOfAnswer(answerFile, request.from);

    storePieceOfRequest(requestFile, at, body);
    if (request.kind === 'put') return { value: { bytes: 0 }, body: NO_BODY };

    const value = await this.#carryOut(request, requestFile, answerFile).finally(() =>
      rmSync(requestFile, { force: true }),
    );
    // Git has written a pack straight into the answer's file.
    if (request.kind !== 'pack') writeFileSync(answerFile, JSON.stringify(value ?? null));
    return pieceOfAnswer(answerFile, 0);
  }

  async #carryOut(
    request: Exclude<GitRequest, { kind: 'put' | 'get' }>,
    requestFile: string,
    answerFile: string,
  ): Promise<unknown> {
    const requestBody = (): unknown => JSON.parse(readFileSync(requestFile, 'utf8'));
    if (request.kind === 'make')
      return this.#make(request.repository, request.format, gitDeltaSchema.parse(requestBody()));
    if (request.kind === 'remove') return this.repositories.remove(request.repository);

    const repository = this.repositories.get(request.repository);
    switch (request.kind) {
      case 'read':
        return this.#read(repository, request.known);
      case 'list':
        return [...(await listAfresh(repository))];
      case 'move':
        if (request.endsRebase) endRebase(repository);
        return this.#move(repository, request.from, gitDeltaSchema.parse(requestBody()));
      case 'has': {
        const present = await repository.typesOf(objectIdsSchema.parse(requestBody()));
        return [...present.keys()];
      }
      case 'pack':
        return writePack(repository, packOrderSchema.parse(requestBody()), answerFile);
      case 'unpack':
        return readPack(repository, requestFile);
      case 'store':
        return storePackFile(repository, requestFile, request.name);
      case 'copy': {
        const path = childPath(request.repository, `.git/objects/pack/${request.name}`);
        const isCopied = (await this.#siblings?.copy(path, request.checksum, requestFile)) === true;
        if (isCopied) await storePackFile(repository, requestFile, request.name);
        return isCopied;
      }
      default:
        return unreachable(request);
    }
  }

  async #make(folder: string, format: ObjectFormat, delta: GitDelta): Promise<boolean> {
    // Remove a `.git` that is partly deleted or leads out of the tree, since git could not use it.
    if (this.repositories.find(folder) === null) this.repositories.remove(folder);
    const repository = await this.repositories.make(folder, format);
    if (repository === null) return false;

    const { files, gitDirs } = repository;
    const settings = firstSettingsOf(repository, format, delta);
    files.write(`${gitDirs.own}/config`, writeGitConfig(settings));
    for (const name of USUAL_FOLDERS) files.makeFolder(`${gitDirs.own}/${name}`);
    return true;
  }

  /** @param knownFingerprint of a state that the origin has, to which the answer may refer */
  async #read(repository: Repository, knownFingerprint: string | null): Promise<ReadAnswer> {
    const { own, shared } = repository.gitDirs;
    const identity = ensureIdentity(repository);

    const base = this.#states.get(repository)?.get(knownFingerprint ?? '');
    // The agreed state must not be pushed out by the newer ones.
    if (base !== undefined) this.#remember(repository, base);
    const now = await repository.read();
    this.#remember(repository, now);

    const { fingerprint, format, state } = now;
    const delta = deltaOf(base?.state ?? NO_STATE, state);
    return {
      mark: fingerprint,
      format,
      identity,
      isLinked: own !== shared,
      isWhole: base === undefined,
      delta,
      hasSiblings: isEmpty(state) && this.#siblings?.exists() === true,
    };
  }

  async #move(
    repository: Repository,
    expectedFingerprint: string,
    delta: GitDelta,
  ): Promise<MoveAnswer> {
    const from = await repository.read();
    if (from.fingerprint !== expectedFingerprint) return null;

    const changes = delta.filter(([key, value]) => (from.state.get(key) ?? null) !== value);
    const nameInReflog = 'origin';
    const moved = await applyDelta(repository, from, changes, nameInReflog);
    if (moved === null) return null;

    this.#remember(repository, moved);
    return answerToMove(from, changes, moved);
  }

  #remember(repository: Repository, snapshot: Snapshot): void {
    if (snapshot.fingerprint === '') return;
    const states = this.#states.get(repository) ?? new RecentMap(STATES_KEPT_MAX);
    states.set(snapshot.fingerprint, snapshot);
    this.#states.set(repository, states);
  }
}

/** The origin's settings, what `git init` has found out about this disk, and the object format. */
function firstSettingsOf(
  repository: Repository,
  format: ObjectFormat,
  delta: GitDelta,
): GitSetting[] {
  const ofOrigin = delta.flatMap(([key, values]) =>
    (values?.split('\0') ?? []).map((value) => ({ key: key.slice(CONFIG.length), value })),
  );
  const ofDisk = repository.settingsFiles.own().value.filter(({ key }) => isDiskSetting(key));
  if (format === 'sha1') return [...ofOrigin, ...ofDisk];

  const ofFormat = [
    { key: 'core.repositoryformatversion', value: '1' },
    { key: 'extensions.objectformat', value: format },
  ];
  return [...ofOrigin, ...ofDisk, ...ofFormat];
}

/** Returns the repository's identity, and gives it one first if it has none. */
function ensureIdentity({ files, gitDirs }: Repository): string {
  const file = `${gitDirs.own}/${IDENTITY_FILE}`;
  files.create(file, randomUUID());
  return digestOf(files.read(file) ?? '');
}

/**
 * Lists the changes that git did not make as asked. If a job has changed anything meanwhile, the
 * answer has no fingerprint, so that the next round reads the repository.
 */
function answerToMove(from: Snapshot, changes: GitDelta, moved: Snapshot): MoveAnswer {
  const asked = new Set(changes.map(([key]) => key));
  const wanted = withDelta(from.state, changes);
  const unlike = deltaOf(wanted, moved.state);

  // Git either updates a ref or fails. So if a ref or the set of stashes differs now, a job has
  // changed it since.
  const isChangedByJob = (key: string, value: string | null): boolean =>
    key === 'stash'
      ? stashIdsOf(value).join() !== stashIdsOf(wanted.get(key)).join()
      : isRef(key) || key === 'HEAD';
  const missed = unlike.filter(([key, value]) => asked.has(key) && !isChangedByJob(key, value));

  const hasJobChangedAny = missed.length < unlike.length;
  return { mark: hasJobChangedAny ? '' : moved.fingerprint, missed };
}

function storePieceOfRequest(file: string, at: number, piece: Uint8Array): void {
  if (at > 0 && statSync(file).size !== at)
    throw new GitFailure('a piece of the request is missing');
  writeFileSync(file, piece, { flag: at === 0 ? 'w' : 'a' });
}

/** The answer's file goes with its last piece. */
function pieceOfAnswer(file: string, from: number): Served {
  const bytes = statSync(file).size;
  const body = closing(openSync(file, 'r'), (fd) => readPiece(fd, from, bytes));
  if (from + body.length >= bytes) rmSync(file);
  return { value: { bytes }, body };
}

function storePackFile({ files, gitDirs }: Repository, file: string, name: string): Promise<void> {
  const folder = `${gitDirs.shared}/objects/pack`;
  files.makeFolder(folder);
  return files.withTemporary(folder, (temporary) => {
    const isOnOtherDisk = ifThere(() => renameSync(file, bufferOf(temporary)), ['EXDEV']) === null;
    if (isOnOtherDisk) copyFileSync(file, bufferOf(temporary), constants.COPYFILE_EXCL);
    files.giveToOwner(temporary);
    renameSync(bufferOf(temporary), bufferOf(`${folder}/${name}`));
  });
}
