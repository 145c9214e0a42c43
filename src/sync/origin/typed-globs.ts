import { posix } from 'node:path';
import { holdsPath, literalGlob, nothingRun } from '../../util/index.ts';
import type { SyncSpec } from '../../protocol/jobs/job-spec.ts';
import { GLOB_CHARS_MAX, OUTPUT_GLOBS_MAX } from '../../protocol/limits.ts';
import type { Project } from '../thread/executor-interface.ts';
import { hasDotDot, type ProjectSettings } from './project-settings.ts';

interface JobPlace {
  readonly root: string;
  /** The job's directory, as the user's shell names it. */
  readonly cwd: string;
  /** The same directory, relative to the root. */
  readonly folder: string;
}

/** @throws MeshError `bad_argument` if a glob of `--include` or `--exclude` contains `..` */
export function checkSyncGlobs(project: Project, sync: SyncSpec): void {
  const astray = [...sync.include, ...sync.exclude].find(hasDotDot);
  if (astray !== undefined) {
    const remedy = `globs of --include and --exclude are relative to the project's root, ${project.root}, without ".."`;
    throw nothingRun('bad_argument', `${astray}: ${remedy}`);
  }
}

/**
 * The globs of a job's outputs, relative to the root. Those of the settings come first.
 * @throws MeshError `bad_argument`, `limit`
 */
export function outputGlobsOf(
  place: JobPlace,
  settings: ProjectSettings,
  sync: SyncSpec,
): string[] {
  const outputs = [...settings.outputs, ...sync.outputs.map((glob) => globBelow(place, glob))];
  if (outputs.length <= OUTPUT_GLOBS_MAX) return outputs;
  throw nothingRun('limit', `more than ${OUTPUT_GLOBS_MAX} globs of outputs`);
}

/**
 * Makes a glob of `--out` relative to the project's root.
 * @throws MeshError `bad_argument` if it leads out of the project, or gets too long
 */
function globBelow(place: JobPlace, glob: string): string {
  const isNegated = glob.startsWith('!');
  const joined = relativeToRoot(place, isNegated ? glob.slice(1) : glob);
  // No pattern can match the root itself, so all of its files are meant.
  const isRoot = /^\.\/?$/.test(joined);
  const path = isRoot ? '**' : joined;
  const leadsOut = path === '..' || path.startsWith('../') || /^\/+$/.test(path);
  if (leadsOut) {
    throw nothingRun('bad_argument', `the output ${glob} lies outside of the project`);
  }

  const fromRoot = `${isNegated ? '!' : ''}${path}`;
  if (fromRoot.length > GLOB_CHARS_MAX) {
    const size = `has ${fromRoot.length} characters from the project's root on, more than ${GLOB_CHARS_MAX}`;
    throw nothingRun('bad_argument', `the output ${glob} ${size}`);
  }
  return fromRoot;
}

/** An absolute prefix is stripped as plain text, since it may contain special glob characters. */
function relativeToRoot({ root, cwd, folder }: JobPlace, glob: string): string {
  if (holdsPath(cwd, glob)) return posix.join(literalGlob(folder), `.${glob.slice(cwd.length)}`);
  if (holdsPath(root, glob)) return posix.normalize(`.${glob.slice(root.length)}`);
  return posix.join(literalGlob(folder), glob);
}
