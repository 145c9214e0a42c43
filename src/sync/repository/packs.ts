// Moves git objects between repositories, as packs, and checks what a node sends. A pack waits as a
// file in the private folder of its endpoint.
import { fstatSync, openSync, readSync } from 'node:fs';
import { posix } from 'node:path';
import { closing, readAt } from '../../platform/files/descriptors.ts';
import { OBJECT_BYTES, type ObjectFormat, type PackOrder } from '../../protocol/sync/git-calls.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { MIB } from '../../util/index.ts';
import { bufferOf, listNames, readByteText, resolveLinks } from '../files/byte-files.ts';
import {
  deltaOf,
  type GitDelta,
  type GitState,
  isIncidental,
  isIndex,
  linesOf,
  NO_STATE,
  objectsOf,
  SHALLOW,
  stagesOf,
  textOf,
  tipsOf,
} from '../rules/git-state.ts';
import { GitFailure } from './failure.ts';
import { withFile } from './git-files.ts';
import type { Repository } from './repository.ts';

const PACK_TIMEOUT_MS = 30 * 60_000;
/**
 * A pack with fewer objects is unpacked, as by `git fetch`: many small packs would soon trigger
 * `git gc`.
 */
const PACKED_OBJECTS_MIN = 100;
/** A pack's header ends with the number of its objects, in four bytes. */
const PACK_HEADER_BYTES = 12;
const ALTERNATES_MAX = 32;
/** To send a smaller file takes no longer than to ask whether the node has it. */
const ASKED_FOR_BYTES_MIN = MIB;
/** With these options git reuses existing deltas, and searches for no new ones. */
const PACK = ['pack-objects', '--stdout', '-q', '--window=0', '--delta-base-offset'];
/** These `git fsck` errors do no harm, and old commits of well-known projects have them. */
const HARMLESS = [
  'zeroPaddedFilemode',
  'zeroPaddedDate',
  'badDate',
  'badTimezone',
  'badEmail',
  'badName',
  'missingEmail',
  'missingTaggerEntry',
  'missingNameBeforeEmail',
  'missingSpaceBeforeDate',
  'missingSpaceBeforeEmail',
];
const STRICT = `--strict=${HARMLESS.map((flaw) => `${flaw}=ignore`).join(',')}`;
/** The keys of a state whose values need not be commits. */
const NAMES_ANY_TYPE = /^(?:refs\/(?:tags|remotes|notes)\/|file:MERGE_HEAD)/;

export interface Needs {
  /** The receiver may lack the objects of these keys. */
  readonly delta: GitDelta;
  /** The objects that new index entries name. */
  readonly blobs: string[];
  /** The objects that new refs name. */
  readonly tips: string[];
  /** The receiver has these objects, and all that they reach. */
  readonly known: string[];
  /** The commits at which history is cut off, in the receiver's state and in the new one. */
  readonly shallow: Readonly<Record<'current' | 'wanted', ReadonlySet<string>>>;
}

export function needsOf(current: GitState, wanted: GitState, delta: GitDelta): Needs {
  const shallow = {
    current: new Set(linesOf(current.get(SHALLOW))),
    wanted: new Set(linesOf(wanted.get(SHALLOW))),
  };
  // When a shallow history is deepened, the new commits are ancestors of known ones, so nothing
  // counts as known.
  const isDeepened =
    delta.some(([key]) => key === SHALLOW) &&
    [...shallow.current].some((id) => !shallow.wanted.has(id));
  const newValues = isDeepened
    ? deltaOf(NO_STATE, wanted)
    : delta.filter(([key, value]) => current.get(key) !== value);
  const known = new Set(isDeepened ? [] : tipsOf(current));

  const blobs = new Set<string>();
  const tips = new Set<string>();
  for (const [key, value] of newValues) {
    const stagedBefore = isIndex(key) ? objectsOf(key, current.get(key)) : [];
    const needed = isIndex(key) ? blobs : tips;
    for (const id of objectsOf(key, value))
      if (!known.has(id) && !stagedBefore.includes(id)) needed.add(id);
  }
  return { delta: newValues, blobs: [...blobs], tips: [...tips], known: [...known], shallow };
}

/**
 * Builds git's revision list for what `wanted` reaches and `known` does not, without objects that
 * are missing.
 */
const revisions = (
  present: ReadonlyMap<string, string>,
  wanted: string[],
  known: string[],
): string[] => [
  ...wanted.filter((id) => present.has(id)),
  ...known.filter((id) => present.has(id)).map((id) => `^${id}`),
];

