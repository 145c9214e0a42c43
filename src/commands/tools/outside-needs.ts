// What a tool may need from outside the project without a word of the command naming it, and how
// that is told to the user. All paths are absolute, unless they are said to be as written.
import { relative } from 'node:path';
import { withParents } from '../../platform/files/with-parents.ts';
import { namesOf } from '../../util/index.ts';
import { isInProject, type JobFolders } from '../outside-files.ts';
import type { Caller } from './tool-calls.ts';

export type OutsideNeed =
  /** The tool reads this file or folder above the project. */
  | { readonly kind: 'file above'; readonly tool: string; readonly path: string }
  /** A manifest of the project names these paths, which are as written. */
  | { readonly kind: 'named paths'; readonly manifest: string; readonly paths: readonly string[] }
  /** The tool needs what `mvn install` has put into Maven's local repository. */
  | {
      readonly kind: 'installed artefact';
      readonly tool: string;
      readonly artefact: string;
      readonly repository: string;
    };

/** What the search for such needs works with. */
export interface NeedSearch extends Omit<Caller, 'calls'> {
  readonly job: JobFolders;
}

/** A folder and those above it, as far as they lie in the project. */
export const projectFoldersFrom = (folder: string, job: Pick<JobFolders, 'roots'>): string[] =>
  withParents(folder).filter((one) => isInProject(job, one));

/** Completes "stays here because". Paths are shown relative to `cwd`. */
export function describeNeed(need: OutsideNeed, cwd: string): string {
  switch (need.kind) {
    case 'file above':
      return `${need.tool} reads ${relative(cwd, need.path)}, outside the project`;
    case 'named paths':
      return `${relative(cwd, need.manifest)} names ${namesOf(need.paths)}, outside the project`;
    case 'installed artefact':
      return `${need.tool} needs ${need.artefact} as it is installed in ${need.repository} of this machine`;
  }
}
