// Finds the programs here that tools build on their way to tests. It goes by the scan, so a program
// that `[ship] exclude` names does not count.
import { type Entries, type Entry, isProductEntry } from '../../protocol/sync/file-entry.ts';
import type { ProjectFiles } from '../../toolchains/forms/builds.ts';
import { PROGRAMS_OF_TESTS } from '../../toolchains/tables/builds.ts';
import { readByteText } from '../files/byte-files.ts';
import { pathSearch } from '../rules/related-maps.ts';
import { isExecutable } from '../rules/round/named-builds.ts';
import type { Survey } from '../thread/origin-interface.ts';

const executablesIn = pathSearch<Entry>((entry) => isProductEntry(entry) && isExecutable(entry));
const FINDERS = [...PROGRAMS_OF_TESTS].map(([tool, { isLayoutFile, packagesIn }]) => ({
  tool,
  packagesIn,
  sourcesIn: pathSearch<Entry>((entry, path) => !isProductEntry(entry) && isLayoutFile(path)),
}));

/** @param root the project's path, as bytes */
export function testedPackagesIn(root: string, entries: Entries): Survey['testedPackages'] {
  const files: ProjectFiles = {
    has: (path) => entries.has(path),
    textOf: (path) => readByteText(`${root}/${path}`) ?? '',
    executableProducts: () => executablesIn(entries),
  };
  return Object.fromEntries(
    FINDERS.map(({ tool, packagesIn, sourcesIn }) => [tool, packagesIn(sourcesIn(entries), files)]),
  );
}
