// A bundler may write the real path of a source into its product, as for `__dirname`. If that is the
// path of a tree, the bundle finds nothing there when it runs here.
import { bytesOfText, escapeControls, MIB } from '../../../util/index.ts';
import { lstatOrNull, readBytes } from '../../files/byte-files.ts';
import { isToolCache } from '../../rules/tool-caches.ts';
import type { Round } from '../running-round.ts';
import { namesOfPaths } from './report.ts';

const READ_BYTES_MAX = 32 * MIB;
const SCRIPT = /\.[cm]?js$/;
const CACHE_OF_NEXT = /(?:^|\/)\.next\/cache\//;

/** Names the scripts that a round has brought from a build, and that hold their tree's path. */
export function reportBundledPaths({ request, report, store }: Round): void {
  const build = request.jobs.find(({ purpose }) => purpose === 'build');
  if (build?.treePath === undefined) return;

  const written = new Set([...report.returned, ...report.rewrites.there]);
  const scripts = scriptsHolding(build.treePath, store.project.root, [...written]);
  if (scripts.length === 0) return;

  const path = escapeControls(build.treePath);
  report.notify(
    build.losesPrograms === undefined ? 'only informs' : 'path in bundle',
    `it wrote ${path}, the project's path on ${request.nodeName}, into ${namesOfPaths(scripts)}, which may therefore fail here: run it with --local`,
  );
}

/** @param paths lie below the root, and are bytes */
export function scriptsHolding(text: string, root: string, paths: readonly string[]): string[] {
  const scripts = paths.filter(
    (path) => SCRIPT.test(path) && !isToolCache(path) && !CACHE_OF_NEXT.test(path),
  );
  // Packages come last, since they could use up the limit.
  const rankOf = (path: string): number => (path.includes('node_modules/') ? 1 : 0);

  const found: string[] = [];
  let leftBytes = READ_BYTES_MAX;
  for (const path of scripts.sort().sort((one, other) => rankOf(one) - rankOf(other))) {
    const file = `${bytesOfText(root)}/${path}`;
    const content = lstatOrNull(file)?.isFile() === true ? readBytes(file, leftBytes) : null;
    if (content === null) continue;
    leftBytes -= content.length;
    if (content.includes(text)) found.push(path);
  }
  return found;
}
