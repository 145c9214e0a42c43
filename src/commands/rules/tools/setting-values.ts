// Finds values and paths in the text of a tool's settings file or manifest.
import type { Manifest } from './tool-entry.ts';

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

/**
 * Finds `binaryDir` of the CMake preset that the words name, or else of the first preset that it
 * refers to.
 */
export function presetFolder(text: string, words: string): string[] {
  const parts = text.match(/"(?:[^"\\\n]|\\.)*"|[^"\s]/g) ?? [];
  const presets: string[] = [];
  let depth = 0;
  // A preset is an object within the outermost one. Only its own keys are kept.
  for (const part of parts) {
    if (part === '{' && (depth += 1) === 2) presets.push('');
    if (depth === 2) presets[presets.length - 1] += part;
    if (part === '}') depth -= 1;
  }
  const byName = new Map<string, string>();
  for (const preset of presets) {
    const [name = ''] = valuesIn([quotedValueOf('name')], preset);
    byName.set(name, (byName.get(name) ?? '') + preset);
  }
  const names = new Set(/--preset[ =](\S+)/.exec(words)?.slice(1));
  for (const name of names) {
    const preset = byName.get(name) ?? '';
    const found = valuesIn([quotedValueOf('binaryDir')], preset);
    if (found.length > 0) return found;
    for (const next of valuesIn([/"(?:inherits|configurePreset)":("[^"]+"|\[[^[\]]*\])/g], preset))
      names.add(next);
  }
  return [];
}

/** Variables that stand for the file's own folder, as in `$(CURDIR)/../x`. */
export const OWN_FOLDER =
  /^(?:\$[({]?(?:CMAKE_(?:CURRENT_)?SOURCE_DIR|CURDIR|sourceDir|(?:project\.|rootProject\.)?(?:basedir|rootDir|projectDir))\b[)}]?|\$\(MSBuildThisFileDirectory\)|\{workspace-root\})\/?/;

/**
 * Returns what the first groups of these patterns capture. A list of quoted strings is split into
 * its items.
 */
export function valuesIn(patterns: readonly RegExp[], text: string): string[] {
  const groups = patterns.flatMap((pattern) =>
    [...text.matchAll(pattern)].map(([, group = '']) => group),
  );
  return groups.flatMap(
    (group) => group.match(/(["'])[^"'\n]*\1/g)?.map((one) => one.slice(1, -1)) ?? group.trim(),
  );
}

export function pathsIn({ paths = [] }: Manifest, text: string): string[] {
  const all = valuesIn(paths, text).map((path) => path.replace(OWN_FOLDER, './'));
  return [...new Set(all.filter((path) => !/[$\0]/.test(path)))];
}
