// Fills a tree for an old origin (protocol 1 or 2): gets its manifest, asks for missing contents,
// and places the files.
import { join } from 'node:path';
import { attemptName, err, KIB, ok, type Result, sumOf } from '../../../util/index.ts';
import { GIT_CONFIG_BYTES_MAX, sanitiseGitConfig } from '../../../protocol/sync/git-config.ts';
import type { TreeRefusal } from '../../../sync/thread/executor-interface.ts';
import { encodeWant, type FileEntry, objectsOf } from '../../packs/manifest-codec.ts';
import type { Chunk } from '../../../protocol/sync/manifest.ts';
import { folderOf, insideGit, shownPath } from '../../../protocol/sync/tree-path.ts';
import { SHARED_TREE, type WsOpen } from '../../../protocol/sync/tree-session.ts';
import { GitEndpoint } from '../../../sync/repository/git-endpoint.ts';
import { noteSentSecrets } from '../../../sync/trees/sent-secrets.ts';
import type { ServerContext } from '../../../sync/trees/tree-server.ts';
import type { Tree } from '../../../sync/trees/tree.ts';
import { collisionIn, foldsNames, receivedManifest, Spool } from './object-spool.ts';
import type { HashedManifest, Ledger } from './tree-state.ts';
import { PlanPlacer } from './placing.ts';
import { type Plan, type PlanContext, planOf } from './plan.ts';
import { TreeReader } from './tree-reader.ts';
import type { ReportStep } from '../../thread-interface.ts';
import { closingAsync } from '../../../platform/files/descriptors.ts';

/** What a file or folder costs against the quota beside its content. */
const ENTRY_BYTES = KIB;

type FillResult<T> = Result<T, TreeRefusal>;

interface FillContext extends Pick<ServerContext, 'trees' | 'room' | 'env'> {
  readonly open: WsOpen;
  readonly report: ReportStep;
  /** Runs work in the tree's queue. Jobs in the tree may end between two calls. */
  readonly inTurn: <T>(work: (ledger: Ledger) => Promise<T> | T) => Promise<T>;
}

const refused = (why: string): FillResult<never> =>
  err({ code: 'refused', message: `${why}; nothing was changed` });

const writtenBy = ({ steps }: Plan): FileEntry[] =>
  steps.flatMap(({ entry, isWritten }) => (isWritten && entry.kind === 'file' ? [entry] : []));

/**
 * Updates a tree to the files of the manifest that `ws.open` names. Two calls for one tree must not
 * overlap.
 */
export async function fillTree(filling: FillContext): Promise<FillResult<null>> {
  const { inTurn } = filling;
  const { tree, placedBefore } = await inTurn((ledger) => ({
    tree: ledger.tree,
    placedBefore: ledger.placedManifest(),
  }));
  const manifest = await receiveManifest(filling, tree);
  if (!manifest.ok) return manifest;

  const before = new Map(placedBefore?.entries.map((entry) => [entry.path, entry]));
  const manifests = { manifest: manifest.value, before };
  const firstPlan = await withPlan(filling, manifests, (plan) => plan);
  const reserved = await reserveRoom(filling, tree, firstPlan);
  if (!reserved.ok) return reserved;

  const missing = missingObjectsOf(firstPlan, manifest.value);
  return closingAsync(new Spool(join(tree.meta, 'spool'), missing.objects), async (spool) => {
    const received = await receiveObjects(filling, missing, spool);
    if (!received.ok) return received;

    // Jobs may have changed the tree while the contents came, so the plan is made anew.
    return withPlan(filling, manifests, (plan, planning) => place(filling, plan, planning, spool));
  });
}

async function receiveManifest(
  { open, report }: FillContext,
  tree: Tree,
): Promise<FillResult<HashedManifest>> {
  const sent = await report({ t: 'begin' });
  if (!sent.ok) return sent;
  if (sent.value === null) return refused('a manifest is missing');

  const manifest = receivedManifest(sent.value, open.manifest);
  if (!manifest.ok) return refused(manifest.error);

  const collision = foldsNames(tree.meta) ? collisionIn(manifest.value.entries) : null;
  if (collision === null) return manifest;
  const why = 'are one file where the workspace is: its file system does not tell them apart';
  return err({
    code: 'collision',
    message: `${collision} ${why}. Rename one, or choose another node`,
  });
}

/** Makes a plan for the tree as it is now, and uses it within the same turn of the tree's queue. */
function withPlan<T>(
  { open, trees, inTurn }: FillContext,
  { manifest, before }: Pick<PlanContext, 'manifest' | 'before'>,
  use: (plan: Plan, planning: PlanContext) => Promise<T> | T,
): Promise<T> {
  return inTurn(async (ledger) => {
    const { tree } = ledger;
    trees.makeRoot(tree);

    const reader = new TreeReader(tree.root, { isGit: open.is_git, rules: open.rules });
    return closingAsync(reader, async () => {
      const mayHaveUncollectedChanges =
        tree.name === SHARED_TREE &&
        (ledger.facts.mayHaveUncollectedChanges || tree.running.length > 0);
      const planning = { open, manifest, before, ledger, reader, mayHaveUncollectedChanges };
      return await use(await planOf(planning), planning);
    });
  });
}

