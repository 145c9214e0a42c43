import { bytesOfText } from '../../../base/byte-text.ts';
import { ownCommand } from '../../../base/own-command.ts';
import {
  type At,
  fileOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isLog,
  looksTheSame,
  seemsTheSame,
} from '../../../core/workspace/rounds/states.ts';
import { waitingChanges } from '../../../core/workspace/rounds/waiting.ts';
import type { Entry, FileEntry } from '../../../wire/entry.ts';
import type { Placed } from '../../../wire/tree-calls.ts';
import { isWithin } from '../../../wire/tree-path.ts';
import { hashOf } from '../files/file-content.ts';
import { OutputGlobs } from '../patterns/output-globs.ts';
import type { GitRound } from '../repository/git-round.ts';
import type { ShelfFile } from '../shelf/shelf.ts';
import { bringHere } from './bring.ts';
import { type RoundParts, SECRET_MODE } from './compare.ts';
import type { Decided, Situation } from './decide.ts';
import { Fetcher } from './fetcher.ts';
import { namesOfPaths } from './report.ts';
import type { Shelving } from './shelving.ts';
import { keepHere } from './texts.ts';

/** The steps of a round that change this machine: first the shelf, then the project's folder. */

const LINK_MODE = 0o120_000;
/** Build tools take a file with this time for older than all its sources. */
export const OLDEST_US = 1_000_000;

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
  const members = replaced.flatMap((path) => unitOf.get(path)?.members ?? path);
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
  const isFirstCopy = (path: string): boolean =>
    parts.request.isSecondCopy || store.made.get(path)?.isSecondCopy === true;
  const lost = losers.filter(({ path }) => !left.has(path) && !isFirstCopy(path));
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

