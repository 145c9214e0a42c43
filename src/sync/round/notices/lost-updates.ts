// Some files collect the work of many commands, as a database does its rows. If two machines write
// such a file at once, one version takes the other's place, where one folder would have the work of
// both. No single item of a batch is at fault then, so the batch as a whole fails.
import { nameOf } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText } from '../../../util/index.ts';
import { isBuildState } from '../../rules/machine-code.ts';
import { pinsProject } from '../../rules/newest-products.ts';
import { hasScript, isNumberedVersion } from '../../rules/round/early-arrivals.ts';
import { SQLITE_HEAD, wasWritten } from '../../rules/round/job-products.ts';
import {
  type AtomicUnits,
  hasSameContent,
  isSource,
  timeOf,
} from '../../rules/round/path-states.ts';
import { hasDependencyName } from '../../rules/sent-dependencies.ts';
import { isToolCache } from '../../rules/tool-caches.ts';
import { readHead } from '../../scan/file-entries.ts';
import { writingOf } from '../deciding/merge-conflicts.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { Decided } from '../steps/decide.ts';
import { mayHaveNewRows } from './database-rows.ts';
import { namesOfPaths } from './report.ts';

const DATABASE_NAME = /\.(?:db|duckdb|sqlite3?)$/;
/** Commands mostly add to such a file. While it is new on both sides, only its name tells that. */
const RECORDS_NAME = /\.(?:csv|tsv|jsonl|ndjson)$/;
const CACHE_FOLDER = /(?:^|\/)cache\//;

/** A check is not run for its files. A build, such as `cargo run`, may be, outside of its build folder. */
const mayBeRunFor = ({ jobs }: Situation, units: AtomicUnits, path: string): boolean =>
  jobs.some(
    ({ purpose }) =>
      purpose === undefined || (purpose === 'build' && units.get(path)?.kind !== 'build'),
  );

/** Tools keep databases and lists of their own, such as `.coverage` and `.ninja_log`. */
const isOfTool = ({ states }: Situation, path: string): boolean =>
  nameOf(path).startsWith('.') ||
  isBuildState(path) ||
  isToolCache(path) ||
  hasDependencyName(states.ignoredRootOf(path) ?? '');

/** Whether the node's version of a file has rows of a database that a job may have been run for. */
export function isUsersDatabase(
  { project }: ProjectStore,
  situation: Situation,
  units: AtomicUnits,
  path: string,
): boolean {
  if (!mayBeRunFor(situation, units, path) || isOfTool(situation, path)) return false;
  const root = bytesOfText(project.root);
  if (units.get(path)?.kind === 'database') return mayHaveNewRows(root, situation.states, path);
  return DATABASE_NAME.test(path) || readHead(`${root}/${path}`).startsWith(SQLITE_HEAD);
}

/**
 * Whether both sides have made this file anew while a script ran. Two runs may then have chosen one
 * name, which they would not have done in one folder. Logs, caches and builds are nobody's result.
 */
export function isRivalResult(situation: Situation, units: AtomicUnits, path: string): boolean {
  if (!hasScript(situation.jobs) || situation.states.agreed.has(path)) return false;
  const isScratch = CACHE_FOLDER.test(path) || !pinsProject({ path, files: 1, bytes: 0 });
  return !isScratch && !isOfTool(situation, path) && !units.has(path);
}

/**
 * Notes the numbered folders that both sides have taken within one round. The run that saves last then
 * overwrites the other's files after they have arrived, which no later round can tell from an update.
 */
export function noteRivalFolders({ report, request }: Round, { states, jobs }: Situation): void {
  if (request.isSecondCopy || !hasScript(jobs)) return;

  const { agreed, here, there } = states;
  const isMadeTwice = (path: string): boolean =>
    !agreed.has(path) && here.get(path)?.kind === 'folder' && there.get(path)?.kind === 'folder';
  // A round that repeats a move has made the folder above it by itself.
  const isOfMove = (folder: string): boolean =>
    agreed.keys().some((path) => path.startsWith(`${folder}/`));
  const folders = [...states.changed].filter(
    (path) => isMadeTwice(path) && isNumberedVersion(path) && !isOfMove(path),
  );
  if (folders.length === 0) return;

  if (jobs.some(({ isItemOfBatch }) => isItemOfBatch)) return doubtUpdates({ report }, folders);
  report.notify(
    'conflict',
    `runs here and on ${request.nodeName} have both taken ${namesOfPaths(folders)}, and may overwrite ` +
      "each other's files: start them a few seconds apart, or give each a folder of its own",
  );
}

/** Notes the files of which the plan keeps the work of only one side, if a batch ran in the tree. */
export function noteLostUpdates(round: Round, situation: Situation, decided: Decided): void {
  const { request, store, shelfWriter } = round;
  const { states, jobs } = situation;
  const { units } = decided;
  if (request.isSecondCopy || !jobs.some(({ isItemOfBatch }) => isItemOfBatch)) return;

  const keepsOneVersion = (path: string): boolean =>
    wasWritten(states, 'here', path) &&
    wasWritten(states, 'there', path) &&
    !decided.merged.has(path) &&
    !decided.postponed.has(path) &&
    !decided.holdReasons.has(path) &&
    shelfWriter.losses.get(path) !== 'first copy';

  const collectsWork = (path: string): boolean => {
    const here = states.here.get(path);
    const there = states.there.get(path);
    const writing = writingOf(store, situation, path).there;
    const isAlike = hasSameContent(here, there);
    // Each run adds to these, so two runs may leave them alike. One write has one time.
    if (writing === 'appended' || path.endsWith('.gcda'))
      return !isAlike || timeOf(here) !== timeOf(there);

    if (isAlike || writing === 'overwritten' || !mayBeRunFor(situation, units, path)) return false;
    // A folder of scripts often has no ignore file that names `__pycache__`.
    if (isToolCache(path)) return false;
    if (isSource(states, path) || isUsersDatabase(store, situation, units, path)) return true;
    if (isRivalResult(situation, units, path)) return true;
    const isAppended = states.agreed.has(path)
      ? states.grewThere.has(path)
      : RECORDS_NAME.test(path);
    return isAppended && !isOfTool(situation, path);
  };

  doubtUpdates(round, [...states.changed].filter(keepsOneVersion).filter(collectsWork));
}

export function doubtUpdates({ report }: Pick<Round, 'report'>, paths: readonly string[]): void {
  if (paths.length === 0) return;
  const text = `not all that the commands wrote to ${namesOfPaths(paths)} is here, since that was written on several machines at once`;
  report.doubts.set('lost update', text);
}
