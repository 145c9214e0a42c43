// Some build tools keep a record of what they have built, such as `.tsbuildinfo`. If a round
// replaces the products but not the record, the tool would trust the wrong files. So the round
// deletes such records, and the tool rebuilds.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { bytesOfText } from '../../../util/index.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import { listNames } from '../../files/byte-files.ts';
import { outdatedRecords, type OutdatedRecords } from '../../rules/round/tool-records.ts';
import {
  type EndpointName,
  fileOf,
  pathsWhere,
  type Plan,
  timeOf,
} from '../../rules/round/path-states.ts';
import { recordOf } from '../../rules/tool-caches.ts';
import type { Fetcher } from '../contents/fetcher.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { whyExpendableByShelf } from '../placing/expendable.ts';
import { writeHere } from '../placing/place-here.ts';
import { shelve, withoutConflicts } from './shelve-versions.ts';

/** A tool writes its record after its products, or at most this long before them. */
const RECORD_EARLIER_US_MAX = 60_000_000;

/**
 * Deletes the tool records that the plan would outdate. It runs before placing, so a crash leaves
 * none stale.
 * @returns the records here that stay, since they could not be put on the shelf
 */
export async function dropToolRecords(
  round: Round,
  situation: Situation,
  plan: Plan,
  fetcher: Fetcher,
): Promise<readonly string[]> {
  const { store, tree } = round;
  const outdatedHere = outdatedRecordsOn('here', situation, plan);
  const outdatedThere = outdatedRecordsOn('there', situation, plan);

  const filesThere = await notInUse(tree, outdatedThere.files);
  await clearOn(tree, [...filesThere, ...outdatedThere.folders], () => 'remakeable');

  const filesHere = await notInUse(store.endpoint, outdatedHere.files);
  await clearOn(store.endpoint, filesHere, () => 'remakeable');
  return dropFromToolFoldersHere(round, situation, fetcher, outdatedHere);
}

function outdatedRecordsOn(
  side: EndpointName,
  { states, scans }: Situation,
  plan: Plan,
): OutdatedRecords {
  const dependencies = pathsWhere(scans[side].excluded, (why) => why === 'dependency');
  return outdatedRecords(states, plan, side, dependencies);
}

/**
 * A tool's folder may hold other files than records. So only those are deleted that are as new as
 * the replaced products that were built here, and they go on the shelf first.
 */
async function dropFromToolFoldersHere(
  round: Round,
  situation: Situation,
  fetcher: Fetcher,
  outdated: OutdatedRecords,
): Promise<readonly string[]> {
  const { store, report } = round;
  const builtUs = oldestBuiltHereUs(store, situation.states.here, outdated.replaced);
  if (builtUs === null || outdated.folders.length === 0) return [];

  const inToolFolders = await entriesBelow(store, outdated.folders);
  const likelyRecords = pathsWhere(
    inToolFolders,
    (entry) => timeOf(entry) > builtUs - RECORD_EARLIER_US_MAX,
  );
  await fillInHashes(store.endpoint, inToolFolders, likelyRecords);

  // No scan lists these files, so they are shelved as ignored ones that were never agreed.
  const deletions = new Map(likelyRecords.map((path) => [path, undefined]));
  const states = {
    ...situation.states,
    here: inToolFolders,
    agreed: new Map(),
    ignoredRootOf: (path: string) => path,
  };
  const toShelve = withoutConflicts(deletions, fetcher);
  const { plan, unstored } = await shelve(round, { ...situation, states }, toShelve);

  await writeHere(store, report, {
    plan,
    here: inToolFolders,
    contentOf: () => ({}),
    areClocksApart: false,
    whyExpendable: whyExpendableByShelf(store),
  });
  return unstored;
}

/** The time of the oldest of these products that no node has sent; null if there is none. */
function oldestBuiltHereUs(
  { provenance }: ProjectStore,
  here: Entries,
  products: readonly string[],
): number | null {
  const builtHere = products.filter(
    (path) => provenance.get(path)?.hash !== fileOf(here.get(path))?.hash,
  );
  if (builtHere.length === 0) return null;
  return builtHere.reduce((oldest, path) => Math.min(oldest, timeOf(here.get(path))), Infinity);
}

/** Leaves out the records that a tool is writing right now. */
async function notInUse(endpoint: Endpoint, files: readonly string[]): Promise<string[]> {
  const openFiles = files.length === 0 ? [] : await endpoint.beingWritten(files);
  const recordsInUse = new Set(openFiles.map(recordOf));
  return files.filter((path) => !recordsInUse.has(recordOf(path)));
}

/** Lists recursively the contents of folders that scans skip. No link is followed. */
async function entriesBelow(
  store: ProjectStore,
  folders: readonly string[],
): Promise<Map<string, Entry>> {
  const root = bytesOfText(store.project.root);
  const pathsIn = (folder: string): string[] =>
    listNames(`${root}/${folder}`).map((name) => `${folder}/${name}`);

  const entries = new Map<string, Entry>();
  let paths = folders;
  while (paths.length > 0) {
    const found = await store.endpoint.entriesAt(paths);
    for (const [path, entry] of found) entries.set(path, entry);
    paths = pathsWhere(found, ({ kind }) => kind === 'folder').flatMap(pathsIn);
  }
  return entries;
}
