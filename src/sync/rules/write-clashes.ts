// Judges the changes that a project has seen while the parts of a split suite ran. In one run of the
// whole suite, a setup that empties a folder comes before all tests. In parts it comes once for each,
// and destroys what the others have written.
import type { Entries, FileEntry } from '../../protocol/sync/file-entry.ts';
import type { PartWrites, WriteClash, WritingPart } from '../../protocol/sync/part-writes.ts';
import { filesOf, hasSameContent, type MaybeEntry } from './round/path-states.ts';

export interface Write {
  /** The jobs that may have made it. There is none for an edit while no part ran here. */
  readonly jobs: readonly string[];
  /** A round has brought it. Any other change here may also be the work of a person. */
  readonly isFromNode: boolean;
  /** Undefined if the file was deleted. */
  readonly entry: MaybeEntry;
  /** The earlier content is still there, as after an append. In a conflict, one version has lost. */
  readonly keepsContent: boolean;
  readonly isConflict: boolean;
  /** One side had deleted the file, and the other had written it anew with the same content. */
  readonly losesRewrite: boolean;
}

export interface FileHistory {
  /** What the path held before the first part began. */
  readonly original: MaybeEntry;
  /** The path lies in the folder in which the test runner was called. */
  readonly isInFolderOfCall: boolean;
  readonly writes: Write[];
}

/** The changes that one part has made in a row. `part` is null for those of anybody else. */
interface Turn extends Omit<Write, 'jobs'> {
  readonly part: WritingPart | null;
}

interface ChangedFile {
  readonly path: string;
  readonly history: FileHistory;
  readonly turns: readonly Turn[];
}

type PartsByJob = ReadonlyMap<string, WritingPart>;

/** @param entries what the project holds now */
export function judgeWrites(
  histories: ReadonlyMap<string, FileHistory>,
  parts: readonly WritingPart[],
  entries: Entries,
): PartWrites {
  const partsByJob = new Map(parts.map((part) => [part.job, part]));
  const changed = [...histories]
    .map(([path, history]) => ({ path, history, turns: turnsOf(history, partsByJob) }))
    .filter(({ history, turns }) => isWorkOfParts(history, turns));

  const clash = provedClashAmong(changed) ?? unseenLossAmong(changed, entries);
  const onlyHere = changed.find(({ history }) => isChangedOnlyHere(history));
  return { clash, changedPath: changed[0]?.path ?? null, changedOnlyHere: onlyHere?.path ?? null };
}

/** Whether it is certain that these parts have changed the file, since a round brought it from them. */
export function isChangedOnNode({ writes }: FileHistory, partJobs: ReadonlySet<string>): boolean {
  return writes.some(
    ({ isFromNode, jobs }) =>
      isFromNode && jobs.length > 0 && jobs.every((job) => partJobs.has(job)),
  );
}

const isChangedOnlyHere = ({ original, writes }: FileHistory): boolean =>
  writes.every(({ isFromNode }) => !isFromNode) && !hasSameContent(original, writes.at(-1)?.entry);

function turnsOf({ writes }: FileHistory, partsByJob: PartsByJob): Turn[] {
  const turns: Turn[] = [];
  for (const { jobs, ...write } of writes) {
    const [part = null] = jobs.flatMap((job) => partsByJob.get(job) ?? []);
    const continued = turns.at(-1)?.part === part ? turns.pop() : undefined;
    turns.push({
      ...write,
      part,
      keepsContent: write.keepsContent && (continued?.keepsContent ?? true),
      isConflict: write.isConflict || (continued?.isConflict ?? false),
      losesRewrite: write.losesRewrite || (continued?.losesRewrite ?? false),
    });
  }
  return turns;
}

/** In a monorepo, the steps of other packages write here at the same time, in their own folders. */
const isWorkOfParts = ({ isInFolderOfCall }: FileHistory, turns: readonly Turn[]): boolean =>
  turns.some(({ part, isFromNode }) => part !== null && (isFromNode || isInFolderOfCall));

function provedClashAmong(changed: readonly ChangedFile[]): WriteClash | null {
  for (const { path, turns } of changed) {
    for (const [at, turn] of turns.entries()) {
      const kind = clashBetween(turns[at - 1], turn);
      if (kind !== null) return { kind, path };
    }
  }
  return null;
}

function clashBetween(earlier: Turn | undefined, later: Turn): WriteClash['kind'] | null {
  if (later.part === null) return null;
  if (later.losesRewrite) return 'deleted';
  if (later.isConflict && !later.part.isRepeated) return 'replaced';
  if (earlier?.part == null || earlier.entry === undefined) return null;
  if (later.entry === undefined) return 'deleted';

  const isKept = later.keepsContent || hasSameContent(earlier.entry, later.entry);
  return isKept || earlier.part.isRepeated ? null : 'replaced';
}

/**
 * A round tells by its time that a file was written anew. But a link has none, and a copy such as
 * that of `cp -p` gets the time of its source again. If a part has deleted one of these, another
 * part may have made it anew.
 */
function unseenLossAmong(changed: readonly ChangedFile[], entries: Entries): WriteClash | null {
  const deleted = changed.filter(isDeletedByPart);
  if (deleted.length === 0) return null;

  const signaturesNow = new Set(
    filesOf(entries, entries.keys()).map(({ entry }) => signatureOf(entry)),
  );
  const leavesNoTrace = (entry: MaybeEntry): boolean =>
    entry?.kind === 'link' || (entry?.kind === 'file' && signaturesNow.has(signatureOf(entry)));
  const doubtful = deleted.find(({ history }) => leavesNoTrace(history.original));
  return doubtful === undefined ? null : { kind: 'deleted older', path: doubtful.path };
}

function isDeletedByPart({ turns }: ChangedFile): boolean {
  const last = turns.at(-1);
  return last?.part != null && last.entry === undefined;
}

/** What a copy shares with its source. Node.js rounds the time of a copy to milliseconds. */
const signatureOf = ({ size, timeUs }: FileEntry): string => `${size} ${Math.round(timeUs / 1000)}`;
