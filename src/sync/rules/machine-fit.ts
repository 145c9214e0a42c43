// Two machines of one platform can still differ so that what one builds does not fit the other.
// These rules name such differences. Each text completes the sentence "the node …".
import type { Facts, OsName } from '../../protocol/mesh/facts.ts';
import type { Homes } from '../../protocol/mesh/hello.ts';
import { RECORDED_HOMES } from '../../toolchains/tables/builds.ts';
import { escapeControls } from '../../util/index.ts';

type Machine = Pick<Facts, 'os' | 'tools' | 'overridden'>;

interface Library {
  /** The entry among a node's tools that has the library's version. */
  readonly tool: string;
  /** Names the library with as much of its version as matters to programs. */
  readonly describe: (version: string) => string;
  /** Where a machine does not report it, its compiler stands in. */
  readonly hasStandIn?: true;
}

const leading = (count: number, version: string): string => version.split('.', count).join('.');

const LIBRARIES: Readonly<Record<OsName, readonly Library[]>> = {
  linux: [
    {
      tool: 'ldd',
      describe: (version) =>
        `${version.startsWith('1.') ? 'musl' : 'glibc'} ${leading(2, version)}`,
    },
    { tool: 'libstdc++', describe: (version) => `libstdc++ ${version}`, hasStandIn: true },
  ],
  darwin: [
    { tool: 'sw_vers', describe: (version) => `macOS ${leading(1, version)}`, hasStandIn: true },
  ],
  windows: [],
};

/** A system's compiler comes with its libraries, so it stands in for one that is not reported. */
const COMPILER: Library = { tool: 'c++', describe: (version) => `c++ ${leading(1, version)}` };

/**
 * How the system libraries of a node of this platform differ from those here; null if they don't.
 * Older ones count like newer ones. Each machine continues the other's build, and runs or links
 * what that one has compiled, so one of the two would get machine code that is too new for it.
 */
export const libraryDifference = (here: Machine, there: Machine): string | null =>
  firstMisfit(here, there, (ours, theirs) => ours === theirs);

/** Whether programs start here that a node of this platform has built: its libraries are no newer. */
export const runsProgramsOf = (here: Machine, there: Machine): boolean =>
  firstMisfit(here, there, isSameOrNewer) === null;

/** Compares texts such as `glibc 2.36`. */
const isSameOrNewer = (ours: string, theirs: string): boolean =>
  ours.split(' ')[0] === theirs.split(' ')[0] &&
  ours.localeCompare(theirs, 'en', { numeric: true }) >= 0;

function firstMisfit(
  here: Machine,
  there: Machine,
  fits: (ours: string, theirs: string) => boolean,
): string | null {
  for (const library of LIBRARIES[here.os]) {
    const isReported = library.tool in here.tools && library.tool in there.tools;
    const { tool, describe } = library.hasStandIn && !isReported ? COMPILER : library;
    const ours = here.tools[tool];
    const theirs = there.tools[tool];

    if (!ours || !theirs) {
      // A facts file lists only the tools that matter to its author.
      if (here.overridden || there.overridden) continue;
      return `may have other system libraries (a version of ${library.tool} is not known)`;
    }
    if (!fits(describe(ours), describe(theirs)))
      return escapeControls(`has ${describe(theirs)} instead of ${describe(ours)}`);
  }
  return null;
}

/**
 * Names a folder that the project's builds record, and that has another path on a node; null if
 * there is none. A build that came from there would be made anew here, or would not find its tools.
 */
export function homeDifference(
  recorded: readonly (keyof Homes)[],
  here: Homes,
  there: Homes,
): string | null {
  const differing = recorded.find((home) => here[home] !== there[home]);
  if (differing === undefined) return null;

  const name = RECORDED_HOMES.find(({ key }) => key === differing)?.title ?? 'its home folder';
  return escapeControls(`has ${name} at ${there[differing]} instead of ${here[differing]}`);
}
