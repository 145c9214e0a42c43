import { bytesOfText } from '../../../base/byte-text.ts';
import { TEXT_BYTES_MAX } from '../../../core/workspace/rounds/merging.ts';
import {
  type At,
  fileOf,
  FOLDER,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isLog,
  looksTheSame,
  sizeOf,
} from '../../../core/workspace/rounds/states.ts';
import type { FileEntry } from '../../../wire/entry.ts';
import { isWithin } from '../../../wire/tree-path.ts';
import { lookAt } from '../files/byte-files.ts';
import { hashOf } from '../files/file-content.ts';
import type { GitRound } from '../repository/git-round.ts';
import type { ShelfFile } from '../shelf/shelf.ts';
import { NO_BYTES } from '../side/call-frame.ts';
import { bringHere } from './bring.ts';
import { type RoundParts, SECRET_MODE } from './compare.ts';
import { type Decided, madeOf, type Situation } from './decide.ts';
import { namesOfPaths } from './report.ts';
import type { Shelving } from './shelving.ts';
import { keepHere } from './texts.ts';

/** The steps of a round that change this machine: first the shelf, then the project's folder. */

const LINK_MODE = 0o120_000;

/** Puts on the shelf what waits, what lost, and what is about to be replaced here. What can't be kept is left alone. */
export async function shelve(
  parts: RoundParts,
  situation: Situation,
  decided: Decided,
  shelving: Shelving,
  git: GitRound,
) {
  const { store } = parts;
  const { states, looks } = situation;
  const { plan, waits, losers, fetcher, unitOf, left } = decided;
  const fileAt = (path: string, before: At, after: At, isApplied = false): ShelfFile => {
    const unit = unitOf.get(path);
    const marked = (entry: At): At => entry && { ...entry, top: states.topOf(path) ?? undefined };
    return {
      path,
      before: marked(before),
      after: marked(after),
      isApplied,
      unit: unit && { name: unit.name, kind: unit.kind },
    };
  };
  const final = (path: string): At => (plan.has(path) ? plan : states.here).get(path);
  const lostHere = new Set(losers.flatMap(({ path, side }) => (side === 'here' ? [path] : [])));
  const replaced = [...plan.keys()].filter((path) => isRecorded(parts, situation, decided, path));
  const members = replaced.flatMap((path) =>
    unitOf.get(path)?.kind === 'database' ? (unitOf.get(path)?.members ?? []) : path,
  );
  const recorded = [...new Set(members)];
  const needed = [...new Set([...recorded, ...lostHere])].flatMap((path): [string, FileEntry][] => {
    const entry = fileOf(states.here.get(path));
    return entry === undefined ? [] : [[path, entry]];
  });
  for (const path of [...waits.keys(), ...losers.map((one) => one.path)]) {
    const entry = fileOf(states.there.get(path));
    if (entry !== undefined && !lostHere.has(path)) fetcher.keep(path, entry);
  }
  for (const path of await keepHere(store, needed)) {
    for (const member of unitOf.get(path)?.members ?? [path]) if (plan.delete(member)) left.add(member);
    states.unsteady.add(path);
  }
  await shelveWaiting(parts, states, waits, { shelving, git, fileAt });
  const hasCut = situation.jobs.some(({ stage }) => stage === 'cut');
  const isFirstCopy = (path: string): boolean =>
    parts.request.isSecondCopy || (hasCut && madeOf(store, states, path)?.isSecondCopy === true);
  const lost = losers.filter(({ path }) => !left.has(path));
  for (const { path, side } of lost) shelving.losses.set(path, isFirstCopy(path) ? 'first copy' : side);
  shelving.add(
    'conflict',
    lost.map(({ path, entry }) => fileAt(path, final(path), entry)),
  );
  const real = (path: string): At =>
    looks.here.secrets.has(path) ? withRealMode(situation, path, states.here.get(path)) : states.here.get(path);
  const record = recorded.filter((path) => !left.has(path));
  shelving.add(
    'came home',
    record.map((path) => fileAt(path, real(path), withRealMode(situation, path, final(path)), true)),
  );
}

async function shelveWaiting(
  parts: RoundParts,
  states: Situation['states'],
  waits: Decided['waits'],
  {
    shelving,
    git,
    fileAt,
  }: { shelving: Shelving; git: GitRound; fileAt: (path: string, before: At, after: At) => ShelfFile },
): Promise<void> {
  const committed = await committedOf(
    parts,
    git,
    [...waits].flatMap(([path, why]) => (why === 'another branch' ? [path] : [])),
  );
  for (const why of new Set(waits.values())) {
    const files = [...waits].flatMap(([path, reason]) => {
      const agreed = (states.isStateless ? states.here : states.agreed).get(path);
      const [before, after] = [committed.has(path) ? committed.get(path) : agreed, states.there.get(path)];
      const isCommitted = committed.has(path) && hasSameContent(before, after);
      const isCommitsFolder = committed.size > 0 && !isFileOrLink(before) && !isFileOrLink(after);
      return reason !== why || isCommitted || isCommitsFolder ? [] : [fileAt(path, before, after)];
    });
    shelving.add(why, shelving.unheld(why, files));
  }
}

/** All changes of sources keep a way back. So does an ignored file that was made here, unless it is built or a log that grew. */
function isRecorded({ store }: RoundParts, { states }: Situation, { plan, unitOf }: Decided, path: string): boolean {
  const mine = states.here.get(path);
  if (looksTheSame(plan.get(path), mine)) return false;
  if (states.topOf(path) === null) return true;
  if (!isFileOrLink(mine) || (isLog(path) && states.grewThere.has(path))) return false;
  // One program makes a build folder of any folder, so small files that vanish from it may be somebody's work.
  if (unitOf.get(path)?.kind === 'build' && (plan.get(path) !== undefined || sizeOf(mine) > TEXT_BYTES_MAX))
    return false;
  return mine?.kind === 'link' || store.made.get(path)?.hash !== fileOf(mine)?.hash;
}

