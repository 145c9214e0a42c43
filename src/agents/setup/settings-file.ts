import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, resolve } from 'node:path';
import { createTwoFilesPatch } from 'diff';
import {
  BYTE_ORDER_MARK,
  bytesOfLossless,
  losslessText,
  MeshError,
  ok,
  type Result,
  withoutBom,
} from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { temporaryOf, writeTemporary } from '../../platform/files/replace-file.ts';
import type { Change } from './agent-interface.ts';

/**
 * An entry that setup adds to an agent's settings file, or removes. The empty text stands for a
 * missing file.
 */
export interface Entry {
  /**
   * Returns the text with the entry added (unchanged if it is there already), or why that is
   * impossible.
   */
  readonly add: (text: string) => Result<string, string>;
  readonly remove: (text: string) => Result<string, string>;
  /** The text without what `add` writes anew each time, if there is any. */
  readonly withoutRenewed?: (text: string) => string;
}

const NEW_FILE_MODE = 0o600;
const CONTEXT_LINES = 3;

export const backupOf = (file: string): string => `${file}.before-meshwork`;

/** Bytes that are not UTF-8, as in a comment in Latin-1, are written back as they were. */
const textOf = (file: string): string =>
  losslessText(ifThere(() => readFileSync(file, 'latin1')) ?? '');

/** Wraps an edit so that it does not see a byte-order mark, and the file keeps that mark. */
const keepingBom =
  (change: Entry['add']): Entry['add'] =>
  (text) => {
    const changed = change(withoutBom(text));
    return changed.ok && text.startsWith(BYTE_ORDER_MARK)
      ? ok(BYTE_ORDER_MARK + changed.value)
      : changed;
  };

export const unreadable = (file: string, error: string): string =>
  `${file} ${error}. Nothing was changed: correct the file and try again`;

/**
 * How an entry changes a file; null if nothing changes. Throws MeshError `bad_config` if the file
 * is malformed.
 */
export function fileChange(
  file: string,
  { add, remove, withoutRenewed = (text) => text }: Entry,
  isRemoval: boolean,
): Change | null {
  const entry = { add: keepingBom(add), remove: keepingBom(remove), withoutRenewed };
  const before = textOf(file);
  const original = originalOf(file, before, entry);
  const restoresOriginal = isRemoval && original !== null;

  const edit = isRemoval ? entry.remove : entry.add;
  const changed = restoresOriginal ? ok(original) : edit(before);
  if (!changed.ok) throw new MeshError('bad_config', unreadable(file, changed.error));
  const after = changed.value;
  if (after === before) return null;

  return {
    path: file,
    diff: unifiedDiff(before, after),
    make: () => {
      // Agents write these files, too, and may have done so while the user was being asked.
      if (textOf(file) !== before)
        throw new Error('it has just been changed by somebody else, so try again');

      mkdirSync(dirname(file), { recursive: true });
      if (original === null && before !== '') copyFileSync(file, backupOf(file));
      writeOrDelete(file, after);
      if (restoresOriginal) rmSync(backupOf(file), { force: true });
    },
    undo: () => writeOrDelete(file, before),
  };
}

/**
 * The exact text of the file before setup changed it. Null if somebody has changed the file since.
 */
function originalOf(file: string, text: string, entry: Required<Entry>): string | null {
  const { add, remove, withoutRenewed } = entry;
  // A file that was missing or empty has no backup.
  const candidates = [textOf(backupOf(file)), ''];
  const original = candidates.find((earlier) => {
    const added = add(earlier);
    const removed = remove(earlier);
    const leadsToText = added.ok && withoutRenewed(added.value) === withoutRenewed(text);
    const lacksEntry = removed.ok && removed.value === earlier;
    return earlier !== text && leadsToText && lacksEntry;
  });
  return original ?? null;
}

function unifiedDiff(before: string, after: string): string[] {
  const patch = createTwoFilesPatch('', '', before, after, undefined, undefined, {
    context: CONTEXT_LINES,
  });
  return patch.slice(patch.indexOf('@@')).trimEnd().split('\n');
}

/**
 * Replaces a file atomically, keeping its mode; an empty text deletes it. For a symlink, acts on
 * its target.
 */
function writeOrDelete(file: string, text: string): void {
  const target = targetOf(file);
  if (text === '') return rmSync(target, { force: true });
  const mode = ifThere(() => statSync(target).mode) ?? NEW_FILE_MODE;
  writeTemporary(target, Buffer.from(bytesOfLossless(text), 'latin1'), { flush: true });
  chmodSync(temporaryOf(target), mode);
  renameSync(temporaryOf(target), target);
}

/** Follows symlinks from this path to the final target, which need not exist yet. */
function targetOf(file: string): string {
  const link = ifThere(() => readlinkSync(file), ['ENOENT', 'EINVAL']);
  return link === null ? file : targetOf(resolve(realpathSync(dirname(file)), link));
}
