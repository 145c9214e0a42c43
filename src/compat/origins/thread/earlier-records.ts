// Reads the record files that an executor of the first or second release left beside a tree before
// its upgrade.
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { ifThere, namesIn, NO_ACCESS } from '../../../platform/files/if-there.ts';
import type { OldJob } from '../../../sync/thread/executor-interface.ts';
import { manifestHashSchema } from '../../../protocol/sync/manifest.ts';
import { ignoreRulesSchema } from '../../../protocol/sync/tree-session.ts';
import { readRecord, type Tree } from '../../../sync/trees/tree.ts';
import {
  contentOf,
  DELETED,
  type HashedManifest,
  type Ledger,
  readManifest,
  type Stamp,
} from './tree-state.ts';

const RECORD_FILE = /^(?:manifest-[0-9a-f]{64}|state|told|clock|scratch)(?:\.tmp)?$/;
/**
 * The file `state` has a header, then a row for each manifest entry: size, mtime, ctime, inode,
 * mode, as doubles.
 */
const STATE = {
  headBytes: 64,
  hashAt: 8,
  hashEnd: 40,
  timeAt: 48,
  rowBytes: 40,
  fieldBytes: 8,
} as const;
const COLUMN = { size: 0, mtime: 1, ctime: 2, inode: 3 } as const;

const treeRecordSchema = z.object({
  manifest: manifestHashSchema,
  rules: ignoreRulesSchema,
  isGit: z.boolean(),
});
const reportedFileSchema = z.object({
  path: z.string(),
  hash: z.string(),
  stamp: z.tuple([z.number(), z.number(), z.number(), z.number()]),
  by: z.string(),
  earlier: z.array(z.string()).default([]),
});
const reportedSchema = z.object({
  files: z.array(reportedFileSchema).default([]),
  deletedBy: z.record(z.string(), z.string()).default({}),
  ownNewestMs: z.number().default(0),
});
const sessionSchema = z.object({
  returns: z.boolean(),
  outputs: z.array(z.string()),
  prepared: z.array(z.string()),
  /** The budget for ignored files. If null, only outputs and files that the origin has go home. */
  bring: z.object({ bytesMax: z.number(), filesMax: z.number() }).nullable().default(null),
  asked: z.unknown().default(null),
});

export const hasEarlierRecords = (tree: Tree): boolean =>
  treeRecordSchema.safeParse(tree.record).success;

/**
 * Builds the note that this release would have stored for the tree's last job; null if the old
 * records lack it.
 */
export function earlierNoteOf(
  tree: Tree,
): { readonly asked: unknown; readonly old: OldJob } | null {
  const treeRecord = treeRecordSchema.safeParse(tree.record).data;
  const session = sessionSchema.safeParse(JSON.parse(tree.readNote('session') ?? 'null')).data;
  if (treeRecord === undefined || session === undefined) return null;
  const { asked, ...job } = session;
  return { asked, old: { ...job, rules: treeRecord.rules, isGit: treeRecord.isGit } };
}

/** Imports the record files of an earlier release, if the tree has any, into a new `Ledger`. */
export function takeOverEarlierRecords(ledger: Ledger): void {
  const { tree, rows } = ledger;
  const hash = treeRecordSchema.safeParse(tree.record).data?.manifest ?? null;
  const manifest = readManifest(join(tree.meta, `manifest-${hash}`), hash);
  if (manifest === null) return;

  const state = stateOf(tree, manifest);
  for (const [at, entry] of manifest.entries.entries()) {
    const file = entry.kind === 'file' ? { mode: entry.mode, stamp: stampIn(state, at) } : {};
    rows.set(entry.path, { content: contentOf(entry), ...file });
  }

  const reported = readRecord(join(tree.meta, 'told'), reportedSchema);
  const contentBefore = (path: string): string[] => [rows.get(path)?.content ?? DELETED];
  for (const { path, hash: content, stamp, by, earlier } of reported?.files ?? []) {
    const withoutSlash = path.replace(/\/$/, '');
    rows.set(withoutSlash, {
      content,
      stamp,
      by,
      earlier: [...earlier, ...contentBefore(withoutSlash)],
    });
  }
  for (const [path, by] of Object.entries(reported?.deletedBy ?? {}))
    rows.set(path, { content: DELETED, by, earlier: contentBefore(path) });

  ledger.notePlaced(manifest);
  ledger.save({
    sinceMs: state?.readDoubleLE(STATE.timeAt) ?? 0,
    newestUnsentProductMs: reported?.ownNewestMs ?? 0,
  });
}

export function removeEarlierRecords({ meta }: Tree): void {
  for (const name of namesIn(meta, NO_ACCESS)) {
    if (RECORD_FILE.test(name)) rmSync(join(meta, name), { recursive: true, force: true });
  }
}

function stateOf({ meta }: Tree, { hash, entries }: HashedManifest): Buffer | null {
  const state = ifThere(() => readFileSync(join(meta, 'state')));
  const isWhole =
    state !== null && state.length >= STATE.headBytes + entries.length * STATE.rowBytes;
  return isWhole && state.toString('hex', STATE.hashAt, STATE.hashEnd) === hash ? state : null;
}

/**
 * Reads the stamp in one row of `state`. A row that was never written has zeros, and gives
 * undefined.
 */
function stampIn(state: Buffer | null, row: number): Stamp | undefined {
  const field = (at: number): number =>
    state?.readDoubleLE(STATE.headBytes + row * STATE.rowBytes + at * STATE.fieldBytes) ?? 0;
  const ctimeMs = field(COLUMN.ctime);
  if (ctimeMs === 0) return undefined;
  return [field(COLUMN.size), field(COLUMN.mtime), ctimeMs, field(COLUMN.inode)];
}
