import { join } from 'node:path';
import { textOfBytes } from '../../base/byte-text.ts';
import { KIB } from '../../base/units.ts';
import { quoteWord } from '../../core/policy/package-runner.ts';
import type { PrepareStep } from '../../wire/workspace.ts';

/**
 * `copy` copies one path, sharing its blocks where GNU cp or macOS's can. Half a copy is removed: the next try would
 * copy into it, and some package managers take it for a whole one.
 */
const FUNCTIONS = `copy() {
  place=$2
  trap 'rm -rf -- "$place"; exit 1' TERM
  cp -a --reflink=auto -- "$1" "$2" 2>/dev/null && return
  rm -rf -- "$2"
  cp -cRp "$1" "$2" 2>/dev/null && return
  rm -rf -- "$2"
  cp -RPp "$1" "$2" && return
  rm -rf -- "$2"
  return 1
}
same() {
  cmp -s -- "$1" "$2" || { [ ! -e "$1" ] && [ ! -e "$2" ]; }
}`;

const wordOf = (tree: string, path: string): string => quoteWord(join(tree, textOfBytes(path)));

/** Cargo leaves this file in its build folder (bford.info/cachedir). */
const BUILD_MARK = 'CACHEDIR.TAG';
/** To copy a larger build folder may take longer than to build. */
const BUILD_KIB_MAX = 2 * KIB * KIB;

/**
 * The shell line that replaces a build folder by the first one in `trees` that is not too large, or else removes it and
 * fails. Copied files are dated before all source files, so that the build tool makes anew what depends on these.
 */
export function copyBuildLine(trees: readonly string[], to: string, path: string): string {
  const [place, ...others] = [to, ...trees].map((tree) => wordOf(tree, path));
  return `${FUNCTIONS}
rm -rf -- ${place}
for from in ${others.join(' ')}; do
  [ -e "$from/${BUILD_MARK}" ] && [ "$(du -sk "$from" | cut -f1)" -le ${BUILD_KIB_MAX} ] || continue
  copy "$from" ${place} && find ${place} -exec touch -h -t 197001020000 {} + && exit
  rm -rf -- ${place}
done
exit 1`;
}

/** Has a shell line remove these paths first, so that this happens with the rights that commands have. */
export function afterRemoving(tree: string, paths: readonly string[], line: string): string {
  return paths.length === 0 ? line : `rm -rf -- ${paths.map((path) => wordOf(tree, path)).join(' ')} && {\n${line}\n}`;
}

/** The shell line that copies what a step has made to another tree, and fails if the step's inputs differ there. */
export function copyLine(from: string, to: string, { inputs, makes }: Pick<PrepareStep, 'inputs' | 'makes'>): string {
  const both = (path: string): string => `${wordOf(from, path)} ${wordOf(to, path)}`;
  // What follows a `#` is a hash that is no part of the file's name, see `prepareSteps`.
  const files = inputs.filter((path) => !path.includes('#'));
  const steps = [...files.map((path) => `same ${both(path)}`), ...makes.map((path) => `copy ${both(path)}`)];
  return `${FUNCTIONS}\n${steps.join(' &&\n')}`;
}
