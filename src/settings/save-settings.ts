// Changes one setting of config.toml, and leaves the user's other lines as they are.
import { readFileSync, realpathSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { MeshError, normalisedText } from '../util/index.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { replaceFile } from '../platform/files/replace-file.ts';
import { parseSettingsBytes, type Table, tableOf } from './toml-file.ts';

const UTF8_BOM = '\xef\xbb\xbf';

interface Change {
  /** The setting as a user would write it. */
  readonly shown: string;
  /** The top-level values that take the place of those in the file. */
  readonly values: (before: Table) => Table;
  /** Texts that may have the change. `cr` is what the file has before each line feed. */
  readonly edits: (text: string, cr: string) => Iterable<string>;
}

/** Writes a node's name into its settings, so that each later start has it. */
export function saveName(file: string, name: string): void {
  const shown = `name = "${name}"`;
  function* edits(text: string, cr: string): Generator<string> {
    yield `${shown}${cr}\n${text}`;
    yield* withOneLineChanged(text, 'name', () => `${shown}${cr}`);
  }
  save(file, { shown, values: () => ({ name }), edits });
}

/** Lets tests and checks go to other platforms. */
export function saveAnyOs(file: string): void {
  const change = addedTo('route', 'os', 'any');
  function* edits(text: string, cr: string): Generator<string> {
    yield* withOneLineChanged(text, 'same', (line) => line.replace('same', 'any'));
    yield* change.edits(text, cr);
  }
  save(file, { ...change, edits });
}

/** Lets a failing check count on the node where it ran. The file must not set `second_try` yet. */
export function saveIfLacking(file: string): void {
  save(file, addedTo('jobs', 'second_try', 'if_lacking'));
}

/** A new line for a setting: below the head of its section, or in a new section at the end. */
function addedTo(section: string, key: string, value: string): Change {
  const setting = `${key} = "${value}"`;
  function* edits(text: string, cr: string): Generator<string> {
    yield* withOneLineChanged(text, section, (line) => `${line}\n${setting}${cr}`);
    const gap = text.endsWith('\n') ? `${cr}\n` : `${cr}\n${cr}\n`;
    yield `${text}${text === '' ? '' : gap}[${section}]${cr}\n${setting}${cr}\n`;
  }
  return {
    shown: `[${section}] ${setting}`,
    values: (before) => ({ [section]: { ...tableOf(before[section]), [key]: value } }),
    edits,
  };
}

/**
 * A file in UTF-16 becomes UTF-8.
 * @throws MeshError `bad_config` if the file has a fault, or if none of the edits makes the change
 */
function save(file: string, { shown, values, edits }: Change): void {
  const notSaved = (fault: string): MeshError =>
    new MeshError('bad_config', `${fault}. The file was not changed: write ${shown} into it`);

  const bytes = ifThere(() => readFileSync(file, 'latin1')) ?? '';
  const before = parseSettingsBytes(file, bytes);
  if (!before.ok) throw notSaved(before.error);

  // The parser's tables have no prototype, and their clones have the usual one.
  const wanted = structuredClone({ ...before.value, ...values(before.value) });
  const text = normalisedText(bytes);
  // Only the parser can tell which line is the setting, so each edit is tried on it.
  for (const edited of edits(text, text.includes('\r\n') ? '\r' : '')) {
    const after = parseSettingsBytes(file, edited);
    if (!after.ok || !isDeepStrictEqual(structuredClone(after.value), wanted)) continue;
    // A link, as into a repository of dotfiles, stays one.
    return replaceFile(
      ifThere(() => realpathSync(file)) ?? file,
      Buffer.from(bytes.startsWith(UTF8_BOM) ? UTF8_BOM + edited : edited, 'latin1'),
    );
  }
  throw notSaved(`${file} has that setting on several lines, or in an unusual form`);
}

/** The text once for each line that has the word and is no comment, with that line changed. */
function* withOneLineChanged(
  text: string,
  word: string,
  change: (line: string) => string,
): Generator<string> {
  const lines = text.split('\n');
  for (const [at, line] of lines.entries()) {
    if (line.includes(word) && !line.trimStart().startsWith('#'))
      yield lines.with(at, change(line)).join('\n');
  }
}
