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
  /** The call needs the large files in the repository here. */
  | { readonly kind: 'git-lfs'; readonly program: string; readonly subcommand: string }
  /** The tool needs what `mvn install` has put into Maven's local repository. */
  | {
      readonly kind: 'installed artefact';
      readonly tool: string;
      readonly artefact: string;
      readonly repository: string;
    }
  | NeedOfSshAgent;

/** These count only if the submitter has an ssh agent, whose keys no other node has. */
type NeedOfSshAgent =
  | { readonly kind: 'ssh in words'; readonly address: string }
  | { readonly kind: 'ssh in manifest'; readonly manifest: string }
  | { readonly kind: 'ssh for go modules' };

/** What the search for such needs works with. */
export interface NeedSearch extends Omit<Caller, 'calls'> {
  readonly job: JobFolders;
}

export const hasSshAgent = ({ env }: NeedSearch): boolean => Boolean(env['SSH_AUTH_SOCK']);

/** A folder and those above it, as far as they lie in the project. */
export const projectFoldersFrom = (folder: string, job: Pick<JobFolders, 'roots'>): string[] =>
  withParents(folder).filter((one) => isInProject(job, one));

const BY_AGENT = 'by ssh, with a key in the ssh agent of this machine';

/** Completes "stays here because". Paths are shown relative to `cwd`. */
export function describeNeed(need: OutsideNeed, cwd: string): string {
  switch (need.kind) {
    case 'file above':
      return `${need.tool} reads ${relative(cwd, need.path)}, outside the project`;
    case 'named paths':
      return `${relative(cwd, need.manifest)} names ${namesOf(need.paths)}, outside the project`;
    case 'git-lfs':
      return `\`${need.program} ${need.subcommand}\` needs what git-lfs keeps in .git/lfs of this machine`;
    case 'installed artefact':
      return `${need.tool} needs ${need.artefact} as it is installed in ${need.repository} of this machine`;
    case 'ssh in words':
      return `git reaches ${need.address} ${BY_AGENT}`;
    case 'ssh in manifest':
      return `${relative(cwd, need.manifest)} names a git repository ${BY_AGENT}`;
    case 'ssh for go modules':
      return `go.mod names a module that your git fetches ${BY_AGENT}`;
  }
}
