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
  const presets = presetsByName(text);

  // The loop also reaches the names that it adds.
  const names = new Set(/--preset[ =](\S+)/.exec(words)?.slice(1));
  for (const name of names) {
    const preset = presets.get(name) ?? '';
    const folders = valuesIn([quotedValueOf('binaryDir')], preset);
    if (folders.length > 0) return folders;
    for (const next of valuesIn([OTHER_PRESETS], preset)) names.add(next);
  }
  return [];
}

const OTHER_PRESETS = /"(?:inherits|configurePreset)":("[^"]+"|\[[^[\]]*\])/g;
const JSON_TOKEN = /"(?:[^"\\\n]|\\.)*"|[^"\s]/g;
/** A preset is an object within the outermost one. */
const PRESET_DEPTH = 2;

/** The text of each preset, without the objects within it. Presets of one name are joined. */
function presetsByName(text: string): Map<string, string> {
  const presets: string[] = [];
  let depth = 0;
  for (const token of text.match(JSON_TOKEN) ?? []) {
    if (token === '{') depth += 1;
    if (token === '{' && depth === PRESET_DEPTH) presets.push('');
    if (depth === PRESET_DEPTH) presets[presets.length - 1] += token;
    if (token === '}') depth -= 1;
  }

  const byName = new Map<string, string>();
  for (const preset of presets) {
    const [name = ''] = valuesIn([quotedValueOf('name')], preset);
    byName.set(name, (byName.get(name) ?? '') + preset);
  }
  return byName;
}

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
