// Moves git objects between repositories, as packs, and checks what a node sends. A state maps refs
// and index entries to object ids, and a `delta` lists its changed keys. The receiver needs `tips`
// (what refs name) and `blobs` (what the index names), and has all that `known` reaches. Each
// `file` lies in the private folder of its endpoint.
import { readSync } from 'node:fs';
import { posix } from 'node:path';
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
import type { PackOrder } from '../../protocol/sync/git-calls.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { listNames, readByteText, resolveLinks } from '../files/byte-files.ts';
import { GitFailure } from './failure.ts';
import { withFile } from './git-files.ts';
import type { Repository } from './repository.ts';
import { MIB } from '../../util/index.ts';

const PACK_TIMEOUT_MS = 30 * 60_000;
/**
 * A pack with fewer objects is unpacked, as by `git fetch`: many small packs would soon trigger
 * `git gc`.
 */
const PACKED_OBJECTS_MIN = 100;
const PACK_HEADER_BYTES = 12;
const ALTERNATES_MAX = 32;
/** With these options git reuses existing deltas, and searches for no new ones. */
const PACK = ['pack-objects', '--stdout', '-q', '--window=0', '--delta-base-offset'];
/** These `git fsck` errors do no harm, and old commits of well-known projects have them. */
const HARMLESS =
  `zeroPaddedFilemode zeroPaddedDate badDate badTimezone badEmail badName missingEmail missingTaggerEntry
  missingNameBeforeEmail missingSpaceBeforeDate missingSpaceBeforeEmail`.split(/\s+/);
const STRICT = `--strict=${HARMLESS.map((flaw) => `${flaw}=ignore`).join(',')}`;
const NAMES_ANY_TYPE = /^(?:refs\/(?:tags|remotes|notes)\/|file:MERGE_HEAD)/;
const SHELF_REF = 'refs/meshwork/shelf';
const PACKED_REFS_BYTES_MAX = 64 * MIB;

export interface Needs {
  /** The receiver may lack the objects of these keys. */
  readonly delta: GitDelta;
  readonly blobs: string[];
  readonly tips: string[];
  readonly known: string[];
  /**
   * The shallow commits, at which history is cut off: in the receiver's state (`has`), and in the
   * new one (`gets`).
   */
  readonly shallow: Readonly<Record<'has' | 'gets', ReadonlySet<string>>>;
}

/** Finds what a repository in the state `has` needs for the values of `delta`. */
export function needsOf(has: GitState, gets: GitState, delta: GitDelta): Needs {
  const shallow = {
    has: new Set(linesOf(has.get(SHALLOW))),
    gets: new Set(linesOf(gets.get(SHALLOW))),
  };
  // When a shallow history is deepened, the new commits are ancestors of known ones, so nothing
  // counts as known.
  const isDeepened =
    delta.some(([key]) => key === SHALLOW) && [...shallow.has].some((id) => !shallow.gets.has(id));
  const all = isDeepened
    ? deltaOf(NO_STATE, gets)
    : delta.filter(([key, value]) => has.get(key) !== value);
  const known = new Set(isDeepened ? [] : tipsOf(has));
  const blobs = new Set<string>();
  const tips = new Set<string>();
  for (const [key, value] of all) {
    const old = isIndex(key) ? objectsOf(key, has.get(key)) : [];
    for (const id of objectsOf(key, value))
      if (!known.has(id) && !old.includes(id)) (isIndex(key) ? blobs : tips).add(id);
  }
  return { delta: all, blobs: [...blobs], tips: [...tips], known: [...known], shallow };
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
  const folders = new Set([`${repository.places.shared}/objects`]);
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
  const input = objectFolders(repository).flatMap((objects) =>
    listNames(objects)
      .filter((name) => /^[0-9a-f]{2}$/.test(name))
      .flatMap((start) => listNames(`${objects}/${start}`).map((name) => start + name))
      .filter((id) => /^[0-9a-f]{40,64}$/.test(id)),
  );
  if (input.length === 0) return false;
  await withFile(file, 'w', (output) =>
    repository.run(PACK, { input, output, timeoutMs: PACK_TIMEOUT_MS }),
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
      const [, start, id] = /^([a-z]+-)([0-9a-f]+)\.idx$/.exec(name) ?? [];
      if (id === undefined || !names.has(`${start}${id}.pack`)) continue;
      for (const end of [`${id}.promisor`, `${id}.pack`, `${id}.idx`]) {
        if (names.has(start + end)) files.set(`pack-${end}`, `${objects}/pack/${start}${end}`);
      }
    }
  }
  return files;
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
    const objects = header.readUInt32BE(PACK_HEADER_BYTES - 4);
    if (objects === 0) return;
    const { isHere, isPartial } = repository;
    const check = isHere
      ? [isPartial ? '--fsck-objects' : STRICT]
      : isPartial
        ? ['--promisor']
        : [];
    const args =
      objects < PACKED_OBJECTS_MIN && !isPartial
        ? ['unpack-objects', '-q']
        : ['index-pack', '--stdin'];
    await repository.run([...args, ...check], { input, env, timeoutMs: PACK_TIMEOUT_MS });
  });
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
  const { files, places } = repository;
  const { has: mine, gets: theirs } = needs.shallow;
  const either = [...new Set([...mine, ...theirs])].toSorted();
  return files.withTemporary(places.own, async (shallowFile) => {
    const endingAt = (ids: readonly string[]): Record<string, string> => {
      if (either.length === 0) return {};
      files.write(shallowFile, textOf(ids));
      return { GIT_SHALLOW_FILE: shallowFile };
    };
    if (file !== null) await readPack(repository, file, endingAt(either));
    const isKept = (id: string): boolean =>
      mine.has(id) && (theirs.has(id) || needs.known.length > 0);
    const doubtful = either.filter((id) => !isKept(id));
    const cut = await withMissingParents(repository, doubtful);
    const shallow = either.filter((id) => isKept(id) || cut.has(id));
    const freed = [...mine].filter((id) => !shallow.includes(id));
    const types = await repository.typesOf([
      ...needs.blobs,
      ...needs.tips,
      ...needs.known,
      ...freed,
    ]);
    checkTypes(needs, types, repository.isPartial);
    const input = revisions(types, [...needs.tips, ...freed], needs.known);
    const args = [
      'rev-list',
      '--objects',
      '--quiet',
      ...(repository.isPartial ? ['--missing=allow-promisor'] : []),
    ];
    if (input.some((line) => !line.startsWith('^')))
      await repository.run([...args, '--stdin'], {
        input,
        env: endingAt(shallow),
        timeoutMs: PACK_TIMEOUT_MS,
      });
    return shallow;
  });
}

