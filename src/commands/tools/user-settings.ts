// Compares the settings that tools have in the submitter's home with those in the executor's. Only
// hashes are sent.
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { UserSettings } from '../../toolchains/forms/user-settings.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { SETTING_CHARS_MAX, SETTINGS_MAX, type ToolSettings } from '../../protocol/jobs/jobs.ts';
import { holdsPath, isTable, namesOf, type Variables } from '../../util/index.ts';
import { looksSecret } from '../rules/environment/variable-tables.ts';
import { readsOf, TOOL_READS } from '../rules/tools/tool-reads.ts';
import { tomlOf } from '../tasks/task-call.ts';
import { existingAmong } from './project-files.ts';
import { type Account, otherUserPackages, USER_PACKAGES } from './python-packages.ts';
import type { Caller, ToolCall } from './tool-calls.ts';

const HASH_CHARS = 16;
const KEYS_SHOWN_MAX = 3;
/**
 * A pseudo key for all settings of a file that is too large to read. It always counts as a
 * difference.
 */
const UNREAD = 'too large to be compared';
/** A pseudo key under which the settings that don't fit into a message are hashed together. */
const FURTHER = 'further settings';

interface Subject {
  readonly env: Variables;
  readonly machine: Account['machine'];
  readonly words: readonly string[];
}

/**
 * Adds the machine's own Rust target to the words, since its settings count although no command
 * names it.
 */
function withRustTarget({ words, machine }: Subject): string[] {
  const processor = machine.arch === 'arm64' ? 'aarch64' : 'x86_64';
  const platform = machine.os === 'darwin' ? 'apple-darwin' : 'unknown-linux-gnu';
  return [...words, `${processor}-${platform}`];
}

/**
 * The paths at which a tool looks for the file: the `places` whose variable is set, or else those
 * in the home.
 */
export function settingsPaths({ places }: Pick<UserSettings, 'places'>, env: Variables): string[] {
  const pathOf = (place: string): string[] => {
    const [start = '', variable = 'HOME'] = /^(?:~|\$(\w+))/.exec(place) ?? [];
    return env[variable] ? [`${env[variable]}${place.slice(start.length)}`] : [];
  };

  const byVariables = places.filter((place) => place.startsWith('$')).flatMap(pathOf);
  if (byVariables.length > 0) return byVariables;
  return places.filter((place) => place.startsWith('~')).flatMap(pathOf);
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
  const words = withRustTarget(whose);
  const settings = form === 'toml' ? withDottedKeys(tomlOf(text)) : form(text);

  const hashes = new Map<string, string>();
  for (const [wholeKey, value] of settings) {
    const key = wholeKey.slice(0, SETTING_CHARS_MAX);
    if (!counts(key, words, value) || isSecretSetting(wholeKey, value)) continue;

    // A key may come several times, as the properties of Maven's profiles do.
    const hasRoom = hashes.has(key) || hashes.size < SETTINGS_MAX - 1;
    if (hasRoom) hashes.set(key, extendedHash(hashes.get(key), value));
    else hashes.set(FURTHER, extendedHash(hashes.get(FURTHER), key + value));
  }
  return hashes;
}

/**
 * Secrets are recognised by variable names, so `nexusPass` and `env.A_TOKEN.value` are converted to
 * that style.
 */
function isSecretSetting(key: string, value: string): boolean {
  const name = key.replace(/\.value$/, '').replaceAll(/[.-]|(?<=[a-z])(?=[A-Z])/g, '_');
  return looksSecret(name.slice(-SETTING_CHARS_MAX), value);
}

/** Credentials in a URL (`//user:password@`) are secret, too, so they are left out of the hash. */
function extendedHash(earlier: string | undefined, value: string): string {
  const withoutLogins = value.replaceAll(/\/\/[^\s/@]*@/g, '//');
  const hash = createHash('sha256').update((earlier ?? '') + withoutLogins);
  return hash.digest('hex').slice(0, HASH_CHARS);
}

function withDottedKeys(value: unknown, path: readonly string[] = []): [string, string][] {
  if (!isTable(value)) return [[path.join('.'), JSON.stringify(value)]];
  return Object.entries(value).flatMap(([key, inner]) => withDottedKeys(inner, [...path, key]));
}

