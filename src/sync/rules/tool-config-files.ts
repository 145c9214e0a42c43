// Decides whether a dotfile, or a file in a dot folder, may configure a tool. Jobs'
// changes to it are held. No list of such names stays complete, so each is suspected, and
// classified by its name or content.
import { DERIVED_CACHES } from './tool-caches.ts';

const anyOf = (...patterns: readonly RegExp[]): string =>
  patterns.map(({ source }) => source).join('|');

/** Release notes, files that only name other files, and what builds and test runs write. */
const HARMLESS_NAMES = anyOf(
  /changeset|changes|snapshots|sqlx|benchmarks|gitmodules|(?:git)?keep/,
  /deps|libs|vite|next|nuxt|svelte-kit|parcel-cache|(?:ts)?buildinfo/,
  /nyc_output|hypothesis/,
  /(?:git|meshwork|docker|npm|prettier|eslint)ignore/,
  /env(?:\.(?:example|sample|template))?|terraform\.lock\.hcl/,
);
const HARMLESS = new RegExp(String.raw`^\.(?:${HARMLESS_NAMES})$`);

const CONFIG_EXTENSIONS = anyOf(
  /json[c5]?|toml|ya?ml|ini|cfg|conf|xml|properties|plist|hcl|nix|kdl/,
  /cmake|mk|gradle|kts/,
  /(?:ba|z|k|c|fi)?sh|nu|ps1|bat|cmd|[cm]?[jt]sx?|py|rb|pl|php|lua|vim|el|r/,
  /md[cx]?|markdown|rst|prompt/,
);
const CONFIG_ENDING = new RegExp(String.raw`\.(?:${CONFIG_EXTENSIONS})$`);
const CONFIG_NAME =
  /(?:rc|rules|init|config|profile|settings|ignore|attributes|versions?)(?:[.-]local)?$/;
const CONFIG_FOLDER = /(?:hooks|rules|prompts|instructions|skills|commands|agents|scripts)\//;
const IN_DATA_FOLDER =
  /^\.(?:data|cache|te?mp|out(?:put)?|results?|reports?|logs?)\/[^.]+\.(?:json|xml|txt)$/;
const DATA_NAME = /stamp|\.(?:log|[ct]sv|jsonl|ndjson|out|lock|sum|pid|done|d)$/;
/** A line that begins a script, a section, an object, an option or a setting. */
const CONFIG_LINE =
  /^[ \t]*(?:#!|\[[A-Za-z][^\n]*\][ \t\r]*$|[{(]|--?[a-z]|(?:export |set )?[A-Za-z][\w.-]* ?(?:=|:\s))/m;

/**
 * Returns the path in lower case, from its first name that begins with a dot and is not HARMLESS;
 * null if none.
 */
export function fromDotName(path: string): string | null {
  if (!path.startsWith('.') && !path.includes('/.')) return null;
  const names = path.toLowerCase().split('/');
  const first = names.findIndex(
    (name) => name.startsWith('.') && !HARMLESS.test(name) && !DERIVED_CACHES.has(name),
  );
  return first === -1 ? null : names.slice(first).join('/');
}

/**
 * Classifies a source by its path. `content` means that it has to be read: see `readsLikeSettings`.
 */
export function classifyToolConfig(path: string): 'settings' | 'content' | 'plain' {
  const rest = fromDotName(path);
  if (rest === null || IN_DATA_FOLDER.test(rest)) return 'plain';
  if (CONFIG_ENDING.test(rest)) return 'settings';
  if (DATA_NAME.test(rest)) return 'plain';
  return CONFIG_NAME.test(rest) || CONFIG_FOLDER.test(rest) ? 'settings' : 'content';
}

export const readsLikeSettings = (text: string): boolean =>
  !text.includes('\0') && CONFIG_LINE.test(text);