/** The node's own commits are in their branch, so only what it changed beyond them waits. */
async function committedOf({ store }: RoundParts, git: GitRound, paths: readonly string[]): Promise<Map<string, At>> {
  const entries = new Map<string, At>();
  for (const [path, file] of paths.length === 0 ? [] : await git.committed(paths)) {
    if (file === null) entries.set(path, undefined);
    else if (file.mode === LINK_MODE)
      entries.set(path, { kind: 'link', target: Buffer.from(file.content).toString('latin1') });
    else {
      const hash = hashOf(file.content);
      store.contents.keep(hash, file.content);
      entries.set(path, { kind: 'file', size: file.content.length, mode: file.mode & 0o777, timeUs: 0, hash });
    }
  }
  store.contents.flush();
  return entries;
}

/** A secret has narrower permissions there, and keeps its own here. */
function withRealMode({ looks: { here } }: Situation, path: string, entry: At): At {
  const real = here.secrets.has(path) ? fileOf(here.entries.get(path)) : undefined;
  return real !== undefined && entry?.kind === 'file' && entry.mode === SECRET_MODE
    ? { ...entry, mode: real.mode }
    : entry;
}

/** Places the plan here. A path is agreed as the tree has it as soon as it is placed. @returns what was not placed */
export async function placeHere(parts: RoundParts, situation: Situation, { plan, fetcher }: Decided, atMs: number) {
  const { store, pair, report, request } = parts;
  const { states, looks } = situation;
  await clearRemovedFolders(parts, situation, plan);
  const real = (entries: ReadonlyMap<string, At>): Map<string, At> =>
    new Map([...plan.keys()].map((path) => [path, withRealMode(situation, path, entries.get(path))]));
  for (const [path, planned] of plan) {
    const [old, theirs] = [fileOf(states.here.get(path)), states.there.get(path)];
    if (old === undefined || theirs === undefined || planned?.kind !== 'file' || hasSameContent(old, planned)) continue;
    pair.bringing.set(path, { old, planned, theirs });
  }
  pair.bringing.flush();
  const unplaced = await bringHere(store, report, {
    plan: looks.here.secrets.size === 0 ? plan : real(plan),
    here: looks.here.secrets.size === 0 ? states.here : real(states.here),
    contentOf: (path) => fetcher.contentOf(path),
    areClocksApart: looks.skewMs !== 0,
    onPlaced: (placings) => {
      for (const { path, seen, entry } of placings) {
        if (hasSameContent(seen, entry)) continue;
        pair.agreed.set(path, states.there.get(path) ?? null);
        const hash = fileOf(entry)?.hash ?? null;
        // A text that holds a person's edit, merged with another one, is still theirs.
        const wasNodes = store.made.get(path)?.hash === fileOf(seen)?.hash;
        const isNodes = hash !== null && (hasSameContent(entry, states.there.get(path)) || wasNodes);
        store.made.set(path, isNodes ? { hash, atMs, ...(request.isSecondCopy ? { isSecondCopy: true } : {}) } : null);
      }
      if (!states.isStateless) pair.agreed.flush();
    },
  });
  if (pair.bringing.all.size > 0) pair.bringing.clear();
  return unplaced;
}

/** Caches go with their folder, and so do dependencies if a command names it. What else no round sees stays, and is named. */
async function clearRemovedFolders(
  { store, report, request }: RoundParts,
  { looks, jobs }: Situation,
  plan: ReadonlyMap<string, At>,
): Promise<void> {
  const cleared = new Set(jobs.flatMap((job) => job.cleared));
  const sinceMs = Math.min(...jobs.map((job) => job.sinceMs));
  const isOld = (path: string): boolean =>
    (lookAt(`${bytesOfText(store.project.root)}/${path}`)?.ctimeMs ?? 0) <= sinceMs;
  const inside = [...looks.here.out].filter(([path]) => liesInRemovedFolder(path, plan));
  const goes = ([path, why]: readonly [string, string]): boolean =>
    why === 'cache' || (why === 'dependency' && isWithin(path, cleared) && isOld(path));
  const going = new Set(inside.filter(goes).map(([path]) => path));
  await store.side.clear([...going]);
  const staying = inside.map(([path]) => path).filter((path) => !going.has(path));
  if (staying.length === 0) return;
  report.tell(
    `a folder was deleted on ${request.nodeName}, but what had not gone there is still here: ${namesOfPaths(staying)}`,
  );
}

/** The folder of a repository that was deleted can go only after its `.git`. */
export async function removeEmptied(
  { store }: RoundParts,
  repositories: readonly string[],
  plan: ReadonlyMap<string, At>,
): Promise<void> {
  const folders = repositories.flatMap((folder) => [folder, ...foldersAbove(folder)]);
  const gone = folders
    .filter((path) => plan.has(path) && plan.get(path) === undefined)
    .sort()
    .toReversed();
  if (gone.length > 0)
    await store.side.place(
      gone.map((path) => ({ path, seen: FOLDER })),
      NO_BYTES,
      false,
    );
}

export const liesInRemovedFolder = (path: string, plan: ReadonlyMap<string, At>): boolean =>
  foldersAbove(path).some((folder) => plan.has(folder) && plan.get(folder)?.kind !== 'folder');
