// Compares versions (docs/placement.md) as tools print them: `v20.11.1`, `1.79.0-nightly`, `17.0.9+9`, `1.8.0_392`.
import { toolOfPlugin } from '../../../util/index.ts';
import { lookup } from '../../../settings/rules/command-pattern.ts';

/** Only the major versions of these are compared, because their minor releases promise to be compatible. */
const MAJOR_ONLY = new Set(['node', 'nodejs', 'npm', 'npx', 'corepack', 'java', 'javac', 'jar']);
const JAVA = new Set(['java', 'javac', 'jar']);

/** The numbers of a version, or null if it has none. Java's `1.8.0_392` gives 8.0.392. */
function versionNumbers(tool: string, version: string): readonly number[] | null {
  const match = /\d+(?:[._]\d+)*/.exec(version);
  if (match === null) return null;
  const numbers = match[0].split(/[._]/).map(Number);
  return JAVA.has(tool) && numbers[0] === 1 && numbers.length > 1 ? numbers.slice(1) : numbers;
}

/** Whether a command should behave the same with both versions of a tool. '' is unknown, and fits any. */
export function compatible(tool: string, here: string, there: string): boolean {
  const a = versionNumbers(tool, here);
  const b = versionNumbers(tool, there);
  if (a === null || b === null) return here === '' || there === '' || here === there;
  if (a[0] !== b[0]) return false;
  return MAJOR_ONLY.has(tool) || a.length < 2 || b.length < 2 || a[1] === b[1];
}

export interface PinFile {
  readonly name: string;
  readonly text: string;
}

/** The files that `projectPins` reads. Among those of one folder, the first that pins a tool wins. */
export const PIN_FILES = [
  '.nvmrc',
  '.node-version',
  'rust-toolchain.toml',
  'rust-toolchain',
  '.python-version',
  '.java-version',
  '.ruby-version',
  '.go-version',
  'mise.toml',
  '.mise.toml',
  '.tool-versions',
] as const;

const PIN_FILE_CHARS_MAX = 65_536;
const PINS_MAX = 64;

const RUST_TOOLS = ['rustc', 'cargo'];

/**
 * The versions a project pins, as prefixes by tool: `{node: '20.11', rustc: '1.79.0', cargo: '1.79.0'}`. `lts/iron`
 * means Node.js 20; `system`, `stable` and `nightly` pin nothing. `engines` of package.json is not read, because it
 * says what the package supports, not what the project is built with.
 */
export function projectPins(files: readonly PinFile[]): Record<string, string> {
  const pins = new Map<string, string>();
  const pin = (tool: string, version: string | null): void => {
    if (version !== null && !pins.has(tool) && pins.size < PINS_MAX) pins.set(tool, version);
  };
  for (const { name, text } of files) {
    const known = PIN_FILES.find((one) => one === name);
    if (known !== undefined)
      for (const [tool, version] of pinsOf(known, text.slice(0, PIN_FILE_CHARS_MAX))) pin(tool, version);
  }
  return Object.fromEntries(pins);
}

function pinsOf(name: (typeof PIN_FILES)[number], text: string): (readonly [string, string | null])[] {
  switch (name) {
    case '.nvmrc':
    case '.node-version':
      return [['node', nodePrefix(firstLine(text))]];
    case 'rust-toolchain.toml':
      return rustPins(/^\s*channel\s*=\s*["']([^"']*)["']/m.exec(text)?.[1] ?? '');
    case 'rust-toolchain':
      return rustPins(/^\s*channel\s*=\s*["']([^"']*)["']/m.exec(text)?.[1] ?? firstLine(text));
    case '.python-version':
      return pythonPins(firstLine(text));
    case '.java-version':
      return [['java', javaPrefix(firstLine(text))]];
    case '.ruby-version':
      return [['ruby', prefix(firstLine(text).replace(/^ruby-/, ''))]];
    case '.go-version':
      return [['go', prefix(firstLine(text))]];
    case 'mise.toml':
    case '.mise.toml':
      return misePins(text);
    case '.tool-versions':
      return text.split('\n').flatMap(asdfPins);
  }
}

