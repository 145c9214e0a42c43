import { relative } from 'node:path';
import { withParents } from '../../platform/files/with-parents.ts';
import { isInProject, type JobFolders } from '../outside-files.ts';
import type { Caller } from './tool-calls.ts';

export interface OutsideNeed {
  /** Completes "stays here because". */
  readonly text: string;
  /** The file above the project, which several tools may read. */
  readonly path?: string;
  /** The path to the `node_modules` of a checkout above this work tree, if the need lies there. */
  readonly packagesOfCheckout?: string;
}

export interface NeedSearch extends Omit<Caller, 'calls'> {
  readonly job: JobFolders;
}

/** No other node has the keys of the submitter's ssh agent. */
export const hasSshAgent = ({ env }: NeedSearch): boolean => Boolean(env['SSH_AUTH_SOCK']);

export const projectFoldersFrom = (folder: string, job: Pick<JobFolders, 'roots'>): string[] =>
  withParents(folder).filter((one) => isInProject(job, one));

export const BY_AGENT = 'by ssh, with a key in the ssh agent of this machine';

/** @param path absolute */
export const needOfFileAbove = (tool: string, path: string, job: JobFolders): OutsideNeed => ({
  text: `${tool} reads ${relative(job.cwd, path)}, outside the project`,
  path,
});
