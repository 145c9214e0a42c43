// Where each machine keeps its own build, tests on a node must not leave an old program here. This
// finds the cases that are known before the command starts.
import { basename, dirname, join } from 'node:path';
import type { BuildingTest } from '../../commands/index.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { isItemOfBatch, type SyncSpec } from '../../protocol/jobs/job-spec.ts';
import type { TestedPackage } from '../../toolchains/forms/builds.ts';
import { holdsPath, textOfBytes } from '../../util/index.ts';
import type { JobProject } from './job-project.ts';
import type { Submission } from './unscanned-project.ts';

/** The programs here that the command's tests would build, and so leave outdated on another node. */
export function programsOfTests(
  scanned: JobProject,
  { spec, sync, classified }: Submission,
): string[] {
  const isAccepted = spec.requires.os !== null || sync.outputs.length > 0;
  if (isAccepted || !usesSharedTree(sync) || isItemOfBatch(spec)) return [];

  const programs = (classified.buildingTests ?? []).flatMap((test) =>
    packagesOf(test, scanned)
      .flatMap((one) => one.programs.map(textOfBytes))
      .filter((path) => test.profile === null || basename(dirname(path)) === test.profile),
  );
  return [...new Set(programs)];
}

/** A private tree has no program of earlier commands, and its user expects none here. */
export const usesSharedTree = ({ clean, returns }: SyncSpec): boolean => returns && !clean;

function packagesOf(test: BuildingTest, { project, survey }: JobProject): readonly TestedPackage[] {
  const all = survey.testedPackages[test.program] ?? [];
  if (test.packages === 'all') return all;
  if (test.packages.length > 0) return all.filter(({ name = '' }) => test.packages.includes(name));

  const pathOf = ({ folder }: TestedPackage): string => join(project.root, textOfBytes(folder));
  const [nearest] = withParents(test.folder).flatMap((folder) =>
    all.filter((one) => pathOf(one) === folder),
  );
  if (nearest === undefined) return [];
  if (!nearest.selectsMembers) return [nearest];
  return all.filter((one) => holdsPath(pathOf(nearest), pathOf(one)));
}
