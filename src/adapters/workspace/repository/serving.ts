import { randomUUID } from 'node:crypto';
import {
  appendFileSync,
  constants,
  copyFileSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { RecentMap } from '../../../base/recent-map.ts';
import { allowedValues, writeGitConfig } from '../../../core/workspace/git-config.ts';
import { CONFIG, deltaOf, type GitDelta, isRef, NO_STATE, withDelta } from '../../../core/workspace/git-state.ts';
import { ifThere } from '../../../host/if-there.ts';
import {
  type GitAnswer,
  gitCallSchema,
  gitDeltaSchema,
  type GitRequest,
  type ObjectFormat,
  objectIdsSchema,
  packOrderSchema,
  type ReadAnswer,
  REFUSED_SETTINGS_MAX,
} from '../../../wire/git-calls.ts';
import { pathOf } from '../files/byte-files.ts';
import { GitFailure, wordsOfFailure } from './failure.ts';
import { digestOf } from './git-files.ts';
import { readPiece } from './link.ts';
import { endRebase, move } from './moving.ts';
import { readPack, withFile, writePack } from './packs.ts';
import type { Repositories } from './repositories.ts';
import type { Repository, Snapshot } from './repository.ts';
import { IDENTITY_FILE } from './state-reader.ts';

/** For each repository: the agreed state, and the newest ones that were read. */
const STATES_KEPT_MAX = 3;
const WORDS_CHARS_MAX = 400;
const NO_BODY = new Uint8Array(0);
/** Scripts write into these folders without making them. */
const USUAL_FOLDERS = ['hooks', 'info', 'branches'];
/** Git sets these by itself, so nobody misses them here. */
const SET_BY_GIT = /^(?:core\.(?:logallrefupdates|worktree)|extensions\..*|submodule\.active|index\.sparse|lfs\..*)$/;

/** Answers an origin's calls, one at a time. Bodies pass through two files, so that their size does not matter. */
export class GitServer {
  readonly #repositories: Repositories;
  readonly #name: string;
  readonly #states = new WeakMap<Repository, RecentMap<string, Snapshot>>();

  constructor(repositories: Repositories, root: string) {
    this.#repositories = repositories;
    this.#name = `git-${digestOf(root)}`;
  }

  async serve(args: unknown, body: Uint8Array): Promise<{ value: GitAnswer; body: Uint8Array }> {
    const { request, at } = gitCallSchema.parse(args);
    try {
      const [asked, answer] = [
        this.#repositories.scratchFile(`${this.#name}-in`),
        this.#repositories.scratchFile(`${this.#name}-out`),
      ];
      if (request.kind === 'get') return await answerFrom(answer, request.from, null);
      if (at === 0) writeFileSync(asked, body);
      else if (statSync(asked).size === at) appendFileSync(asked, body);
      else throw new GitFailure('a piece of the request is missing');
      if (request.kind === 'put') return { value: { value: null, bytes: 0 }, body: NO_BODY };
      writeFileSync(answer, NO_BODY);
      const value = await this.#do(request, asked, answer).finally(() => rmSync(asked, { force: true }));
      return await answerFrom(answer, 0, value);
    } catch (error) {
      return { value: { failed: wordsOfFailure(error).slice(0, WORDS_CHARS_MAX) }, body: NO_BODY };
    }
  }

  async #do(request: Exclude<GitRequest, { kind: 'put' | 'get' }>, asked: string, answer: string): Promise<unknown> {
    const json = (): unknown => JSON.parse(readFileSync(asked, 'utf8'));
    const reply = (value: unknown): void => writeFileSync(answer, JSON.stringify(value));
    if (request.kind === 'make') return this.#make(request.repository, request.format, gitDeltaSchema.parse(json()));
    if (request.kind === 'remove') {
      this.#repositories.remove(request.repository);
      return null;
    }
    const repository = this.#repositories.get(request.repository);
    if (request.kind === 'read') return this.#read(repository, request.known, reply);
    if (request.kind === 'move') return this.#move(repository, request, gitDeltaSchema.parse(json()), reply);
    if (request.kind === 'has') reply([...(await repository.typesOf(objectIdsSchema.parse(json()))).keys()]);
    else if (request.kind === 'pack') await writePack(repository, packOrderSchema.parse(json()), answer);
    else if (request.kind === 'unpack') await readPack(repository, asked);
    else await store(repository, asked, request.name);
    return null;
  }

  async #make(folder: string, format: ObjectFormat, delta: GitDelta): Promise<boolean> {
    // What is left of a repository that was deleted in part, or that leads elsewhere, is of no use to git.
    if (this.#repositories.find(folder) === null) this.#repositories.remove(folder);
    const repository = await this.#repositories.make(folder, format);
    if (repository === null) return false;
    const { files, places } = repository;
    const settings = delta.flatMap(([key, values]) =>
      (values?.split('\0') ?? []).map((value) => ({ key: key.slice(CONFIG.length), value })),
    );
    const form = [
      { key: 'core.repositoryformatversion', value: '1' },
      { key: 'extensions.objectformat', value: format },
    ];
    files.write(`${places.own}/config`, writeGitConfig([...settings, ...(format === 'sha1' ? [] : form)]));
    for (const name of USUAL_FOLDERS) files.makeFolder(`${places.own}/${name}`);
    return true;
  }

  async #read(repository: Repository, known: string | null, reply: (delta: GitDelta) => void): Promise<ReadAnswer> {
    const { files, places } = repository;
    files.create(`${places.own}/${IDENTITY_FILE}`, randomUUID());
    const base = this.#states.get(repository)?.get(known ?? '');
    if (base !== undefined) this.#remember(repository, base);
    const { identity, ownSettings } = repository.look();
    const { mark, format, state } = this.#remember(repository, await repository.read());
    reply(deltaOf(base?.state ?? NO_STATE, state));
    const allowed = allowedValues(ownSettings);
    const refused = new Set(
      ownSettings.map(({ key }) => key).filter((key) => !allowed.has(key) && !SET_BY_GIT.test(key)),
    );
    const shown = [...refused].slice(0, REFUSED_SETTINGS_MAX).map((key) => key.slice(0, WORDS_CHARS_MAX));
    return {
      mark,
      format,
      identity: identity ?? '',
      isLinked: places.own !== places.shared,
      isWhole: base === undefined,
      refused: shown,
    };
  }

  async #move(
    repository: Repository,
    request: Extract<GitRequest, { kind: 'move' }>,
    delta: GitDelta,
    reply: (missed: GitDelta) => void,
  ): Promise<{ mark: string | null } | null> {
    if (request.endsRebase) endRebase(repository);
    const from = await repository.read();
    const changes = delta.filter(([key, value]) => (from.state.get(key) ?? null) !== value);
    const moved = from.mark === request.from ? await move(repository, from, changes, 'origin') : null;
    if (moved === null) {
      reply([]);
      return null;
    }
    const asked = new Set(changes.map(([key]) => key));
    const unlike = deltaOf(withDelta(from.state, changes), this.#remember(repository, moved).state);
    // Git moves refs or fails. If one differs now, a job has moved it since.
    const missed = unlike.filter(([key]) => asked.has(key) && !isRef(key) && key !== 'HEAD');
    reply(missed);
    return { mark: missed.length === unlike.length ? moved.mark : null };
  }

  #remember(repository: Repository, snapshot: Snapshot): Snapshot {
    const states = this.#states.get(repository) ?? new RecentMap(STATES_KEPT_MAX);
    if (snapshot.mark !== '') this.#states.set(repository, states.set(snapshot.mark, snapshot));
    return snapshot;
  }
}

async function answerFrom(file: string, from: number, value: unknown): Promise<{ value: GitAnswer; body: Uint8Array }> {
  const bytes = statSync(file).size;
  const body = await withFile(file, 'r', (fd) => Promise.resolve(readPiece(fd, from, bytes)));
  if (from + body.length >= bytes) rmSync(file);
  return { value: { value, bytes }, body };
}

function store({ files, places }: Repository, file: string, name: string): Promise<void> {
  const folder = `${places.shared}/objects/pack`;
  files.makeFolder(folder);
  return files.withTemporary(folder, (temporary) => {
    const isCopied = ifThere(() => renameSync(file, pathOf(temporary)), ['EXDEV']) === null;
    if (isCopied) copyFileSync(file, pathOf(temporary), constants.COPYFILE_EXCL);
    files.handOver(temporary);
    return Promise.resolve(renameSync(pathOf(temporary), pathOf(`${folder}/${name}`)));
  });
}
