// Some build tools keep a record of what they have built, such as `.tsbuildinfo`. If a round
// replaces the products but not the record, the tool would trust the wrong files. So the round
// deletes such records, and the tool rebuilds.
import { readdirSync } from 'node:fs';
import { bytesOfText } from '../../../util/index.ts';
import { outdatedRecords } from '../../rules/round/carried-products.ts';
import { fileOf, pathsWhere, type EndpointName, timeOf } from '../../rules/round/path-states.ts';
import { recordOf } from '../../rules/tool-caches.ts';
import { ifThere, NO_ACCESS } from '../../../platform/if-there.ts';
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import { nativePath } from '../../files/byte-files.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import { writeHere, expendableByShelf, shelve } from './shelve-changes.ts';
import type { RoundParts, Situation } from '../situation.ts';
import type { Decided } from './decide.ts';
import type { ShelfWriter } from '../shelving/shelf-writer.ts';
import { fillInHashes } from '../contents/agreed-texts.ts';

/** A tool writes its record after its products, or at most this long before them. */
const RECORD_EARLIER_US_MAX = 60_000_000;

/**
 * Deletes the tool records that the plan would outdate. It runs before placing, so a crash leaves
 * none stale.
 */
export async function dropToolRecords(
  parts: RoundParts,
  situation: Situation,
  decided: Decided,
  shelfWriter: ShelfWriter,
) {
  const { store, tree, report } = parts;
  const { states, scans } = situation;
  const outdatedOn = (side: EndpointName) => {
    const dependencies = pathsWhere(scans[side].excluded, (why) => why === 'dependency');
    return outdatedRecords(states, decided.plan, side, dependencies);
  };
  const mine = outdatedOn('here');
  const theirs = outdatedOn('there');
  await clearOn(
    tree,
    [...(await notInUse(tree, theirs.files)), ...theirs.folders],
    () => 'remakeable',
  );
  await clearOn(store.endpoint, await notInUse(store.endpoint, mine.files), () => 'remakeable');

  // A tool's folder may hold other files. So only those as new as the replaced products that were
  // built here (no node sent them, by `provenance`) are deleted, after being shelved.
  const built = mine.replaced.filter(
    (path) => store.provenance.get(path)?.hash !== fileOf(states.here.get(path))?.hash,
  );
  if (built.length === 0 || mine.folders.length === 0) return;
  const builtUs = built.reduce(
    (oldest, path) => Math.min(oldest, timeOf(states.here.get(path))),
    Infinity,
  );
  const here = await entriesBelow(parts, mine.folders);
  const files = pathsWhere(here, (entry) => timeOf(entry) > builtUs - RECORD_EARLIER_US_MAX);
  await fillInHashes(store.endpoint, here, files);
  const plan = new Map(files.map((path) => [path, undefined]));
  const ofFolders = { ...states, here, agreed: new Map(), ignoredRootOf: (path: string) => path };
  const only = {
    ...decided,
    plan,
    holdReasons: new Map(),
    losers: [],
    units: new Map(),
    postponed: new Set<string>(),
  };
  await shelve(parts, { ...situation, states: ofFolders }, only, shelfWriter);
  const whyExpendable = expendableByShelf(store);
  await writeHere(store, report, {
    plan,
    here,
    contentOf: () => ({}),
    areClocksApart: false,
    whyExpendable,
  });
}

/** Leaves out the records that a tool is writing right now. */
async function notInUse(endpoint: Endpoint, files: readonly string[]): Promise<string[]> {
  const used = new Set(
    (files.length === 0 ? [] : await endpoint.beingWritten(files)).map(recordOf),
  );
  return files.filter((path) => !used.has(recordOf(path)));
}

/** Lists recursively the contents of folders that scans skip. No link is followed. */
async function entriesBelow(
  { store }: RoundParts,
  folders: readonly string[],
): Promise<Map<string, Entry>> {
  const root = bytesOfText(store.project.root);
  const pathsIn = (folder: string): string[] =>
    (ifThere(() => readdirSync(nativePath(`${root}/${folder}`), 'latin1'), NO_ACCESS) ?? []).map(
      (name) => `${folder}/${name}`,
    );
  const entries = new Map<string, Entry>();
  for (let paths = folders; paths.length > 0;) {
    const found = await store.endpoint.entriesAt(paths);
    for (const [path, entry] of found) entries.set(path, entry);
    paths = pathsWhere(found, ({ kind }) => kind === 'folder').flatMap(pathsIn);
  }
  return entries;
}