async function reserveRoom(
  { room }: FillContext,
  tree: Tree,
  plan: Plan,
): Promise<FillResult<null>> {
  const contentBytes = sumOf(writtenBy(plan), ({ size }) => size);
  const bytes = contentBytes + plan.steps.length * ENTRY_BYTES;

  const fault = bytes === 0 ? null : await room.reserve(tree, bytes);
  if (fault === null) return ok(null);
  return err({ code: fault.code === 'quota' ? 'quota' : 'no_space', message: fault.message });
}

interface MissingObjects {
  readonly objects: readonly Chunk[];
  /** The same, as the bits of `ws.want`. */
  readonly want: Uint8Array;
}

function missingObjectsOf(plan: Plan, manifest: HashedManifest): MissingObjects {
  const hashes = new Set(objectsOf(writtenBy(plan)).map(({ hash }) => hash));
  const all = objectsOf(manifest.entries);
  const isWanted = all.map(({ hash }) => hashes.has(hash));

  const objects = all.filter((_, at) => isWanted[at]);
  // `ws.want` has no bits at all if nothing is missing.
  const bitCount = objects.length === 0 ? 0 : all.length;
  const want = encodeWant(bitCount, (at) => isWanted[at] === true);
  return { objects, want };
}

/** Asks the origin for the missing contents, and puts them into the spool. */
async function receiveObjects(
  { report }: FillContext,
  { objects, want }: MissingObjects,
  spool: Spool,
): Promise<FillResult<null>> {
  const bytes = sumOf(objects, ({ size }) => size);

  let frame = await report({ t: 'want', want, objects: objects.length, bytes });
  while (frame.ok && frame.value !== null) {
    const problem = spool.add(frame.value);
    if (problem !== null) return refused(problem);
    frame = await report({ t: 'received', objects: spool.objects, bytes: spool.bytes });
  }

  if (!frame.ok) return frame;
  if (spool.objects < objects.length) return refused('not all was sent that was asked for');
  return ok(null);
}

async function place(
  { report, trees, env }: FillContext,
  plan: Plan,
  planning: PlanContext,
  spool: Spool,
): Promise<FillResult<null>> {
  const { ledger, manifest, mayHaveUncollectedChanges } = planning;
  const written = writtenBy(plan);
  const checked = checkContents(written, spool);
  if (!checked.ok) return checked;

  const paths = written.map(({ path }) => path);
  noteSentSecrets(ledger.tree, paths);
  // At a first fill no facts are stored yet. They mark the tree as an old origin's, even if placing
  // is interrupted.
  ledger.save();

  try {
    const onPlaced = (files: number) => report({ t: 'placed', files });
    await new PlanPlacer(planning, spool, trees.owner).place(plan, onPlaced);
  } finally {
    ledger.rows.flush();
  }
  if (!mayHaveUncollectedChanges && plan.steps.length > 0)
    await refreshIndexes(ledger.tree, manifest, env);

  noteFilled(planning);
  return ok(null);
}

/** Refuses files whose contents have not come, and git configs that may not be written. */
function checkContents(files: readonly FileEntry[], spool: Spool): FillResult<null> {
  for (const entry of files) {
    const path = shownPath(entry.path);
    const hasCome = (entry.chunks ?? [entry]).every((object) => spool.has(object));
    if (!hasCome)
      return err({
        code: 'busy',
        message: `${path} has changed there while files were sent; nothing has run`,
      });

    if (insideGit(entry.path) === 'config' && !isHarmlessConfig(entry, spool))
      return refused(`${path} has settings that do not travel`);
  }
  return ok(null);
}

/** A git config can run programs, so it is written only if sanitising it would change nothing. */
function isHarmlessConfig(config: FileEntry, spool: Spool): boolean {
  if (config.size > GIT_CONFIG_BYTES_MAX) return false;
  const text = Buffer.from(spool.read(config)).toString('latin1');
  return sanitiseGitConfig(text) === text;
}

/** An index travels without inode numbers and times, so git has to note those of the tree. */
async function refreshIndexes(
  tree: Tree,
  { entries }: HashedManifest,
  env: FillContext['env'],
): Promise<void> {
  const indexes = entries.filter(({ path }) => insideGit(path) === 'index');
  const repositories = indexes.map(({ path }) => folderOf(folderOf(path)));

  const scratch = join(tree.meta, 'git');
  await new GitEndpoint({ root: tree.root, scratch, env, side: 'there' }).refresh(repositories);
}

function noteFilled({ open, ledger, manifest, mayHaveUncollectedChanges }: PlanContext): void {
  ledger.notePlaced(manifest);

  const factsOfFill = mayHaveUncollectedChanges
    ? { filledOnlyFor: undefined }
    : { filledOnlyFor: attemptName(open), sinceMs: Date.now() };
  // The job for which the tree was filled may change it from now on.
  ledger.save({ mayHaveUncollectedChanges: true, ...factsOfFill });
  ledger.tree.save();
}
