// Compares versions (docs/reference/placement.md) as tools print them: `v20.11.1`,
// `1.79.0-nightly`, `17.0.9+9`, `1.8.0_392`.
import { programsWith, rowsFromToolchains } from '../../../toolchains/tables/collect.ts';
import { FAMILIES, familyOfPlugin } from '../../../toolchains/tables/managed-tools.ts';
import { byNames } from '../../../util/index.ts';
import type { Family } from '../../../toolchains/forms/toolchain.ts';

const MAJOR_ONLY = new Set(programsWith('comparesMajorOnly'));
const JAVA = new Set(['java', 'javac', 'jar']);

/** The numbers of a version, or null if it has none. Java's `1.8.0_392` gives 8.0.392. */
function versionNumbers(tool: string, version: string): readonly number[] | null {
  const match = /\d+(?:[._]\d+)*/.exec(version);
  if (match === null) return null;
  const numbers = match[0].split(/[._]/).map(Number);
  return JAVA.has(tool) && numbers[0] === 1 && numbers.length > 1 ? numbers.slice(1) : numbers;
}

/**
 * Whether a command should behave the same with both versions of a tool. '' is unknown, and fits
 * any.
 */
export function compatible(tool: string, here: string, there: string): boolean {
  const ours = versionNumbers(tool, here);
  const theirs = versionNumbers(tool, there);
  if (ours === null || theirs === null) return here === '' || there === '' || here === there;

  const numbers = ours.slice(0, numbersThatCount(tool, ours));
  return numbers.every((number, at) => theirs[at] === undefined || theirs[at] === number);
}

/** Before 0.1, each release may change anything (semver.org, and npm's `^0.0.3`). */
function numbersThatCount(tool: string, [major, minor]: readonly number[]): number {
  if (MAJOR_ONLY.has(tool)) return 1;
  return major === 0 && minor === 0 ? 3 : 2;
}

export interface PinFile {
  readonly name: string;
  readonly text: string;
}

/** A tool and the prefix of its version; null if the text pins none. */
type Pin = readonly [tool: string, version: string | null];
type PinReader = (text: string) => Pin[];

/**
 * The files that `projectPins` reads. Among those of one folder, the first that pins a tool wins.
 */
const PIN_READERS = byNames<PinReader>({
  ...rowsFromToolchains(({ family }) => family && pinReaderOf(family)),
  'mise.toml .mise.toml': misePins,
  '.tool-versions': (text) => text.split('\n').flatMap(asdfPins),
});
export const PIN_FILES: readonly string[] = [...PIN_READERS.keys()];

const PIN_FILE_CHARS_MAX = 65_536;
const PINS_MAX = 64;

const ALSO_PINNED = new Map(FAMILIES.map(({ name, alsoPins }) => [name, alsoPins]));

/**
 * The versions a project pins, as prefixes by tool:
 * `{node: '20.11', rustc: '1.79.0', cargo: '1.79.0'}`. `lts/iron` means Node.js 20; `system`,
 * `stable` and `nightly` pin nothing. `engines` of package.json is not read, because it says what
 * the package supports, not what the project is built with.
 */
export function projectPins(files: readonly PinFile[]): Record<string, string> {
  const pins = new Map<string, string>();
  const found = files.flatMap(
    ({ name, text }) => PIN_READERS.get(name)?.(text.slice(0, PIN_FILE_CHARS_MAX)) ?? [],
  );
  for (const [tool, version] of found)
    if (version !== null && !pins.has(tool) && pins.size < PINS_MAX) pins.set(tool, version);
  return Object.fromEntries(pins);
}

function pinReaderOf({ name, pinFiles, pinIn }: Family): Record<string, PinReader> {
  const read: PinReader = (text) => pinsOf(name, pinIn?.exec(text)?.[1] ?? firstLine(text));
  return pinFiles === undefined ? {} : { [pinFiles]: read };
}

