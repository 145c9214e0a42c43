// Where each machine keeps its own build, tests on a node must not leave an old program here. This
// finds the cases that are known before the command starts.
import { basename, dirname, join } from 'node:path';
import type { CargoTest } from '../../commands/index.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { isItemOfBatch, type SyncSpec } from '../../protocol/jobs/job-spec.ts';
import { holdsPath } from '../../util/index.ts';
import type { Crate } from '../thread/origin-interface.ts';
import type { JobProject } from './job-project.ts';
import type { Submission } from './unscanned-project.ts';

/** The programs here that the command's tests would build, and so leave outdated on another node. */
export function programsOfCargoTests(
  scanned: JobProject,
  { spec, sync, classified }: Submission,
): string[] {
  const isAccepted = spec.requires.os !== null || sync.outputs.length > 0;
  if (isAccepted || !usesSharedTree(sync) || isItemOfBatch(spec)) return [];

  const programs = (classified.cargoTests ?? []).flatMap((test) =>
    cratesSelectedBy(test, scanned)
      .flatMap((crate) => crate.programs)
      .filter((path) => test.profile === null || basename(dirname(path)) === test.profile),
  );
  return [...new Set(programs)];
}

/** A private tree has no program of earlier commands, and its user expects none here. */
export const usesSharedTree = ({ clean, returns }: SyncSpec): boolean => returns && !clean;

function cratesSelectedBy(test: CargoTest, { project, survey }: JobProject): readonly Crate[] {
  const { crates } = survey;
  if (test.crates === 'all') return crates;
  if (test.crates.length > 0) return crates.filter(({ name = '' }) => test.crates.includes(name));

  const pathOf = (crate: Crate): string => join(project.root, crate.folder);
  const [nearest] = withParents(test.folder).flatMap((folder) =>
    crates.filter((crate) => pathOf(crate) === folder),
  );
  if (nearest === undefined) return [];
  if (!nearest.selectsMembers) return [nearest];
  return crates.filter((crate) => holdsPath(pathOf(nearest), pathOf(crate)));
}
