// A build that has changed a tracked file under a replaced locale may have sorted it otherwise. If its
// second try makes the same of all sources, that node is not doubted for those files again.
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { userFiles } from '../../../platform/files/user-files.ts';
import { outputOf } from '../../../platform/run-program.ts';
import { NONE_OMITTED } from '../../../protocol/sync/changes.ts';
import type { ReturnResult } from '../../../sync/index.ts';
import { cliCommand, messageOf, MIB } from '../../../util/index.ts';
import type { MadeSources } from '../../verdict/facts.ts';
import type { ActiveJob } from '../active-job.ts';
import type { Watcher } from '../attempt.ts';
import { mayRunHereAgain, type PastTry } from '../job-tries.ts';
import type { SharedState } from '../shared-state.ts';
import { gitIn, pathsIn } from './variable-mentions.ts';
import type { Watched } from './watched.ts';

/** Two tries never agree on a larger source that they have written. */
const COMPARED_BYTES_MAX = 16 * MIB;

/** Most such files are right, so a build that can't run here only gets a notice. */
export async function withDoubtOfLocale(
  shared: SharedState,
  active: ActiveJob,
  { place, automatic }: PastTry,
  returned: ReturnResult,
): Promise<ReturnResult> {
  const { job, spec, attempt, prepared } = active;
  const [locale] = attempt?.sent?.missingLocales ?? [];
  const mayDiffer = prepared?.aim === 'products' && returned.hasChangedTracked === true;
  if (attempt === null || locale === undefined || !mayDiffer || !automatic) return returned;

  const root = shared.projects.projectOf(job)?.root;
  const tracked = root === undefined ? [] : await trackedAmong(active, root, returned);
  const hasAgreed = (path: string): boolean => shared.track.hasAgreedOn(spec, place.node, path);
  if (tracked.length > 0 && tracked.every(hasAgreed)) return returned;

  const text = `it changed a tracked file on ${place.name}, which lacks your locale ${locale}, and may have sorted it otherwise: \`${cliCommand('doctor')}\` says how to install that`;
  if (!mayRunHereAgain(shared, active, place.node))
    return { ...returned, notices: [...returned.notices, text] };

  if (root !== undefined && tracked.length > 0)
    attempt.seen.made = await sourcesNow(shared, active, { root, tracked });
  return { ...returned, doubts: [...(returned.doubts ?? []), { kind: 'other locale', text }] };
}

export function watchSources({ shared, active, attempt }: Watched): Watcher | undefined {
  const first = active.secondTry?.first?.made;
  if (first === undefined) return undefined;

  let hasLooked = false;
  const look = async (): Promise<void> => {
    attempt.seen.made = await sourcesNow(shared, active, first);
    hasLooked = true;
  };
  return { lookLastTime: () => (hasLooked ? undefined : look()) };
}

/** Empty unless all are known. */
async function trackedAmong(
  active: ActiveJob,
  root: string,
  { changes }: ReturnResult,
): Promise<string[]> {
  const { returned, deleted, more = NONE_OMITTED } = changes.summary ?? changes;
  const paths = [...returned, ...deleted].map((path) => `:(literal)${path}`);
  if (paths.length === 0 || more.returned + more.deleted > 0) return [];
  return (await listFiles(active, root, ['--recurse-submodules', '--', ...paths])) ?? [];
}

const listFiles = async ({ environment }: ActiveJob, root: string, options: readonly string[]) =>
  pathsIn(await outputOf(gitIn(root, ['ls-files', '-z', ...options], environment?.['PATH'] ?? '')));

/** Reads the `tracked` files, and all sources that differ from git's index. Undefined if it can't. */
async function sourcesNow(
  { log }: SharedState,
  active: ActiveJob,
  { root, tracked }: Omit<MadeSources, 'hashes'>,
): Promise<MadeSources | undefined> {
  const changed = await listFiles(active, root, ['--modified', '--others', '--exclude-standard']);
  if (changed === null) return undefined;

  try {
    const hashes = new Map<string, string>();
    for (const path of new Set([...tracked, ...changed]))
      hashes.set(path, await hashOf(join(root, path)));
    return { root, tracked, hashes };
  } catch (error) {
    log.warn('two tries cannot be compared', { job: active.job, error: messageOf(error) });
    return undefined;
  }
}

async function hashOf(path: string): Promise<string> {
  if (!(await userFiles.exists(path))) return 'deleted';
  const file = await userFiles.readStart(path, COMPARED_BYTES_MAX);
  // What the user keeps beside the sources, such as a data set or a clone, is the same while untouched.
  if (file?.isWhole !== true) return `changed at ${(await userFiles.lstat(path)).ctimeMs}`;
  return createHash('sha256').update(file.bytes).digest('hex');
}
