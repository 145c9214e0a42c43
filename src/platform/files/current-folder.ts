import { realpathSync } from 'node:fs';
import { MeshError } from '../../util/index.ts';

/**
 * The user's current directory, with links resolved.
 * @throws MeshError `cwd_missing` if it was removed since
 */
export function currentFolder(): string {
  try {
    return process.cwd();
  } catch (error) {
    const text =
      'the current directory does not exist any more; nothing was run or changed. Change to one that does, or give --cwd';
    throw new MeshError('cwd_missing', text, error);
  }
}

/**
 * Like `currentFolder`, for reports and hints. A removed directory gets the name that the shell had
 * for it.
 */
export function shownFolder(): string {
  try {
    return process.cwd();
  } catch {
    return process.env['PWD'] ?? '/';
  }
}

/**
 * Returns `shown`, the shell's path of the directory, if it leads to `cwd`, maybe through symlinks;
 * else `cwd`.
 */
export function directoryAsShown(shown: string | undefined, cwd: string): string {
  if (shown === undefined || shown === cwd || !shown.startsWith('/')) return cwd;
  try {
    return realpathSync(shown) === cwd ? shown : cwd;
  } catch {
    // The shell was in another folder, which is gone.
    return cwd;
  }
}
