// Finds the class lists that hold for a job: those of this machine, and those of its project.
import { directoryFrom } from '../../../commands/index.ts';
import type { ClassLists } from '../../../commands/rules/classes/class-lists.ts';
import { isListedAsHeavy, listsWithProject } from '../../../commands/rules/project-classes.ts';
import { realPathOf, type SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { checkProjectSettings } from '../../../sync/index.ts';
import { rootWithSettings } from './job-locks.ts';

interface ListsOfJob {
  readonly lists: ClassLists;
  /** The project's `heavy` says that the job's command counts as having computed here. */
  readonly isListedAsHeavy: boolean;
}

/** Settings with a fault add nothing. No files are sent under them, and `locksOf` reports it. */
export async function listsFor(
  spec: Pick<JobSpec, 'cwd' | 'command'>,
  ofMachine: ClassLists,
  reader: SmallFileReader,
): Promise<ListsOfJob> {
  const cwd = await realPathOf(spec.cwd);
  const root = await rootWithSettings(cwd, reader);
  const settings = root === null ? null : await checkProjectSettings(root);
  if (root === null || settings?.ok !== true) return { lists: ofMachine, isListedAsHeavy: false };

  const classes = { root, ...settings.value.classes };
  return {
    lists: listsWithProject(ofMachine, classes),
    isListedAsHeavy: isListedAsHeavy(spec.command, classes, { cwd, resolve: directoryFrom }),
  };
}