/**
 * Writes the requested pack to `file`. Objects that this repository lacks, as in a partial clone,
 * are left out.
 */
export async function writePack(
  repository: Repository,
  { wanted, known }: PackOrder,
  file: string,
): Promise<void> {
  const types = await repository.typesOf([...wanted, ...known]);
  const input = revisions(types, wanted, known);
  const args = [...PACK, '--revs', ...(repository.isPartial ? ['--missing=allow-any'] : [])];
  await withFile(file, 'w', (output) =>
    repository.run(args, { input, output, timeoutMs: PACK_TIMEOUT_MS }),
  );
}

/**
 * Lists the repository's own object folder and those that it borrows (`git clone --shared` or
 * `--reference`).
 */
function objectFolders(repository: Repository): string[] {
  const folders = new Set([`${repository.gitDirs.shared}/objects`]);
  for (const folder of folders) {
    for (const line of linesOf(readByteText(`${folder}/info/alternates`))) {
      const other = line.startsWith('#') ? null : resolveLinks(posix.resolve(folder, line));
      if (other !== null && folders.size < ALTERNATES_MAX) folders.add(other);
    }
  }
  return [...folders];
}

/** Packs all objects that are in no pack yet. Returns false if there are none. */
export async function packLooseObjects(repository: Repository, file: string): Promise<boolean> {
  const looseIds = objectFolders(repository).flatMap((objects) =>
    listNames(objects)
      .filter((name) => /^[0-9a-f]{2}$/.test(name))
      .flatMap((start) => listNames(`${objects}/${start}`).map((name) => start + name))
      .filter((id) => /^[0-9a-f]{40,64}$/.test(id)),
  );
  if (looseIds.length === 0) return false;
  await withFile(file, 'w', (output) =>
    repository.run(PACK, { input: looseIds, output, timeoutMs: PACK_TIMEOUT_MS }),
  );
  return true;
}

/**
 * Lists the files of all packs by their names there. A pack's index comes last, since it makes git
 * use the pack.
 */
export function packFiles(repository: Repository): Map<string, string> {
  const files = new Map<string, string>();
  for (const objects of objectFolders(repository)) {
    const names = new Set(listNames(`${objects}/pack`));
    for (const name of names) {
      const [, prefix, id] = /^([a-z]+-)([0-9a-f]+)\.idx$/.exec(name) ?? [];
      if (id === undefined || !names.has(`${prefix}${id}.pack`)) continue;

      for (const extension of ['promisor', 'pack', 'idx']) {
        const nameHere = `${prefix}${id}.${extension}`;
        if (names.has(nameHere))
          files.set(`pack-${id}.${extension}`, `${objects}/pack/${nameHere}`);
      }
    }
  }
  return files;
}

/**
 * A pack and its index each end with a hash of all that comes before
 * (gitformat-pack(5)).
 * @returns null for a file that is not worth a question
 */
export function checksumIfLarge(path: string, format: ObjectFormat): string | null {
  return closing(openSync(bufferOf(path), 'r'), (fd) => {
    const { size } = fstatSync(fd);
    if (size < ASKED_FOR_BYTES_MIN) return null;
    return readAt(fd, size - OBJECT_BYTES[format], OBJECT_BYTES[format]).toString('hex');
  });
}

/**
 * Imports a pack. On the origin git checks each object; on an executor it does not, since that
 * trusts its origin.
 */
export async function readPack(
  repository: Repository,
  file: string,
  env: Record<string, string> = {},
): Promise<void> {
  await withFile(file, 'r', async (input) => {
    const header = Buffer.alloc(PACK_HEADER_BYTES);
    readSync(input, header, 0, PACK_HEADER_BYTES, 0);
    const objectCount = header.readUInt32BE(PACK_HEADER_BYTES - 4);
    if (objectCount === 0) return;

    await repository.run(importCommand(repository, objectCount), {
      input,
      env,
      timeoutMs: PACK_TIMEOUT_MS,
    });
  });
}

function importCommand({ isHere, isPartial }: Repository, objectCount: number): string[] {
  const keepPacked = ['index-pack', '--stdin'];
  if (isPartial) return [...keepPacked, isHere ? '--fsck-objects' : '--promisor'];

  const command = objectCount < PACKED_OBJECTS_MIN ? ['unpack-objects', '-q'] : keepPacked;
  return isHere ? [...command, STRICT] : command;
}

/**
 * Stores a node's pack here, and checks that every object of the node's state exists, complete and
 * of the right type.
 * @param file is null if no object was lacking
 * @returns the shallow commits, at which the history here now ends
 */
