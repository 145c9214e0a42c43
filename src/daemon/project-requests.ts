import type { AttemptJournal, TriesByHand, TrackStore } from '../jobs/index.ts';
import type { ThisNode } from '../mesh/index.ts';
import type { ApiResults } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import {
  keptChangesNotices,
  type OnlyCopies,
  onlyCopiesText,
} from '../protocol/sync/only-copies.ts';
import type { ExecutorFiles, ProjectFiles } from '../sync/index.ts';
import { cliCommand, MeshError, type NodeId, quoteWord, sumOf } from '../util/index.ts';
import type { ApiHandlers } from './control/server.ts';
import { onlyCopiesAtStake, type OnlyCopiesOptions } from './data-left-behind.ts';
import { findKeptFiles } from './kept-files.ts';
import { projectAround } from './project-paths.ts';
import { answerSecrets, answerVariables, type SecretRequestsOptions } from './secret-requests.ts';
import { ShelfRequests, type ShelfRequestsOptions } from './shelf-requests.ts';
import { findTreeRoot, type TreeRootOptions } from './tree-root.ts';
import { checkWorkspaces } from './workspace-check.ts';
import { writeLogHandlers } from './write-log-requests.ts';

export interface ProjectRequestsOptions extends ThisNode, ShelfRequestsOptions {
  readonly files: ProjectFiles &
    Pick<
      ExecutorFiles,
      'list' | 'remove' | 'pruneTrees' | 'onlyCopies' | 'onlyCopiesByName' | 'leftovers'
    >;
  readonly jobs: OnlyCopiesOptions['jobs'] & TreeRootOptions['jobs'];
  readonly environments: SecretRequestsOptions['environments'];
  readonly triesByHand: TriesByHand;
  readonly track: Pick<TrackStore, 'circumstances' | 'unmark' | 'forgetNodes'>;
  readonly attempts: AttemptJournal;
}

export function projectHandlers(options: ProjectRequestsOptions) {
  const shelf = new ShelfRequests(options);
  return {
    ...writeLogHandlers(options),
    apply: (params, signal) => shelf.apply(params, signal),
    undo: (params) => shelf.undo(params),
    diff: (params) => shelf.diff(params),
    workspaces: (params) => listWorkspaces(options, params),
    workspaces_rm: (params) => removeWorkspaces(options, params),
    prune_trees: async ({ removes }) => ({ trees: await options.files.pruneTrees(removes) }),
    workspaces_check: (params) => checkWorkspaces(options, params),
    in_project: async ({ cwd }) => ({
      is_inside: (await projectAround(options.files, cwd)) !== null,
    }),
    tree_root: (params) => findTreeRoot(options, params),
    // A round keeps the decisions that it began with, so a copy that is sent ahead has to begin anew.
    secrets: (params, _signal, environment) =>
      options.projects.rounds.rightOfWay.claimFor(answerSecrets(options, params, environment)),
    variable_answers: (params, _signal, environment) =>
      answerVariables(options, params, environment),
    installed: ({ node }) => {
      options.projects.secrets.noteInstalled(node);
      return {};
    },
    kept_files: (params) => findKeptFiles(options, params),
    run_in_place: (params) => noteRunInPlace(options.triesByHand, params),
    circumstances: ({ spec }) =>
      options.track.circumstances(spec, (node) => options.projects.secrets.answerFor(node)),
    unmark: ({ id }) => {
      options.track.unmark(id);
      return { unmarked: id };
    },
  } satisfies Partial<ApiHandlers>;
}

/**
 * A command runs here without a job; its exit code is null at its start. If it failed elsewhere and
 * now passes on the same files, that node is left out for it.
 */
async function noteRunInPlace(
  triesByHand: TriesByHand,
  { spec, exit_code: code }: ApiParams<'run_in_place'>,
): Promise<ApiResults['run_in_place']> {
  if (code !== null) return { notices: triesByHand.onEndedHere(spec, { kind: 'exited', code }) };
  await triesByHand.onBeginsHere(spec);
  return { notices: [] };
}

/**
 * Lists the trees of other nodes' projects that are kept here, and what is stored for this node's
 * own.
 */
