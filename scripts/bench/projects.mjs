// Makes the projects that are measured.
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const FILES_PER_FOLDER = 40;
const FOLDERS_PER_PART = 20;
const WORDS = [
  'static ',
  'const ',
  'return ',
  'if (',
  ') {\n',
  '  value = ',
  'node->next',
  ';\n',
  'length',
  ' + ',
];

/** The user's settings of git could sign commits or run hooks. */
export const GIT_ENVIRONMENT = { GIT_CONFIG_GLOBAL: '/dev/null', GIT_CONFIG_NOSYSTEM: '1' };
export const git = (...words) => [
  'git',
  '-c',
  'user.name=bench',
  '-c',
  'user.email=bench@example.org',
  ...words,
];

export function pathOf(index) {
  const folder = Math.floor(index / FILES_PER_FOLDER);
  return `part-${Math.floor(folder / FOLDERS_PER_PART)}/unit-${folder}/file-${index}.c`;
}

/** About 1 kB that compresses like a program's source, and is different each time. */
export function sourceText() {
  const random = randomBytes(500);
  const wordAt = (at) =>
    `${WORDS[random[at] % WORDS.length]}${random.toString('hex', at + 1, at + 4)}`;
  return Array.from({ length: 40 + (random[0] % 80) }, (_, word) => wordAt(4 * word)).join('');
}

/** @returns pairs of a path and a text */
export const sourceFiles = (count) =>
  Array.from({ length: count }, (_, index) => [pathOf(index), sourceText()]);

export function writeFiles(root, files) {
  for (const [path, text] of files) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return root;
}

/** Makes a repository with one commit of these files. */
export async function makeRepository(host, root, files) {
  writeFiles(root, files);
  for (const words of [git('init', '-q'), git('add', '.'), git('commit', '-qm', 'Begin')])
    await host.run(words, { cwd: root, env: GIT_ENVIRONMENT });
  return root;
}
