// Changes one setting of config.toml, the node's name, and leaves the user's other lines as they
// are.
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { MeshError, normalisedText } from '../util/index.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { replaceFile } from '../platform/files/replace-file.ts';
import { parseSettingsBytes } from './toml-file.ts';

const UTF8_BOM = '\xef\xbb\xbf';

/**
 * Writes a node's name into its settings, so that each later start has it. A file in UTF-16 becomes
 * UTF-8.
 * @throws MeshError `bad_config` if the file has a fault, or if no change of a single line sets the
 *   name
 */
export function saveName(file: string, name: string): void {
  const bytes = ifThere(() => readFileSync(file, 'latin1')) ?? '';
  const before = parseSettingsBytes(file, bytes);
  if (!before.ok) throw notSaved(before.error, name);
  const wanted = { ...before.value, name };
  // Only the parser can tell which line is the setting, so each edit is tried on it.
  for (const edited of editsOf(normalisedText(bytes), `name = "${name}"`)) {
    const after = parseSettingsBytes(file, edited);
    if (!after.ok || !isDeepStrictEqual({ ...after.value }, wanted)) continue;
    return replaceFile(
      file,
      Buffer.from(bytes.startsWith(UTF8_BOM) ? UTF8_BOM + edited : edited, 'latin1'),
    );
  }
  throw notSaved(`${file} sets the name on several lines`, name);
}

/**
 * The text with the setting as a new first line, then with it in place of each line that may be the
 * old setting.
 */
function* editsOf(text: string, setting: string): Generator<string> {
  const line = text.includes('\r\n') ? `${setting}\r` : setting;
  yield `${line}\n${text}`;
  const lines = text.split('\n');
  for (const [at, old] of lines.entries()) {
    if (old.includes('name') && !old.trimStart().startsWith('#'))
      yield lines.with(at, line).join('\n');
  }
}

const notSaved = (fault: string, name: string): MeshError =>
  new MeshError(
    'bad_config',
    `${fault}. The file was not changed: write name = "${name}" into it to keep that name`,
  );
