// Compares the settings that tools have in the submitter's home with those in the executor's. Only
// hashes are sent.
import { createHash } from 'node:crypto';
import { parse as parseToml, TomlError } from 'smol-toml';
import { isTable, namesOf, type Variables } from '../../util/index.ts';
import { looksSecret } from '../rules/environment/variable-tables.ts';
import { TOOL_READS } from '../rules/tools/tool-reads.ts';
import type { UserSettings } from '../rules/tools/tool-settings.ts';
import type { Facts } from '../../protocol/facts.ts';
import { SETTING_CHARS_MAX, SETTINGS_MAX, type ToolSettings } from '../../protocol/jobs.ts';
import { SmallFileReader } from '../../platform/small-file-reader.ts';

const HASH_CHARS = 16;
const KEYS_SHOWN_MAX = 3;
/**
 * A pseudo key for all settings of a file that is too large to read. It always counts as a
 * difference.
 */
const UNREAD = 'too large to be compared';
/** A pseudo key under which the settings that don't fit into a message are hashed together. */
const FURTHER = 'further settings';

/** Whose settings are read, and for which words of a command. */
export interface Subject {
  readonly env: Variables;
  readonly machine: Pick<Facts, 'os' | 'arch'>;
  readonly words: readonly string[];
  /** Whether the other node speaks protocol 3, and so compares fewer settings. */
  readonly isForOlder?: boolean;
}

/**
 * Adds the machine's own Rust target to the words, since its settings count although no command
 * names it.
 */
const withTarget = ({ words, machine: { os, arch } }: Subject): string[] => [
  ...words,
  `${arch === 'arm64' ? 'aarch64' : 'x86_64'}-${os === 'darwin' ? 'apple-darwin' : 'unknown-linux-gnu'}`,
];

/**
 * The paths at which a tool looks for the file: the `places` whose variable is set, or else those
 * in the home.
 */
export function settingsPaths({ places }: UserSettings, env: Variables): string[] {
  const filled = (mark: string): string[] =>
    places.flatMap((place) => {
      const [start = '', name = 'HOME'] = /^(?:~|\$(\w+))/.exec(place) ?? [];
      return place.startsWith(mark) && env[name] ? `${env[name]}${place.slice(start.length)}` : [];
    });
  const chosen = filled('$');
  return chosen.length > 0 ? chosen : filled('~');
}

/**
 * The settings in a text that can change the result of a command with these words, each with a hash
 * of its value.
 */
export function settingsIn(
  { form, counts }: UserSettings,
  text: string,
  whose: Subject,
): Map<string, string> {
  const hashes = new Map<string, string>();
  for (const [whole, value] of form === 'toml' ? tomlEntries(text) : form(text)) {
    const key = whole.slice(0, SETTING_CHARS_MAX);
    // Secrets are recognised by variable names, so `nexusPass` and `env.A_TOKEN.value` are
    // converted to that style.
    const name = whole.replace(/\.value$/, '').replaceAll(/[.-]|(?<=[a-z])(?=[A-Z])/g, '_');
    if (
      !counts(key, withTarget(whose), value) ||
      looksSecret(name.slice(-SETTING_CHARS_MAX), value)
    )
      continue;
    // A key may come several times, as the properties of Maven's profiles do.
    const [kept, reported] =
      hashes.has(key) || hashes.size < SETTINGS_MAX - 1 ? [key, value] : [FURTHER, key + value];
    // Credentials in a URL (`//user:password@`) are secret, too, so they are left out of the hash.
    const hash = createHash('sha256').update(
      (hashes.get(kept) ?? '') + reported.replaceAll(/\/\/[^\s/@]*@/g, '//'),
    );
    hashes.set(kept, hash.digest('hex').slice(0, HASH_CHARS));
  }
  return hashes;
}

/**
 * Lists dotted keys with their values. Empty if the text is not valid TOML, which the tool itself
 * will report.
 */
function tomlEntries(text: string): (readonly [string, string])[] {
  const flat = (value: unknown, path: readonly string[]): (readonly [string, string])[] =>
    isTable(value)
      ? Object.entries(value).flatMap(([key, inner]) => flat(inner, [...path, key]))
      : [[path.join('.'), JSON.stringify(value)]];
  try {
    return flat(parseToml(text), []);
  } catch (error) {
    if (error instanceof TomlError) return [];
    throw error;
  }
}

export async function readSettings(
  of: UserSettings,
  whose: Subject,
  reader: SmallFileReader,
): Promise<ToolSettings> {
  const places = settingsPaths(of, whose.env);
  const texts = await Promise.all(places.map((place) => reader.text(place)));
  const at = texts.findIndex((text) => text !== null);
  const isCut = at >= 0 && (await reader.isTruncated(places[at] ?? ''));
  const hashes = isCut ? new Map([[UNREAD, '']]) : settingsIn(of, texts[at] ?? '', whose);
  const all = { file: of.places[0], words: [...whose.words], hashes: Object.fromEntries(hashes) };
  return whose.isForOlder === true ? settingsForOlder(all) : all;
}

const settingsNamed = (file: string): UserSettings | undefined =>
  TOOL_READS.flatMap(({ settings = [] }) => settings).find(({ places }) => places[0] === file);

/**
 * Leaves out the settings that a node of protocol 3 does not read. Each of them would look like a
 * difference.
 */
export function settingsForOlder(all: ToolSettings): ToolSettings {
  const isRead = (key: string): boolean =>
    key === UNREAD || settingsNamed(all.file)?.olderKeys?.test(key) !== false;
  return {
    ...all,
    hashes: Object.fromEntries(Object.entries(all.hashes).filter(([key]) => isRead(key))),
  };
}

/**
 * Says, per file, which of this node's settings differ from a submitter's. Only files in TOOL_READS
 * are read.
 */
export async function otherSettings(
  theirs: readonly ToolSettings[],
  of: Omit<Subject, 'words'>,
): Promise<string[]> {
  const reader = new SmallFileReader();
  const texts: string[] = [];
  for (const { file, words, hashes } of theirs) {
    const known = settingsNamed(file);
    if (known === undefined) continue;
    const own = (await readSettings(known, { ...of, words }, reader)).hashes;
    const keys = Object.keys({ ...hashes, ...own }).filter(
      (key) =>
        key === UNREAD ||
        (own[key] !== hashes[key] && known.counts(key, withTarget({ ...of, words }))),
    );
    if (keys.length > 0)
      texts.push(
        `has other settings than yours in ${file} (${namesOf(keys, keys.length, KEYS_SHOWN_MAX)})`,
      );
  }
  return texts;
}