/**
 * Finds commits with missing parents. Only these may be shallow, or a node could have `git gc`
 * delete history.
 */
async function withMissingParents(repository: Repository, commits: string[]): Promise<Set<string>> {
  const parentsOf = (text: string): string[] =>
    (text.split('\n\n', 1)[0] ?? '').match(/(?<=^parent )[0-9a-f]+$/gm) ?? [];
  const contents = [...(await repository.contentsOf(commits))];
  const types = await repository.typesOf(contents.flatMap(([, text]) => parentsOf(text)));
  return new Set(
    contents.filter(([, text]) => parentsOf(text).some((id) => !types.has(id))).map(([id]) => id),
  );
}

function checkTypes(
  { delta, blobs, tips }: Needs,
  types: ReadonlyMap<string, string>,
  isPartial: boolean,
): void {
  const asked = new Set([...blobs, ...tips]);
  for (const [key, value] of delta) {
    // Keys such as ORIG_HEAD are incidental. A partial clone may lack the blobs of skip-worktree
    // entries (flag `s`).
    if (
      isIncidental(key) ||
      (isPartial && isIndex(key) && stagesOf(value)[0]?.flags.includes('s') === true)
    )
      continue;
    const type = isIndex(key) ? 'blob' : NAMES_ANY_TYPE.test(key) ? null : 'commit';
    const wrong = objectsOf(key, value).find((id) =>
      types.has(id) ? type !== null && types.get(id) !== type : asked.has(id),
    );
    if (wrong !== undefined)
      throw new GitFailure(`${shownPath(key)} names ${wrong}, which is missing or of another type`);
  }
}

/**
 * Protects the objects of these values from `git gc` by listing them in a reflog, which
 * `git log --all` does not show. Git expires such entries after 30 days. Only with reftables does a
 * reflog need a ref; it points to a git tree object.
 */
export async function pin(repository: Repository, values: GitDelta): Promise<void> {
  const types = [
    ...(await repository.typesOf(values.flatMap(([key, value]) => objectsOf(key, value)))),
  ];
  if (types.length === 0) return;
  const blobs = types
    .filter(([, type]) => type === 'blob')
    .map(([id]) => `100644 blob ${id}\t${id}`);
  const tree = (await repository.run(['mktree'], { input: blobs })).trim();
  const ids = [...types.filter(([, type]) => type !== 'blob').map(([id]) => id), tree];
  if (repository.hasReftables) {
    const input = ids.map((id) => `start\nupdate ${SHELF_REF} ${id}\ncommit`);
    await repository.run(['update-ref', '--create-reflog', '-m', 'shelf', '--stdin'], { input });
    return;
  }
  const zero = '0'.repeat(tree.length);
  const seconds = Math.floor(Date.now() / 1000);
  const added = ids.map(
    (id) => `${zero} ${id} meshwork <meshwork@localhost> ${seconds} +0000\tshelf`,
  );
  await repository.inTurn(() => Promise.resolve(appendToShelfLog(repository, textOf(added))));
}

/**
 * Removes the shelf's ref of an earlier release. It points to a git tree object, so `git gc` before
 * 2.47 complains.
 */
export async function removeShelfRef(repository: Repository): Promise<void> {
  const { files, places } = repository;
  if (repository.hasReftables) return;
  files.remove(`${places.shared}/${SHELF_REF}`);
  if (
    files
      .read(`${places.shared}/packed-refs`, PACKED_REFS_BYTES_MAX)
      ?.includes(` ${SHELF_REF}\n`) !== true
  )
    return;
  await repository.inTurn(async () => {
    // Git deletes the log along with the ref.
    const log = readShelfLog(repository);
    await repository.run(['update-ref', '--no-deref', '-d', SHELF_REF]);
    if (log !== '') appendToShelfLog(repository, log);
  });
}

function appendToShelfLog(repository: Repository, lines: string): void {
  const log = readShelfLog(repository);
  repository.files.replace(shelfLogOf(repository), log, log + lines);
}

const shelfLogOf = ({ places }: Repository): string => `${places.shared}/logs/${SHELF_REF}`;
const readShelfLog = (repository: Repository): string =>
  repository.files.read(shelfLogOf(repository), Infinity)?.toString('latin1') ?? '';
