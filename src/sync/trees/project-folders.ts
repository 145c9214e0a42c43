// Says where the trees of each project lie in `MESHWORK_HOME/workspaces/for`.
//
// A project is found at `ORIGIN/PROJECT`. These two names have 85 bytes, and macOS allows only 103
// for the whole path of a socket. So a new project gets a short folder such as `p3f2a`, and
// `ORIGIN/PROJECT` is a link to it. A project that has a real folder there stays where it is, since
// its builds have noted their paths.
import { hash } from 'node:crypto';
import { chmodSync, lstatSync, mkdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isNodeId, type NodeId } from '../../util/index.ts';
import { ifThere, namesIn, NO_ACCESS } from '../../platform/files/if-there.ts';
import { restorePlainPath } from '../../platform/files/plain-path.ts';
import { projectKeySchema } from '../../protocol/sync/tree-session.ts';
import { NO_LINKS } from '../endpoint/replaced-files.ts';
import { PRIVATE_FOLDER_MODE } from './tree.ts';

export const TRAVERSABLE_FOLDER_MODE = 0o711;
/** `src/settings/home-contents.ts` knows these names, too. */
const SHORT_NAME = /^p[0-9a-f]{4,}$/;
const SHORT_NAME_CHARS_MIN = 5;

export class ProjectFolders {
  readonly top: string;

  constructor(workspaces: string) {
    this.top = join(workspaces, 'for');
  }

  origins(): NodeId[] {
    return namesIn(this.top, NO_ACCESS).filter(isNodeId);
  }

  projects(origin: NodeId): string[] {
    return namesIn(join(this.top, origin), NO_ACCESS).filter(
      (name) => projectKeySchema.safeParse(name).success,
    );
  }

  /** The folder with a project's trees and their records. It may not exist. */
  folderOf(origin: NodeId, project: string): string {
    const longPath = join(this.top, origin, project);
    const target = ifThere(() => readlinkSync(longPath), [...NO_ACCESS, 'EINVAL']);
    const name = basename(target ?? '');
    return SHORT_NAME.test(name) ? join(this.top, name) : longPath;
  }

  make(origin: NodeId, project: string): void {
    restorePlainPath(this.top);
    mkdirSync(join(this.top, origin), { recursive: true, mode: PRIVATE_FOLDER_MODE });

    // The link comes first, so that a crash leaves no folder that belongs to no project.
    const longPath = join(this.top, origin, project);
    if (lstatSync(longPath, { throwIfNoEntry: false }) === undefined) {
      const shortFolder = join('..', this.#freeName(origin, project));
      // On a disk without links, such as exFAT, the project gets a folder at the long path.
      ifThere(() => symlinkSync(shortFolder, longPath), NO_LINKS);
    }
    mkdirSync(this.folderOf(origin, project), { recursive: true, mode: PRIVATE_FOLDER_MODE });
  }

  /** Lets another account pass through all folders from MESHWORK_HOME down to a project's. */
  makeTraversable(origin: NodeId, project: string): void {
    const workspaces = dirname(this.top);
    const folders = [
      dirname(workspaces),
      workspaces,
      this.top,
      join(this.top, origin),
      this.folderOf(origin, project),
    ];
    for (const folder of folders) chmodSync(folder, TRAVERSABLE_FOLDER_MODE);
  }

  /** Removes the folder of a project that has no trees, and its origin's with the last project. */
  remove(origin: NodeId, project: string): void {
    const remove = (path: string): void => rmSync(path, { recursive: true, force: true });
    remove(this.folderOf(origin, project));
    remove(join(this.top, origin, project));
    if (this.projects(origin).length === 0) remove(join(this.top, origin));
  }

  /**
   * The name follows from the project, so that a tree that is made again gets its old path. A name
   * is also taken if its folder was deleted by hand, and a project still links to it.
   */
  #freeName(origin: NodeId, project: string): string {
    const linked = this.origins().flatMap((each) =>
      this.projects(each).map((other) => basename(this.folderOf(each, other))),
    );
    const taken = new Set([...namesIn(this.top, NO_ACCESS), ...linked]);

    const wholeName = `p${hash('sha256', `${origin}/${project}`, 'hex')}`;
    for (let chars = SHORT_NAME_CHARS_MIN; chars < wholeName.length; chars++)
      if (!taken.has(wholeName.slice(0, chars))) return wholeName.slice(0, chars);
    return wholeName;
  }
}