/** All changes of sources keep a way back. So does an ignored file that was made here, unless it is built or a log that grew. */
function isRecorded({ store }: RoundParts, { states }: Situation, { plan, unitOf }: Decided, path: string): boolean {
  const mine = states.here.get(path);
  if (looksTheSame(plan.get(path), mine)) return false;
  if (states.topOf(path) === null) return true;
  if (!isFileOrLink(mine) || unitOf.get(path)?.kind === 'build' || (isLog(path) && states.grewThere.has(path)))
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
  const { states, looks, jobs } = situation;
  const cleared = new Set(jobs.flatMap((job) => job.cleared));
  const isCleared = ([path, why]: readonly [string, string]): boolean =>
    (why === 'cache' || (why === 'dependency' && isWithin(path, cleared))) && liesInRemovedFolder(path, plan);
  await store.side.clear([...looks.here.out].filter(isCleared).map(([path]) => path));
  const real = (entries: ReadonlyMap<string, At>): Map<string, At> =>
    new Map([...plan.keys()].map((path) => [path, withRealMode(situation, path, entries.get(path))]));
  return bringHere(store, report, {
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
}

export const liesInRemovedFolder = (path: string, plan: ReadonlyMap<string, At>): boolean =>
  foldersAbove(path).some((folder) => plan.has(folder) && plan.get(folder)?.kind !== 'folder');

/**
 * Brings the files that `--out` names and that no round exchanges, since they are bound to their place, over the budget,
 * or dependencies. They replace what is here, and are not agreed.
 */
export async function bringOutputs(parts: RoundParts, situation: Situation, shelving: Shelving) {
  const { store, tree, report, request } = parts;
  const { states, looks, jobs } = situation;
  const globs = new OutputGlobs(jobs.flatMap(({ stage, outputs }) => (stage === 'running' ? [] : outputs)));
  const unplaced = new Map<string, Exclude<Placed, true>>();
  if (globs.isEmpty) return { unplaced, unmatched: [], globs };
  const all = [...looks.there.entries].filter(([, entry]) => entry.kind !== 'folder').map(([path]) => path);
  const secrets = new Set([...looks.here.out].flatMap(([path, why]) => (why === 'secret' ? [path] : [])));
  const isApart = (path: string): boolean =>
    !states.changed.has(path) &&
    !looksTheSame(states.here.get(path), states.there.get(path)) &&
    !isWithin(path, secrets);
  const paths = all.filter((path) => globs.matches(path) && isApart(path));
  const withFolders = new Set([...paths, ...paths.flatMap(foldersAbove)]);
  const here = await store.side.entriesAt(withFolders);
  const there = new Map<string, Entry>(
    [...withFolders].map((path) => [path, looks.there.entries.get(path) ?? { kind: 'folder' }]),
  );
  const files = paths.flatMap((path) => {
    const entry = fileOf(there.get(path));
    return entry === undefined || seemsTheSame(entry, here.get(path)) ? [] : [{ path, entry }];
  });
  const hashed = await tree.hash(files.map(({ path, entry }) => ({ ...entry, path, prefixBytes: 0 })));
  for (const [at, { path, entry }] of files.entries())
    there.set(path, { ...entry, twin: undefined, hash: hashed[at]?.hash ?? null });
  const changed = new Set(
    [...withFolders].filter(
      (path) => !hasSameContent(there.get(path), here.get(path)) && !seemsTheSame(there.get(path), here.get(path)),
    ),
  );
  const { waits } = waitingChanges(
    { ...states, agreed: here, here, there, changed },
    {
      ...NOTHING_WAITS,
      root: bytesOfText(request.scan.project.root),
      pathsThatRun: new Set(await store.git.pathsThatRun(looks.here.repositories)),
      named: new Set(jobs.flatMap(({ named }) => named)),
    },
  );
  const fetcher = new Fetcher(parts, here);
  const wanted = [...changed].flatMap((path) => {
    const entry = fileOf(there.get(path));
    return entry === undefined ? [] : [{ path, entry }];
  });
  const open = await store.side.writing(wanted.map(({ path }) => path));
  for (const path of [...open, ...(await fetcher.fetch(wanted))]) if (changed.delete(path)) unplaced.set(path, 'EBUSY');
  for (const { path, entry } of wanted) if (waits.has(path)) fetcher.keep(path, entry);
  store.contents.flush();
  const held = [...waits.keys()].filter((path) => changed.delete(path));
  shelving.add(
    'runs things',
    held.map((path) => ({ path, before: here.get(path), after: there.get(path), isApplied: false })),
  );
  // What was built for another place must not pass for up to date here.
  const dated = (path: string, entry: At): At =>
    entry?.kind === 'file' && isWithin(path, states.bound) ? { ...entry, timeUs: OLDEST_US } : entry;
  const plan = new Map([...changed].map((path) => [path, dated(path, there.get(path))]));
  const contentOf = (path: string) => fetcher.contentOf(path);
  const failed = await bringHere(store, report, {
    plan,
    here,
    contentOf,
    areClocksApart: false,
    onPlaced: () => undefined,
  });
  return { unplaced: new Map([...unplaced, ...failed]), unmatched: globs.unmatchedBy(all), globs };
}

const NOTHING_WAITS = {
  verdict: null,
  owed: new Set<string>(),
  isSplit: false,
  units: [],
  removed: new Set<string>(),
  deletedBefore: 0,
  isOfJobs: () => false,
} as const;

/** Says that changes of jobs stay there for now, since the files are open here. */
export function tellOfOpen({ report, request, pair }: RoundParts, paths: readonly string[]): void {
  if (paths.length === 0) return;
  for (const path of paths) report.held.add(path);
  const job = request.jobs[0]?.job ?? pair.facts.lastJobs[0] ?? '';
  const then = `once it is closed, \`${ownCommand(`apply ${job}`)}\` or the next command there brings the change`;
  report.tell(
    `a program here is writing to ${namesOfPaths(paths)}, so what was changed in it on ${request.nodeName} is not here: ${then}`,
  );
}