export async function receivePack(
  repository: Repository,
  file: string | null,
  needs: Needs,
): Promise<string[]> {
  const { files, gitDirs } = repository;
  const { current: shallowHere, wanted: shallowThere } = needs.shallow;
  const shallowOnEither = [...new Set([...shallowHere, ...shallowThere])].toSorted();

  return files.withTemporary(gitDirs.own, async (shallowFile) => {
    const withHistoryEndingAt = (commits: readonly string[]): Record<string, string> => {
      if (shallowOnEither.length === 0) return {};
      files.write(shallowFile, textOf(commits));
      return { GIT_SHALLOW_FILE: shallowFile };
    };
    if (file !== null) await readPack(repository, file, withHistoryEndingAt(shallowOnEither));

    const shallow = await stillShallow(repository, shallowOnEither, needs);
    const deepened = [...shallowHere].filter((id) => !shallow.includes(id));

    const { blobs, tips, known } = needs;
    const types = await repository.typesOf([...blobs, ...tips, ...known, ...deepened]);
    checkTypes(needs, types, repository.isPartial);

    const newHistory = revisions(types, [...tips, ...deepened], known);
    const hasNewHistory = newHistory.some((line) => !line.startsWith('^'));
    if (hasNewHistory) await checkComplete(repository, newHistory, withHistoryEndingAt(shallow));
    return shallow;
  });
}

/** Of the commits that are shallow at either endpoint, those at which the history here ends now. */
async function stillShallow(
  repository: Repository,
  commits: readonly string[],
  { shallow: { current: shallowHere, wanted: shallowThere }, known }: Needs,
): Promise<string[]> {
  // `needsOf` counts nothing as known if the history is deepened.
  const mayBeDeepened = known.length === 0;
  const staysShallow = (id: string): boolean =>
    shallowHere.has(id) && (shallowThere.has(id) || !mayBeDeepened);
  const doubtful = commits.filter((id) => !staysShallow(id));
  const withoutParents = await withMissingParents(repository, doubtful);
  return commits.filter((id) => staysShallow(id) || withoutParents.has(id));
}

/** @throws GitFailure if an object that these revisions reach is missing */
async function checkComplete(
  repository: Repository,
  input: string[],
  env: Record<string, string>,
): Promise<void> {
  const mayLack = repository.isPartial ? ['--missing=allow-promisor'] : [];
  const args = ['rev-list', '--objects', '--quiet', ...mayLack, '--stdin'];
  await repository.run(args, { input, env, timeoutMs: PACK_TIMEOUT_MS });
}

/**
 * Finds commits with missing parents. Only these may be shallow, or a node could have `git gc`
 * delete history.
 */
async function withMissingParents(repository: Repository, commits: string[]): Promise<Set<string>> {
  const contents = [...(await repository.contentsOf(commits))];
  const present = await repository.typesOf(contents.flatMap(([, text]) => parentsOf(text)));

  const lacksParent = (text: string): boolean => parentsOf(text).some((id) => !present.has(id));
  return new Set(contents.filter(([, text]) => lacksParent(text)).map(([id]) => id));
}

function parentsOf(commitText: string): string[] {
  const [header = ''] = commitText.split('\n\n', 1);
  return header.match(/(?<=^parent )[0-9a-f]+$/gm) ?? [];
}

function checkTypes(
  { delta, blobs, tips }: Needs,
  types: ReadonlyMap<string, string>,
  isPartial: boolean,
): void {
  const asked = new Set([...blobs, ...tips]);
  for (const [key, value] of delta) {
    // A partial clone may lack the blobs of skip-worktree entries (flag `s`).
    const mayLackBlob =
      isPartial && isIndex(key) && stagesOf(value)[0]?.flags.includes('s') === true;
    if (isIncidental(key) || mayLackBlob) continue;

    const requiredType = requiredTypeOf(key);
    const isWrong = (id: string): boolean => {
      if (!types.has(id)) return asked.has(id);
      return requiredType !== null && types.get(id) !== requiredType;
    };
    const wrong = objectsOf(key, value).find(isWrong);
    if (wrong !== undefined)
      throw new GitFailure(`${shownPath(key)} names ${wrong}, which is missing or of another type`);
  }
}

/** Null if the key may name an object of any type. */
function requiredTypeOf(key: string): 'blob' | 'commit' | null {
  if (isIndex(key)) return 'blob';
  return NAMES_ANY_TYPE.test(key) ? null : 'commit';
}
