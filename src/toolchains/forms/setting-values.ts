// Finds values and paths in the text of a tool's settings file or manifest.
import type { Manifest } from './tool-reads.ts';

/**
 * Finds `key = "value"` and `"key": "value"`, as TOML, JSON and scripts have it, also after
 * `resolve(__dirname,`.
 */
export const quotedValueOf = (key: string): RegExp =>
  new RegExp(
    String.raw`(?<![\w-])${key}["']?\s*[=:]\s*(?:[\w.]+\((?:__dirname|import\.meta\.dirname),\s*)?["'\x60]([^"'\x60\n]+)`,
    'g',
  );
/** Finds a line `key=value` or `key: value`. */
export const plainValueOf = (key: string): RegExp =>
  new RegExp(String.raw`^[ \t]*${key}[ \t]*[=:][ \t]*(\S.*)`, 'gm');

/** Variables that stand for the file's own folder, as in `$(CURDIR)/../x`. */
export const OWN_FOLDER =
  /^(?:\$[({]?(?:CMAKE_(?:CURRENT_)?SOURCE_DIR|CURDIR|sourceDir|(?:project\.|rootProject\.)?(?:basedir|rootDir|projectDir))\b[)}]?|\$\(MSBuildThisFileDirectory\)|\{workspace-root\})\/?/;

const QUOTED_STRING = /(["'])[^"'\n]*\1/g;

/**
 * Returns what the first groups of these patterns capture. A list of quoted strings is split into
 * its items.
 */
export function valuesIn(patterns: readonly RegExp[], text: string): string[] {
  const groups = patterns.flatMap((pattern) =>
    [...text.matchAll(pattern)].map(([, group = '']) => group),
  );
  return groups.flatMap(
    (group) => group.match(QUOTED_STRING)?.map((one) => one.slice(1, -1)) ?? group.trim(),
  );
}

export function pathsIn({ paths = [] }: Manifest, text: string): string[] {
  const all = valuesIn(paths, text).map((path) => path.replace(OWN_FOLDER, './'));
  return [...new Set(all.filter((path) => !/[$\0]/.test(path)))];
}
