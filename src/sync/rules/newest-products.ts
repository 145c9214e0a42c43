// Rules for products (ignored files) that a job left on its node, so that only that node has their
// newest version.
import { isEditorsCopy } from '../../commands/rules/secrets/secret-files.ts';
import type { LeftThere } from '../../protocol/sync/changes.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import { isCacheName } from './tool-caches.ts';

/**
 * Temporary files, and files that tools write for themselves. The next command needs none of them.
 */
const SCRATCH_FILE = /^\.|\.(?:log|tmp|temp|bak|pid|cache|tsbuildinfo)(?:\.\d+)?$/i;
const SCRATCH_FOLDERS: ReadonlySet<string> = new Set([
  'log',
  'logs',
  'tmp',
  'temp',
  '.nyc_output',
  '.idea',
  '.vscode',
]);

/**
 * Whether a product that stayed on a node ties the project's next jobs to that node. Logs and
 * caches don't.
 */
export function pinsProject({ path, files }: LeftThere): boolean {
  const name = nameOf(path);
  if (SCRATCH_FOLDERS.has(name.toLowerCase()) || isCacheName(name)) return false;
  // Only a folder has several files.
  return files > 1 || !(SCRATCH_FILE.test(name) || isEditorsCopy(name));
}

/** Whether a path is one of the products, or lies in one. All paths are relative to the root. */
export const isInProduct = (path: string, products: readonly string[]): boolean =>
  products.some((one) => path === one || path.startsWith(`${one}/`));