async function listWorkspaces(
  options: ProjectRequestsOptions,
  { proves }: ApiParams<'workspaces'>,
): Promise<ApiResults['workspaces']> {
  const { files, nameIfKnown } = options;
  const onPacked = await options.projects.packed.notices();
  const lossesIfAsked =
    proves === true ? { losses: [...(await onlyCopiesAtStake(options)), ...onPacked] } : {};

  const { workspaces: trees } = await files.list();
  const workspaces = trees.map(({ origin, inUse, usedMs, onlyCopies, ...otherFields }) => ({
    ...otherFields,
    origin: nameIfKnown(origin),
    origin_id: origin,
    in_use: inUse,
    used_ms: usedMs,
    only_copies: onlyCopies.flatMap(({ paths }) => paths.map(({ path }) => path)),
  }));

  const projects = await files.listStores(await options.projects.removedWorkTrees());
  const origins = trees.map(({ origin }) => origin);
  const onlyCopies = trees.flatMap((tree) => tree.onlyCopies);
  return {
    notices: [
      ...onlyCopyNotices(options, onlyCopies),
      ...(await leftoverNotices(options)),
      ...onPacked,
    ],
    workspaces,
    projects,
    unfetched: unfetchedJobsOf(origins, options),
    store_bytes: sumOf(projects, (one) => one.bytes),
    ...lossesIfAsked,
  };
}

/** The jobs of these origins that have ended here, and whose end a member has yet to fetch. */
function unfetchedJobsOf(origins: readonly NodeId[], { attempts, mesh }: ProjectRequestsOptions) {
  return attempts.records
    .find('')
    .filter(({ end }) => end?.acked === false)
    .filter(({ from }) => origins.includes(from) && mesh().trust.members.has(from))
    .map(({ job }) => job);
}

async function leftoverNotices({ files }: ProjectRequestsOptions): Promise<string[]> {
  return (await files.leftovers()).map(
    (folder) =>
      `files of another user are left of a removed copy: \`sudo rm -rf ${quoteWord(folder)}\` deletes them`,
  );
}

function onlyCopyNotices({ nameIfKnown, self }: ThisNode, trees: readonly OnlyCopies[]): string[] {
  return trees.map((tree) => onlyCopiesText(tree, nameIfKnown(self())));
}

const WHY_BUSY = {
  'in use': () => 'a job uses it',
  unsettled: (name: string) =>
    `its origin has yet to fetch what a job changed: \`${cliCommand(`workspaces rm ${quoteWord(name)}`)}\` gives that up`,
};

/**
 * Removes trees that no job uses, and empties shelves: those with these names, or else all that are
 * spare.
 */
async function removeWorkspaces(
  options: ProjectRequestsOptions,
  { names, force = false }: ApiParams<'workspaces_rm'>,
): Promise<ApiResults['workspaces_rm']> {
  const { files, projects } = options;
  const namesOrAll = names.length === 0 ? null : names;
  if (namesOrAll !== null && !force) await refuseToLoseResults(options, names);
  const trees = await files.remove(namesOrAll, force);
  const stores = await files.freeStores(
    namesOrAll,
    projects.shelfTerms.conflictsFolder,
    await projects.removedWorkTrees(),
  );
  await projects.noteAppliedJobs();
  const removed = [...trees.removed, ...stores.removed];

  const namesNotRemoved = names.filter((name) => !removed.includes(name));
  const leftovers = await leftoverNotices(options);
  const notices = [...onlyCopyNotices(options, trees.kept), ...leftovers, ...stores.notices];
  if (namesOrAll === null)
    notices.push(
      ...trees.busy.map(({ name, why }) => `${name} stays, since ${WHY_BUSY[why](name)}`),
    );
  if (namesNotRemoved.length > 0)
    notices.unshift(
      `not removed, since a job uses it or it is unknown: ${namesNotRemoved.join(', ')}`,
    );
  return { removed, bytes: trees.bytes + stores.bytes, notices };
}

/** @throws MeshError `refused` if a tree or shelf of these projects has the only copy of something */
async function refuseToLoseResults(
  options: ProjectRequestsOptions,
  names: readonly string[],
): Promise<void> {
  const { files } = options;
  const shelves = (await files.listStores()).filter(({ name }) => names.includes(name));
  const losses = [
    ...onlyCopyNotices(options, await files.onlyCopiesByName(names)),
    ...shelves.flatMap(keptChangesNotices),
  ];
  if (losses.length > 0)
    throw new MeshError('refused', `nothing was removed, since ${losses.join('; ')}`);
}