function pinnedPrefixOf(tool: string, version: string): Pin[1] {
  if (tool === 'node') return nodePrefix(version);
  if (tool === 'java') return javaPrefix(version);
  return numericPrefix(version);
}

function pinsOf(tool: string, version: string): Pin[] {
  const pinned = pinnedPrefixOf(tool, version);
  return [tool, ALSO_PINNED.get(tool) ?? []].flat().map((name) => [name, pinned]);
}

/**
 * In the section `[tools]`, a version may be `"22"`, the first of `["22", "20"]`, or
 * `{ version = "22" }`.
 */
function misePins(text: string): Pin[] {
  const section = /^\[tools\][^]*?(?=^\[|(?![^]))/m.exec(text)?.[0] ?? '';
  const tools = section.matchAll(
    /^[ \t]*["']?(?:core:)?([\w-]+)["']?\s*=\s*(?:\[\s*|\{.*\bversion\s*=\s*)?["']([^"'\s]+)/gm,
  );
  return [...tools].flatMap(([, plugin, version]) => asdfPins(`${plugin} ${version}`));
}

/** In `nodejs 20.11.1 18.0.0` the first version counts. The others are fallbacks. */
function asdfPins(line: string): Pin[] {
  const [plugin = '', version = ''] = line.replace(/#.*/, '').trim().split(/\s+/);
  return plugin === '' || version === '' ? [] : pinsOf(familyOfPlugin(plugin), version);
}

const firstLine = (text: string): string =>
  text
    .split('\n')
    .map((line) => line.replace(/#.*/, '').trim())
    .find((line) => line !== '') ?? '';

const numericPrefix = (version: string): string | null =>
  /^v?(\d+(?:\.\d+)*)/.exec(version)?.[1] ?? null;

/** Names of Node.js long-term releases: nodejs.org/en/about/previous-releases. */
const NODE_LTS: ReadonlyMap<string, string> = byNames({
  argon: '4',
  boron: '6',
  carbon: '8',
  dubnium: '10',
  erbium: '12',
  fermium: '14',
  gallium: '16',
  hydrogen: '18',
  iron: '20',
  jod: '22',
  krypton: '24',
  lithium: '26',
});

/**
 * `22`, `v22.1.0`, `22.x`, `node@22`, `latest:22`, `^22.1`: the forms that nvm, fnm, mise and asdf
 * accept.
 */
const NODE_VERSION =
  /^(?:node[/@-]|latest:|prefix:)?([~^]?)=?v?(\d+)((?:\.\d+)*)(?:\.[x*])*(?:[-+]\S*)?$/;

/** `lts/*`, `node` and `stable` pin nothing, because they mean another version every few months. */
function nodePrefix(version: string): string | null {
  const name = version.toLowerCase();
  const lts = /^lts[/-]([a-z]+)$/.exec(name)?.[1];
  if (lts !== undefined) return NODE_LTS.get(lts) ?? null;

  const [, range, major, afterMajor = ''] = NODE_VERSION.exec(name) ?? [];
  if (major === undefined) return null;
  if (range === '^') return major;
  if (range === '~') return major + (/^\.\d+/.exec(afterMajor)?.[0] ?? '');
  return major + afterMajor;
}

/** Accepts `temurin-17.0.9+9`, `17` and `1.8`. */
const javaPrefix = (version: string): string | null =>
  versionNumbers('java', version.replace(/^[a-z][a-z-]*-(?=\d)/i, ''))?.join('.') ?? null;

/**
 * Whether a version begins with the numbers of a pin: `20` allows 20.11.1. '' is unknown, and
 * allowed.
 */
export function pinSatisfied(pin: string, version: string, tool = ''): boolean {
  const wanted = versionNumbers(tool, pin);
  const found = versionNumbers(tool, version);
  if (wanted === null || found === null) return true;
  return wanted.every((number, i) => found[i] === undefined || found[i] === number);
}
