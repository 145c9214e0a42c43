// What a check or build has made must become what is here, although an editor often builds into the
// same folders meanwhile. In one folder, the command would overwrite the editor's files, and leave
// the others alone. So it is here, unless that would replace a build of newer sources.
import { isMachineCode } from '../machine-code.ts';
import { hasDependencyName } from '../sent-dependencies.ts';
import { isToolCache } from '../tool-caches.ts';
import {
  type AtomicUnits,
  type EndpointName,
  hasSameContent,
  isFileOrLink,
  isSame,
  isSource,
  pathsWhere,
  roleOf,
  type States,
  timeOf,
} from './path-states.ts';

/** A check is run to pass or fail. A build is run for its products. */
export type JobPurpose = 'check' | 'build';

interface ProductRules {
  /** When the oldest of the checks and builds began whose changes the round brings. */
  readonly sinceUs: number;
  /** One of them is a build that has passed. */
  readonly hasBuildPassed: boolean;
  /** The paths at which no product prevails. */
  readonly spared: ReadonlySet<string>;
  /** The first bytes of a file here. */
  readonly headHere: (path: string) => string;
}

/** See https://www.sqlite.org/fileformat.html. A database that is at rest may have no journal. */
export const SQLITE_HEAD = 'SQLite format 3\0';

export interface PrevailingProducts {
  /** The products that both sides get as they are there, whatever has happened to them here. */
  readonly paths: ReadonlySet<string>;
  /**
   * The sources that were edited during the jobs, if these replace what was made from them here. A
   * tool that still runs here would not notice that, so they are raised above all products.
   */
  readonly editedSources: readonly string[];
}

/**
 * Whether a file counts as the output of a build. Databases, caches and dependencies don't, so a
 * change of them here wins a conflict, as that of a source does.
 */
export function isResult(states: States, units: AtomicUnits, path: string): boolean {
  const unit = units.get(path);
  if (unit !== undefined) return unit.kind === 'build';
  if (roleOf(states, path) !== 'product') return false;
  return !isToolCache(path) && !hasDependencyName(states.ignoredRootOf(path) ?? '');
}

/**
 * Finds the results of checks and builds that beat changes here: those in build folders, and after
 * a build has passed, those in other ignored folders. If a source was edited meanwhile, only those
 * in a build folder do, and only if no program in it was made on both sides.
 */
export function prevailingProducts(
  states: States,
  units: AtomicUnits,
  { sinceUs, hasBuildPassed, spared, headHere }: ProductRules,
): PrevailingProducts {
  // An ignored file among the sources is often one that people edit, such as local settings.
  const isInOutputFolder = (path: string): boolean =>
    states.ignoredRootOf(path) !== path &&
    !(wasWritten(states, 'here', path) && headHere(path).startsWith(SQLITE_HEAD));
  const written = [...states.changed].filter(
    (path) =>
      wasWritten(states, 'there', path) &&
      !spared.has(path) &&
      states.here.get(path)?.kind !== 'folder' &&
      isResult(states, units, path) &&
      (units.has(path) || (hasBuildPassed && isInOutputFolder(path))),
  );
  const contested = written.filter((path) => wasWritten(states, 'here', path));
  const editedSources = contested.length === 0 ? [] : sourcesEditedSince(states, sinceUs);
  if (editedSources.length === 0) return { paths: new Set(written), editedSources };

  const isOtherProgramHere = (path: string): boolean =>
    !hasSameContent(states.here.get(path), states.there.get(path)) && isMachineCode(headHere(path));
  const rebuiltHere = new Set(contested.filter(isOtherProgramHere).map((path) => units.get(path)));
  const paths = new Set(
    written.filter((path) => units.has(path) && !rebuiltHere.has(units.get(path))),
  );
  return { paths, editedSources: contested.some((path) => paths.has(path)) ? editedSources : [] };
}

export function wasWritten(states: States, side: EndpointName, path: string): boolean {
  const entry = states[side].get(path);
  return isFileOrLink(entry) && !isSame(entry, states.agreed.get(path));
}

const sourcesEditedSince = (states: States, sinceUs: number): string[] =>
  pathsWhere(states.here, (entry, path) => timeOf(entry) > sinceUs && isSource(states, path));
