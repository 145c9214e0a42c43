import { basename, dirname, join, relative, resolve } from 'node:path';
import { bytesOfText, type ErrorCode, holdsPath, MeshError } from '../util/index.ts';
import { userFiles, whenResponsive } from '../platform/files/user-files.ts';
import type { Project, ProjectFiles, ShelvedJob } from '../sync/index.ts';
import { realPathOf } from '../platform/files/small-file-reader.ts';

export const unchangedError = (code: ErrorCode, why: string): MeshError =>
  new MeshError(code, `${why}; nothing was changed`);

/** Null if the folder lies in no project, or in one that can't be used. */
export async function projectAround(
  files: Pick<ProjectFiles, 'findProject'>,
  folder: string,
  namedRoot: string | null = null,
): Promise<Project | null> {
  await whenResponsive(folder);
  const found = await files.findProject(folder, namedRoot);
  return found.ok ? found.value : null;
}

/** @throws MeshError `no_project` */
export async function projectAt(
  files: Pick<ProjectFiles, 'findProject'>,
  cwd: string,
): Promise<Project> {
  await whenResponsive(cwd);
  const found = await files.findProject(cwd, null);
  if (!found.ok) throw new MeshError('no_project', found.error.message);
  if (found.value === null) throw unchangedError('no_project', `${cwd} lies in no project`);
  return found.value;
}

/**
 * Makes an absolute path relative to the project's root, as bytes. It need not exist.
 * @throws `bad_argument`
 */
export async function pathInProject(
  { job, project: { root } }: ShelvedJob,
  path: string,
): Promise<string> {
  const spellings = [
    path,
    join(await realPathOf(dirname(path)), basename(path)),
    await realPathOf(path),
  ];

  const inside = spellings.find((one) => holdsPath(root, resolve(one)));
  if (inside !== undefined) return bytesOfText(relative(root, inside));
  throw unchangedError(
    'bad_argument',
    `${path} does not lie in ${root}, the project of job ${job}`,
  );
}

/**
 * The path below the root, as bytes, of a file named relative to `cwd` or the root; a folder's ends
 * in a slash.
 */
export async function pathBelow({ root }: Project, cwd: string, file: string): Promise<string> {
  const isFromRoot =
    !(await userFiles.exists(resolve(cwd, file))) && (await userFiles.exists(resolve(root, file)));
  const absolute = resolve(isFromRoot ? root : cwd, file);

  const below = relative(root, absolute);
  if (below === '')
    throw unchangedError(
      'bad_argument',
      `${file} is the whole project: name files or folders in it`,
    );
  if (!holdsPath(root, absolute))
    throw unchangedError('bad_argument', `${file} does not lie in ${root}: decide there`);

  const isHere = await userFiles.exists(absolute);
  const isFolder = isHere ? (await userFiles.stat(absolute)).isDirectory() : file.endsWith('/');
  if (isHere && isFolder && (await userFiles.lstat(absolute)).isSymbolicLink())
    throw unchangedError('bad_argument', `${file} is a link to a folder: name that folder`);
  return `${bytesOfText(below)}${isFolder ? '/' : ''}`;
}
