import { bytesOfText } from '../../../base/byte-text.ts';
import {
  type At,
  fileOf,
  foldersAbove,
  hasSameContent,
  looksTheSame,
  seemsTheSame,
  timeOf,
} from '../../../core/workspace/rounds/states.ts';
import { OLDEST_US } from '../../../core/workspace/rounds/times.ts';
import { waitingChanges } from '../../../core/workspace/rounds/waiting.ts';
import type { Entry, FileEntry } from '../../../wire/entry.ts';
import type { Placed } from '../../../wire/tree-calls.ts';
import { isWithin } from '../../../wire/tree-path.ts';
import { OutputGlobs } from '../patterns/output-globs.ts';
import type { Side } from '../side/folder-side.ts';
import { bringHere } from './bring.ts';
import type { RoundParts } from './compare.ts';
import { pathsThatRun, type Situation } from './decide.ts';
import { Fetcher } from './fetcher.ts';
import { namesOfPaths, wordFor } from './report.ts';
import type { Shelving } from './shelving.ts';
import { keepHere } from './texts.ts';

const NOTHING_WAITS = {
  verdict: null,
  owed: new Set<string>(),
  isSplit: false,
  units: [],
  removed: new Set<string>(),
  deletedBefore: 0,
  isOfJobs: () => false,
} as const;

export interface Outputs {
  readonly unplaced: ReadonlyMap<string, Exclude<Placed, true>>;
  readonly unmatched: readonly string[];
  readonly globs: OutputGlobs;
}

/** The outputs that differ, with their folders, and what lies at these paths on each side. */
interface Apart {
  readonly here: Map<string, Entry>;
  readonly there: Map<string, Entry>;
  readonly changed: Set<string>;
}

/**
 * Brings the files that `--out` names and that no round exchanges, since they are bound to their place, over the budget,
 * or dependencies. They replace what is here, and are not agreed.
 */
export async function bringOutputs(parts: RoundParts, situation: Situation, shelving: Shelving): Promise<Outputs> {
  const { store, report, request } = parts;
  const { states, looks, jobs } = situation;
  const globs = new OutputGlobs(jobs.flatMap(({ stage, outputs }) => (stage === 'running' ? [] : outputs)));
  const unplaced = new Map<string, Exclude<Placed, true>>();
  if (globs.isEmpty) return { unplaced, unmatched: [], globs };
  const all = [...looks.there.entries].filter(([, entry]) => entry.kind !== 'folder').map(([path]) => path);
  const { here, there, changed } = await apartOf(
    parts,
    situation,
    all.filter((path) => globs.matches(path)),
  );
  const { waits } = waitingChanges(
    { ...states, agreed: here, here, there, changed },
    {
      ...NOTHING_WAITS,
      root: bytesOfText(request.scan.project.root),
      pathsThatRun: await pathsThatRun(store, looks.here),
      named: new Set(jobs.flatMap(({ named }) => named)),
    },
  );
  const fetcher = new Fetcher(parts, here);
  const wanted = filesOf(there, changed);
  // As in any round, a file that was made here keeps a way back, unless it is built.
  const replaced = filesOf(here, changed).filter(({ path }) => !isWithin(path, states.builds) && !waits.has(path));
  const open = await store.side.writing(wanted.map(({ path }) => path));
  const unkept = await keepHere(
    store,
    replaced.map(({ path, entry }) => [path, entry]),
  );
  for (const path of [...open, ...unkept, ...(await fetcher.fetch(wanted))])
    if (changed.delete(path)) unplaced.set(path, 'EBUSY');
  for (const { path, entry } of wanted) if (waits.has(path)) fetcher.keep(path, entry);
  store.contents.flush();
  const shelved = (paths: readonly string[], isApplied: boolean) =>
    paths.map((path) => ({ path, before: here.get(path), after: there.get(path), isApplied }));
  shelving.add(
    'runs things',
    shelved(
      [...waits.keys()].filter((path) => changed.delete(path)),
      false,
    ),
  );
  shelving.add(
    'came home',
    shelved(
      replaced.map(({ path }) => path).filter((path) => changed.has(path)),
      true,
    ),
  );
  // What was built for another place must not pass for up to date here.
  const dated = (path: string, entry: At): At =>
    entry?.kind === 'file' && isWithin(path, states.bound) ? { ...entry, timeUs: OLDEST_US } : entry;
  const failed = await bringHere(store, report, {
    plan: new Map([...changed].map((path) => [path, dated(path, there.get(path))])),
    here,
    contentOf: (path) => fetcher.contentOf(path),
    areClocksApart: looks.skewMs !== 0,
    onPlaced: () => undefined,
  });
  return { unplaced: new Map([...unplaced, ...failed]), unmatched: globs.unmatchedBy(all), globs };
}

async function apartOf(parts: RoundParts, situation: Situation, outputs: readonly string[]): Promise<Apart> {
  const { store, tree, report, request } = parts;
  const { states, looks, jobs } = situation;
  const secrets = [...looks.here.out].flatMap(([path, why]) => (why === 'secret' ? [path] : []));
  const spared = new Set([...secrets, ...states.folded]);
  const paths = outputs.filter(
    (path) =>
      !states.changed.has(path) &&
      !looksTheSame(states.here.get(path), states.there.get(path)) &&
      !isWithin(path, spared),
  );
  const changed = new Set([...paths, ...paths.flatMap(foldersAbove)]);
  const here = await store.side.entriesAt(changed);
  const there = new Map<string, Entry>(
    [...changed].map((path) => [path, looks.there.entries.get(path) ?? { kind: 'folder' }]),
  );
  for (const path of changed) if (seemsTheSame(there.get(path), here.get(path))) changed.delete(path);
  await Promise.all([hashInto(here, changed, store.side), hashInto(there, changed, tree)]);
  for (const path of changed) if (hasSameContent(there.get(path), here.get(path))) changed.delete(path);
  const sinceUs = (Math.min(...jobs.map(({ sinceMs }) => sinceMs)) + looks.skewMs) * 1000;
  const isOutdated = ({ path, entry }: { path: string; entry: FileEntry }): boolean =>
    entry.timeUs < Math.min(sinceUs, timeOf(here.get(path))) && !isWithin(path, states.bound);
  const outdated = filesOf(there, changed)
    .filter(isOutdated)
    .map(({ path }) => path);
  for (const path of outdated) changed.delete(path);
  if (outdated.length > 0) {
    const what = `${namesOfPaths(outdated)} ${wordFor(outdated, 'is', 'are')} as new here as on ${request.nodeName}, or newer`;
    report.tell(`${what}, and the command wrote nothing to that: it was not replaced`);
  }
  return { here, there, changed };
}

function filesOf(side: ReadonlyMap<string, Entry>, paths: Iterable<string>): { path: string; entry: FileEntry }[] {
  return [...paths].flatMap((path) => {
    const entry = fileOf(side.get(path));
    return entry === undefined ? [] : [{ path, entry }];
  });
}

async function hashInto(entries: Map<string, Entry>, paths: Iterable<string>, side: Side): Promise<void> {
  const files = filesOf(entries, paths);
  const hashed = await side.hash(files.map(({ path, entry }) => ({ ...entry, path, prefixBytes: 0 })));
  for (const [at, { path, entry }] of files.entries())
    entries.set(path, { ...entry, twin: undefined, hash: hashed[at]?.hash ?? null });
}
