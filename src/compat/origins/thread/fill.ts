// Fills a tree for an old origin (protocol 1 or 2): gets its manifest, asks for missing contents,
// and places the files.
import { join } from 'node:path';
import { attemptName, err, KIB, ok, type Result } from '../../../util/index.ts';
import { GIT_CONFIG_BYTES_MAX, sanitiseGitConfig } from '../../../protocol/sync/git-config.ts';
import type { TreeRefusal } from '../../../sync/thread/executor-interface.ts';
import { encodeWant, type FileEntry, objectsOf } from '../../packs/manifest-codec.ts';
import { folderOf, shownPath } from '../../../protocol/sync/tree-path.ts';
import { SHARED_TREE, type WsOpen } from '../../../protocol/sync/tree-session.ts';
import { GitEndpoint } from '../../../sync/repository/git-endpoint.ts';
import { noteSentSecrets } from '../../../sync/trees/sent-secrets.ts';
import type { ServerContext } from '../../../sync/trees/tree-server.ts';
import { collisionIn, foldsNames, receivedManifest, Spool } from './object-spool.ts';
import type { Ledger } from './tree-state.ts';
import { PlanPlacer } from './placing.ts';
import { type Plan, type PlanContext, planOf } from './plan.ts';
import { isGitFile, TreeReader } from './tree-reader.ts';
import type { ReportStep } from '../../thread-interface.ts';
import { closingAsync } from '../../../platform/files/descriptors.ts';

/** What a file or folder costs against the quota beside its content. */
const ENTRY_BYTES = KIB;

type FillResult<T> = Result<T, TreeRefusal>;

export interface FillContext extends Pick<ServerContext, 'trees' | 'room' | 'env'> {
  readonly open: WsOpen;
  readonly talk: ReportStep;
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
  const { open, talk, inTurn, room } = filling;
  const { tree, base } = await inTurn((ledger) => ({ tree: ledger.tree, base: ledger.placed() }));
  const sent = await talk({ t: 'begin' });
  if (!sent.ok) return sent;
  const manifest =
    sent.value === null
      ? err('a manifest is missing')
      : receivedManifest(sent.value, open.manifest);
  if (!manifest.ok) return refused(manifest.error);
  const collision = foldsNames(tree.meta) ? collisionIn(manifest.value.entries) : null;
  if (collision !== null) {
    const why = 'are one file where the workspace is: its file system does not tell them apart';
    return err({
      code: 'collision',
      message: `${collision} ${why}. Rename one, or choose another node`,
    });
  }
  const before = new Map(base?.entries.map((entry) => [entry.path, entry]));
  const withPlan = <T>(use: (plan: Plan, planning: PlanContext) => Promise<T> | T): Promise<T> =>
    inTurn(async (ledger) => {
      filling.trees.makeRoot(tree);
      return closingAsync(
        new TreeReader(tree.root, { isGit: open.is_git, rules: open.rules }),
        async (reader) => {
          const mayHaveUnpackedChanges =
            tree.name === SHARED_TREE &&
            (ledger.facts.mayHaveUnpackedChanges || tree.running.length > 0);
          const planning = {
            open,
            manifest: manifest.value,
            before,
            ledger,
            reader,
            mayHaveUnpackedChanges,
          };
          return await use(await planOf(planning), planning);
        },
      );
    });
  const plan = await withPlan((first) => first);
  const bytes = writtenBy(plan).reduce(
    (sum, { size }) => sum + size,
    plan.steps.length * ENTRY_BYTES,
  );
  const fault = bytes === 0 ? null : await room.reserve(tree, bytes);
  if (fault !== null)
    return err({ code: fault.code === 'quota' ? 'quota' : 'no_space', message: fault.message });
  const missing = new Set(objectsOf(writtenBy(plan)).map(({ hash }) => hash));
  const objects = objectsOf(manifest.value.entries);
  const isWanted = objects.map(({ hash }) => missing.has(hash));
  const wanted = objects.filter((_, at) => isWanted[at]);
  const want = encodeWant(wanted.length === 0 ? 0 : objects.length, (at) => isWanted[at] === true);
  return closingAsync(new Spool(join(tree.meta, 'spool'), wanted), async (spool) => {
    const wantedBytes = wanted.reduce((sum, { size }) => sum + size, 0);
    let frame = await talk({ t: 'want', want, objects: wanted.length, bytes: wantedBytes });
    while (frame.ok && frame.value !== null) {
      const problem = spool.add(frame.value);
      if (problem !== null) return refused(problem);
      frame = await talk({ t: 'received', objects: spool.objects, bytes: spool.bytes });
    }
    if (!frame.ok) return frame;
    if (spool.objects < wanted.length) return refused('not all was sent that was asked for');
    return await withPlan((second, planning) => place(filling, second, planning, spool));
  });
}

async function place(
  filling: FillContext,
  plan: Plan,
  planning: PlanContext,
  spool: Spool,
): Promise<FillResult<null>> {
  const { open, talk, trees, env } = filling;
  const { ledger, manifest, mayHaveUnpackedChanges } = planning;
  const { tree } = ledger;
  const written = writtenBy(plan);
  for (const entry of written) {
    const path = shownPath(entry.path);
    if (!(entry.chunks ?? [entry]).every((object) => spool.has(object)))
      return err({
        code: 'busy',
        message: `${path} has changed there while files were sent; nothing has run`,
      });
    if (!isGitFile(entry.path, 'config')) continue;
    // A git config can run programs, so it is written only if sanitising it would change nothing.
    const text =
      entry.size > GIT_CONFIG_BYTES_MAX ? null : Buffer.from(spool.read(entry)).toString('latin1');
    if (text === null || sanitiseGitConfig(text) !== text)
      return refused(`${path} has settings that do not travel`);
  }
  const paths = written.map(({ path }) => path);
  noteSentSecrets(tree, paths);
  ledger.save();
  try {
    await new PlanPlacer(planning, spool, trees.owner).place(plan, (files) =>
      talk({ t: 'placed', files }),
    );
  } finally {
    ledger.rows.flush();
  }
  if (!mayHaveUnpackedChanges && plan.steps.length > 0) {
    const indexes = manifest.entries.filter(({ path }) => isGitFile(path, 'index'));
    const git = new GitEndpoint({
      root: tree.root,
      scratch: join(tree.meta, 'git'),
      env,
      side: 'there',
    });
    await git.refresh(indexes.map(({ path }) => folderOf(folderOf(path))));
  }
  ledger.notePlaced(manifest);
  const use = mayHaveUnpackedChanges
    ? { filledOnlyFor: undefined }
    : { filledOnlyFor: attemptName(open), sinceMs: Date.now() };
  ledger.save({ mayHaveUnpackedChanges: true, ...use });
  tree.save();
  return ok(null);
}
