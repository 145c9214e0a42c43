import {
  fchmodSync,
  fchownSync,
  fsyncSync,
  openSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { markedEncoding, normalisedText, withLineFeeds } from '../platform/files/saved-text.ts';
import { isTable, MeshError } from '../util/index.ts';
import { closing } from '../platform/files/descriptors.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { editsOf, tomlValue } from './toml-edits.ts';
import { parseSettingsBytes, type Table, tableOf, valueAt } from './toml-file.ts';

const UTF8_BOM = '\xef\xbb\xbf';

export interface Change {
  readonly path: readonly string[];
  /** Undefined removes the setting. */
  readonly value: unknown;
}

/**
 * Makes all changes or none. A file in UTF-16 becomes UTF-8.
 * @throws MeshError `bad_config` if the file has a fault, or if no edit makes a change
 */
export function saveSettings(file: string, changes: readonly Change[]): void {
  rewrite(file, (bytes) => {
    const encoding = markedEncoding(Buffer.from(bytes, 'latin1'));
    // Decoding a file without a mark would destroy a comment in Latin-1.
    const text = encoding === null ? withLineFeeds(bytes) : normalisedText(bytes);
    const edited = changes.reduce((before, change) => withChange(file, before, change), text);
    if (edited === text) return bytes;
    return encoding === 'utf-8' ? UTF8_BOM + edited : edited;
  });
}

function withChange(file: string, text: string, change: Change): string {
  const { path, value } = change;
  const key = path.join('.');
  const remedy = value === undefined ? `remove ${key}` : `set ${key} = ${tomlValue(value)}`;
  const notSaved = (fault: string): MeshError =>
    new MeshError('bad_config', `${fault}. The file was not changed: ${remedy} in an editor`);

  const before = parseSettingsBytes(file, text);
  if (!before.ok) throw notSaved(before.error);

  const unsafe = `${file} has that setting in a form that can't be edited safely`;
  // Labels may be given as one text, of which an edit would lose the others.
  if (!isTable(valueAt(before.value, path.slice(0, -1)) ?? {})) throw notSaved(unsafe);

  const wanted = comparable(withValue(before.value, change));
  if (isDeepStrictEqual(comparable(before.value), wanted)) return text;
  for (const edited of editsOf(text, path, value)) {
    const after = parseSettingsBytes(file, edited);
    if (after.ok && isDeepStrictEqual(comparable(after.value), wanted)) return edited;
  }
  throw notSaved(unsafe);
}

export function withValue(table: Table, { path: [key = '', ...path], value }: Change): Table {
  const inner = path.length === 0 ? value : withValue(tableOf(table[key]), { path, value });
  return { ...table, [key]: inner };
}

/** Leaves out what sets nothing, such as a section that has lost its last setting. */
function comparable(value: unknown): unknown {
  if (!isTable(value)) return value;
  const entries = Object.entries(value)
    .map(([key, one]) => [key, comparable(one)])
    .filter(([, one]) => one !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

/**
 * Replaces the file at once, with the mode that it had. As in git, the draft is also the lock, so
 * that no command undoes the change of another.
 */
function rewrite(file: string, change: (bytes: string) => string): void {
  // A link, as into a repository of dotfiles, stays one, even if its file is not there yet.
  const target =
    ifThere(() => realpathSync(file)) ??
    resolve(realpathSync(dirname(file)), ifThere(() => readlinkSync(file)) ?? resolve(file));
  const draft = `${target}.lock`;
  const descriptor = ifThere(() => openSync(draft, 'wx', 0o600), ['EEXIST']);
  if (descriptor === null) {
    const text = `another command is changing ${file}, so this one has left the file alone. Try again, or remove ${draft} if none runs`;
    throw new MeshError('refused', text);
  }

  try {
    const hasChanged = closing(descriptor, () => writeDraft(descriptor, target, change));
    if (hasChanged) return renameSync(draft, target);
  } catch (error) {
    rmSync(draft);
    throw error;
  }
  rmSync(draft);
}

function writeDraft(draft: number, file: string, change: (bytes: string) => string): boolean {
  const before = ifThere(() => readFileSync(file, 'latin1')) ?? '';
  const after = change(before);
  if (after === before) return false;

  writeFileSync(draft, after, 'latin1');
  const stats = ifThere(() => statSync(file));
  if (stats !== null) {
    fchmodSync(draft, stats.mode);
    // Under sudo, the file stays its user's.
    ifThere(() => fchownSync(draft, stats.uid, stats.gid), ['EPERM', 'EINVAL']);
  }
  fsyncSync(draft);
  return true;
}