/** In the section `[tools]`, a version may be `"22"`, the first of `["22", "20"]`, or `{ version = "22" }`. */
function misePins(text: string): (readonly [string, string | null])[] {
  const section = /^\[tools\][^]*?(?=^\[|(?![^]))/m.exec(text)?.[0] ?? '';
  const tools = section.matchAll(
    /^[ \t]*["']?(?:core:)?([\w-]+)["']?\s*=\s*(?:\[\s*|\{.*\bversion\s*=\s*)?["']([^"'\s]+)/gm,
  );
  return [...tools].flatMap(([, plugin, version]) => asdfPins(`${plugin} ${version}`));
}

/** In `nodejs 20.11.1 18.0.0` the first version counts. The others are fallbacks. */
function asdfPins(line: string): (readonly [string, string | null])[] {
  const [plugin = '', version = ''] = line.replace(/#.*/, '').trim().split(/\s+/);
  if (plugin === '' || version === '') return [];
  const tool = toolOfPlugin(plugin);
  if (tool === 'node') return [['node', nodePrefix(version)]];
  if (tool === 'java') return [['java', javaPrefix(version)]];
  if (tool === 'python') return pythonPins(version);
  return tool === 'rustc' ? rustPins(version) : [[tool, prefix(version)]];
}

const firstLine = (text: string): string =>
  text
    .split('\n')
    .map((line) => line.replace(/#.*/, '').trim())
    .find((line) => line !== '') ?? '';

function prefix(version: string): string | null {
  return /^v?(\d+(?:\.\d+)*)/.exec(version)?.[1] ?? null;
}

/** Names of Node.js long-term releases: nodejs.org/en/about/previous-releases. */
const NODE_LTS: ReadonlyMap<string, string> = lookup({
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

/** `22`, `v22.1.0`, `22.x`, `node@22`, `latest:22`, `^22.1`: the forms that nvm, fnm, mise and asdf accept. */
const NODE_VERSION = /^(?:node[/@-]|latest:|prefix:)?([~^]?)=?v?(\d+)((?:\.\d+)*)(?:\.[x*])*(?:[-+]\S*)?$/;

/** `lts/*`, `node` and `stable` pin nothing, because they mean another version every few months. */
function nodePrefix(version: string): string | null {
  const name = version.toLowerCase();
  const lts = /^lts[/-]([a-z]+)$/.exec(name)?.[1];
  if (lts !== undefined) return NODE_LTS.get(lts) ?? null;
  const [, range, major = '', more = ''] = NODE_VERSION.exec(name) ?? [];
  if (major === '' || range === '^') return major || null;
  return major + (range === '~' ? (/^\.\d+/.exec(more)?.[0] ?? '') : more);
}

/** Accepts `temurin-17.0.9+9`, `17` and `1.8`. */
function javaPrefix(version: string): string | null {
  const numbers = versionNumbers('java', version.replace(/^[a-z][a-z-]*-(?=\d)/i, ''));
  return numbers === null ? null : numbers.join('.');
}

function rustPins(channel: string): (readonly [string, string | null])[] {
  return RUST_TOOLS.map((tool) => [tool, prefix(channel)]);
}

function pythonPins(version: string): (readonly [string, string | null])[] {
  const found = prefix(version);
  return [
    ['python', found],
    ['python3', found],
  ];
}

/** Whether a version begins with the numbers of a pin: `20` allows 20.11.1. '' is unknown, and allowed. */
export function pinSatisfied(pin: string, version: string, tool = ''): boolean {
  const wanted = versionNumbers(tool, pin);
  const found = versionNumbers(tool, version);
  if (wanted === null || found === null) return true;
  return wanted.every((number, i) => found[i] === undefined || found[i] === number);
}