/**
 * The words that can choose among settings: the subcommand, which may be an alias, and the target.
 */
export function wordsThatChoose(calls: readonly ToolCall[]): string[] {
  const words = calls.flatMap(({ operands, words: all }) => [
    ...operands.slice(0, 1),
    ...(/--target[ =](\S+)/.exec(all.join(' '))?.slice(1) ?? []),
  ]);
  return [...new Set(words)]
    .filter((word) => word.length <= SETTING_CHARS_MAX)
    .slice(0, SETTINGS_MAX);
}

/**
 * The user's settings of the tools, for the executor to compare.
 * @param root files below it are synced anyway
 */
export function toolSettings(
  { calls, reader, env, machine }: Caller,
  root: string | null,
): Promise<ToolSettings[]> {
  const settingsOf = (call: ToolCall) =>
    readsOf(call.program, call.operands[0]).flatMap(({ settings = [] }) => settings);
  const notSynced = [...new Set(calls.flatMap(settingsOf))].filter(
    (settings) =>
      root === null || !settingsPaths(settings, env).some((place) => holdsPath(root, place)),
  );
  return Promise.all(
    notSynced.map((settings) => {
      const words = wordsThatChoose(calls.filter((call) => settingsOf(call).includes(settings)));
      return readSettings(settings, { env, machine, words }, reader);
    }),
  );
}

export async function readSettings(
  settings: UserSettings,
  whose: Subject,
  reader: SmallFileReader,
): Promise<ToolSettings> {
  const paths = await filesOf(settings, whose.env, reader);
  const texts = await Promise.all(paths.map((path) => reader.text(path)));
  const areCut = await Promise.all(paths.map((path) => reader.isTruncated(path)));
  const hashes = areCut.includes(true)
    ? new Map([[UNREAD, '']])
    : settingsIn(settings, texts.join('\n'), whose);

  const [file] = settings.places;
  return { file, words: [...whose.words], hashes: Object.fromEntries(hashes) };
}

/** The files that the tool reads, in its order. Of several places, the first that exists counts. */
async function filesOf(
  settings: UserSettings,
  env: Variables,
  reader: SmallFileReader,
): Promise<string[]> {
  const [place] = await existingAmong(settingsPaths(settings, env), reader);
  if (place === undefined) return [];
  if (settings.filesIn === undefined) return [place];

  const files: string[] = [];
  for (const [folder, pattern] of Object.entries(settings.filesIn)) {
    const names = (await reader.names(join(place, folder))).filter((name) => pattern.test(name));
    files.push(...names.toSorted().map((name) => join(place, folder, name)));
  }
  return files;
}

const settingsNamed = (file: string): UserSettings | undefined =>
  TOOL_READS.flatMap(({ settings = [] }) => settings).find(({ places }) => places[0] === file);

/**
 * Says, per file, which of this node's settings differ from a submitter's. Only files in TOOL_READS
 * are read.
 */
export async function otherSettings(
  theirs: readonly ToolSettings[],
  account: Omit<Subject, 'words'>,
): Promise<string[]> {
  const reader = new SmallFileReader();
  const phrases: string[] = [];
  for (const sent of theirs) {
    if (sent.file === USER_PACKAGES)
      phrases.push(...(await otherUserPackages(sent, { ...account, reader })));
    const keys = await differingKeys(sent, account, reader);
    if (keys.length === 0) continue;

    const shown = namesOf(keys, keys.length, KEYS_SHOWN_MAX);
    phrases.push(`has other settings than yours in ${sent.file} (${shown})`);
  }
  return phrases;
}

async function differingKeys(
  { file, words, hashes: theirs }: ToolSettings,
  account: Omit<Subject, 'words'>,
  reader: SmallFileReader,
): Promise<string[]> {
  const settings = settingsNamed(file);
  if (settings === undefined) return [];

  const subject = { ...account, words };
  const { hashes: ours } = await readSettings(settings, subject, reader);
  const differs = (key: string): boolean =>
    ours[key] !== theirs[key] && settings.counts(key, withRustTarget(subject));
  return Object.keys({ ...theirs, ...ours }).filter((key) => key === UNREAD || differs(key));
}
