import { MeshError } from '../util/index.ts';
import { configSchema, SETTINGS } from './config-schema.ts';
import { KNOWN_SETTINGS, parseTexts } from './load-config.ts';
import { type Change, withValue } from './save-settings.ts';
import { describeFault, didYouMean } from './setting-faults.ts';
import { asList, asNumber, asTable } from './setting-kinds.ts';
import { parseSettingsText, type Table, tableOf } from './toml-file.ts';

/**
 * The place of a setting, or of one label, whose name may have dots of its own.
 * @throws MeshError `bad_argument`
 */
export function pathOf(key: string): readonly string[] {
  const label = /^labels\.(.+)$/.exec(key)?.[1];
  const path = label === undefined ? SETTINGS.get(key)?.path : ['labels', label];
  if (path !== undefined) return path;

  const keys = [...SETTINGS.keys()];
  const ofSection = keys.filter((one) => one.startsWith(`${key}.`));
  const meant = ofSection.length > 0 ? `; it has ${ofSection.join(', ')}` : didYouMean(key, keys);
  throw new MeshError('bad_argument', `${key} is not a setting${meant}`);
}

/**
 * What is written for these words; without any, the setting is removed.
 * @param labels those that the file has
 * @throws MeshError `bad_argument` if the schema refuses the value
 */
export function changesOf(key: string, words: readonly string[], labels: Table): Change[] {
  const change = { path: pathOf(key), value: valueOf(key, words) };
  if (key === 'listen' || key === 'peers') refuseBarePort(key, [change.value].flat());
  if (change.value !== undefined) {
    const values = parseTexts(withValue({ labels }, change));
    const issues = configSchema.safeParse(values).error?.issues;
    if (issues !== undefined) {
      const fault = describeFault(issues, values, KNOWN_SETTINGS);
      throw new MeshError('bad_argument', `${fault}; nothing was changed`);
    }
  }
  if (key !== 'labels') return [change];

  // Each label may have a line of its own.
  const given = tableOf(change.value);
  const names = Object.keys({ ...labels, ...given });
  return names.map((name) => ({ path: [key, name], value: given[name] }));
}

/** The schema takes digits for a host. It has to, since a file with such a value must still open. */
function refuseBarePort(key: string, values: readonly unknown[]): void {
  const port = values.map((value) => String(value).trim()).find((text) => /^\d+$/.test(text));
  if (port === undefined) return;
  const example = `${key === 'listen' ? '0.0.0.0' : 'tower'}:${port}`;
  const text = `${key}: ${port} is only a port. Give HOST:PORT, such as ${example}; nothing was changed`;
  throw new MeshError('bad_argument', text);
}

/** Several words are a list. One word is read as its variable would be, or as a list of TOML. */
function valueOf(key: string, words: readonly string[]): unknown {
  const [word] = words;
  if (word === undefined) return undefined;
  if (key === 'labels') return asTable(words.join(','));
  if (words.length > 1) return words;

  const asToml = parseSettingsText(key, `list = ${word}`);
  if (asToml.ok && Array.isArray(asToml.value['list'])) return asToml.value['list'];

  const { fromText } = SETTINGS.get(key) ?? { fromText: String };
  // A word such as `--partition=a,b` is one item of the list, so it is not split at its commas.
  if (fromText === asList && word.startsWith('-')) return words;

  const value = fromText(word);
  const hasUnit = typeof value === 'number' && value !== asNumber(word);
  return hasUnit ? word : value;
}
