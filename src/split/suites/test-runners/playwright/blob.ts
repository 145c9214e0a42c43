// Prepares the blob report of a part for `playwright merge-reports`. A blob is a zip archive with
// the attached files, and with one line of JSON for each event of the run.
import { relative } from 'node:path';
import { strFromU8, unzipSync, zipSync } from 'fflate';
import { z } from 'zod';
import { holdsPath } from '../../../../util/index.ts';
import { jsonLines } from '../../../shell-lines.ts';
import { CannotSplit } from '../../test-runner.ts';
import { hasFailed, type PlaywrightReport, type ReportedTest } from './report.ts';

const EVENTS_FILE = 'report.jsonl';

/** A suite has entries, and a test has an id. */
const entrySchema = z.looseObject({
  testId: z.string().optional(),
  get entries() {
    return z.array(entrySchema).optional();
  },
});
type Entry = z.infer<typeof entrySchema>;

const paramsSchema = z.looseObject({
  testId: z.string().optional(),
  test: z.looseObject({ testId: z.string() }).optional(),
  config: z.looseObject({}).optional(),
  project: z.looseObject({ suites: z.array(entrySchema) }).optional(),
  attachments: z.array(z.looseObject({ path: z.string().optional() })).optional(),
  result: z.looseObject({}).optional(),
});
const eventSchema = z.object({ method: z.string(), params: paramsSchema.default({}) });
type BlobEvent = z.infer<typeof eventSchema>;

interface BlobChanges {
  readonly report: PlaywrightReport;
  /** The results of all other tests are left out. */
  readonly counted: readonly ReportedTest[];
  /**
   * The folder of the tests on this machine. Playwright refuses to merge blobs that name different
   * ones.
   */
  readonly rootDir: string;
}

/**
 * In the new blob, an attachment that a test has left in its output folder is named relative to
 * that folder. If the blob is merged in the output folder here, reporters thus name the same files
 * as after a whole run.
 */
export function blobForMerge(blob: Uint8Array, changes: BlobChanges): Uint8Array {
  const files = new Map(Object.entries(unzipSync(blob)));
  const lines = files.get(EVENTS_FILE);
  if (lines === undefined) throw new CannotSplit("Playwright's blob report has an unknown form");

  const rewriter = new EventRewriter(files, changes);
  const events = z.array(eventSchema).parse(jsonLines(strFromU8(lines)));
  const newLines = events
    .filter(({ params }) => rewriter.isCounted(params.testId ?? params.test?.testId))
    .map(
      (event) => `${JSON.stringify({ method: event.method, params: rewriter.paramsOf(event) })}\n`,
    );

  const newFiles = rewriter.keptFiles.set(EVENTS_FILE, Buffer.from(newLines.join('')));
  // The blob is unpacked again at once, so it is not compressed.
  return zipSync(Object.fromEntries(newFiles), { level: 0 });
}

/** Rewrites the events of one blob, which it has to be given in their order. */
class EventRewriter {
  /** The attachments that the rewritten events still name within the blob. */
  readonly keptFiles = new Map<string, Uint8Array>();
  readonly #files: ReadonlyMap<string, Uint8Array>;
  readonly #changes: BlobChanges;
  /**
   * For each test that counts, the original paths of the attachments whose events are yet to come.
   */
  readonly #attachmentsLeft: Map<string, string[]>;

  constructor(files: ReadonlyMap<string, Uint8Array>, changes: BlobChanges) {
    this.#files = files;
    this.#changes = changes;
    this.#attachmentsLeft = new Map(
      changes.counted.map(({ id, attachments }) => [id, [...attachments]]),
    );
  }

  /** What belongs to no test counts in any case. */
  readonly isCounted = (testId: string | undefined): boolean =>
    testId === undefined || this.#attachmentsLeft.has(testId);

  paramsOf({ method, params }: BlobEvent): BlobEvent['params'] {
    const { rootDir } = this.#changes;
    const { config, project, attachments, testId = '', result } = params;
    if (config !== undefined) return { config: { ...config, rootDir } };
    if (project !== undefined)
      return { project: { ...project, suites: countedEntries(project.suites, this.isCounted) } };
    if (method === 'onEnd') return { result: { ...result, status: statusOf(this.#changes) } };

    const moved = attachments?.map((one) => ({
      ...one,
      path: one.path && this.#pathOfNextAttachment(testId, one.path),
    }));
    return { ...params, attachments: moved };
  }

  #pathOfNextAttachment(testId: string, inBlob: string): string {
    const { outputDir } = this.#changes.report;
    const original = this.#attachmentsLeft.get(testId)?.shift() ?? '/';
    if (holdsPath(outputDir, original)) return relative(outputDir, original);

    const content = this.#files.get(inBlob);
    if (content !== undefined) this.keptFiles.set(inBlob, content);
    return inBlob;
  }
}

/** @throws CannotSplit if only errors outside of the tests are left, which may or may not count */
function statusOf({ report, counted }: BlobChanges): 'failed' | 'passed' {
  if (counted.some((test) => hasFailed(test, report))) return 'failed';
  if (report.errors.length === 0) return 'passed';
  throw new CannotSplit(
    'a part had errors outside of its tests, which may stem from files that ran here again',
  );
}

function countedEntries(
  entries: readonly Entry[],
  isCounted: (id: string | undefined) => boolean,
): Entry[] {
  return entries.flatMap((entry) => {
    if (entry.entries === undefined) return isCounted(entry.testId) ? [entry] : [];
    const inner = countedEntries(entry.entries, isCounted);
    return inner.length === 0 ? [] : [{ ...entry, entries: inner }];
  });
}
