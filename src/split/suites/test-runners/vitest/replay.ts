// Hands the blob reports of all parts to vitest here, which replays them to the user's reporters
// and judges the coverage.
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join, resolve, sep } from 'node:path';
import { z } from 'zod';
import {
  CannotSplit,
  type EndedPart,
  type TestRunnerCall,
  type ThisMachine,
} from '../../test-runner.ts';
import { localDriver } from './driver.ts';
import { parseRun } from './report.ts';

/** The place of the test files in a blob's outermost array. */
const FILES_AT = 1;

const references = z.array(z.unknown());
const fileEntry = z.object({ filepath: z.string() });

/**
 * A blob is in the format of the package `flatted`: an array of all objects and strings, which
 * refer to each other by their indexes. The first entry is the outermost value.
 */
function withoutFiles(blob: string, paths: ReadonlySet<string>): string {
  if (paths.size === 0) return blob;
  const entries = references.parse(JSON.parse(blob));
  const entryAt = (reference: unknown): unknown => entries[Number(reference)];
  const pathOf = (file: unknown): string =>
    z.string().parse(entryAt(fileEntry.parse(entryAt(file)).filepath));
  const filesReference = references.parse(entries[0])[FILES_AT];
  entries[Number(filesReference)] = references
    .parse(entryAt(filesReference))
    .filter((file) => !paths.has(pathOf(file)));
  return JSON.stringify(entries);
}

/**
 * Makes the paths in a JSON text those of this machine, if the part's node has the project
 * somewhere else.
 */
function withFolderReplaced(json: string, folderThere: string, folderHere: string): string {
  const inJson = (folder: string): string => JSON.stringify(join(folder, sep)).slice(1, -1);
  return folderThere === folderHere || folderThere === sep
    ? json
    : json.replaceAll(inJson(folderThere), () => inJson(folderHere));
}

/**
 * @param top leads from the call's folder to one that holds all of its projects and test files
 * @returns vitest's exit code
 * @throws CannotSplit
 */
export async function replay(
  call: TestRunnerCall,
  here: ThisMachine,
  top: string,
  parts: readonly EndedPart[],
): Promise<number> {
  const blobs = mkdtempSync(join(here.scratch, 'blobs-'));
  const snapshots: unknown[] = [];
  for (const [at, part] of parts.entries()) {
    if (part.counted.length === 0) continue;
    const results = countedResultsOf(part, call.cwd, top);
    writeFileSync(join(blobs, `${at}.json`), results.blob);
    for (const snapshot of results.snapshots) snapshots.push(snapshot);
  }

  const driver = localDriver(call, here, { step: 'replay', blobs, snapshots });
  const exitCode = await here.show(driver.argv);

  const replayed = driver.result('replayed');
  const outcome: unknown =
    replayed === null ? `it ended with exit ${exitCode}` : JSON.parse(replayed);
  if (outcome !== true)
    throw new CannotSplit(`vitest could not replay the results of its parts (${String(outcome)})`);
  return exitCode;
}

/**
 * The results of a part with the paths of this machine, and without the files that it has handed
 * back or that ran here again.
 * @throws CannotSplit
 */
function countedResultsOf(
  { files, superseded }: EndedPart,
  cwd: string,
  top: string,
): { blob: string; snapshots: unknown[] } {
  const topThere = resolve(parseRun(files.report()).cwd, top);
  const asHere = (json: string): string => withFolderReplaced(json, topThere, resolve(cwd, top));
  const run = parseRun(asHere(files.report()));

  const blob = files.file('blob');
  if (blob === null) throw new CannotSplit('a part has left no blob report');
  if (superseded.length > 0 && run.hasUnhandledErrors)
    throw new CannotSplit(
      'a part had errors outside of its tests, which may stem from files that ran here again',
    );

  // The blob of vitest 3 has an empty entry for each file that was handed back.
  const leftOut = new Set([...superseded, ...(run.handedBack ?? [])].map((id) => resolve(cwd, id)));
  return {
    blob: withoutFiles(asHere(blob.toString()), leftOut),
    snapshots: run.snapshots.filter(({ filepath }) => !leftOut.has(filepath)),
  };
}
