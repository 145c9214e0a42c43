// Tells which files the build of an image may read, from the project's Dockerfiles and ignore files.
// A command can name its context in too many ways, so each likely folder counts as one.
import { posix } from 'node:path';
import { folderOf } from '../../protocol/sync/tree-path.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { Patterns } from './ignore-matcher.ts';

export const IMAGE_FILE = /(?:docker|container)(?:file|ignore)[^/]*$/i;
const COPY = /^\s*(?:COPY|ADD)\s(?!.*--from=)(.*)/gim;
/** Without a `source`, `RUN --mount` binds the whole context. */
const BIND = /--mount=(?!\S*(?:from=|type=(?!bind)))(?:\S*(?:source|src)=([^\s,]+))?/g;
const VARIABLE = /\$(?:\{[^}]*\}|\w+)/g;
const ANY_NAME = /^[.*]*$/;

/** `swept`: the file is only among all that `COPY . .` takes. */
type ContextUse = 'named' | 'swept' | null;

/** @param texts the project's IMAGE_FILEs. Paths and texts have one character per byte */
export function contextUseOf(texts: ReadonlyMap<string, string>): (path: string) => ContextUse {
  const names: string[] = [];
  const ignorers = new Map<string, ((path: string) => boolean)[]>();
  for (const [path, text] of texts) {
    const folder = folderOf(path);
    const ofFolder = ignorers.get(folder) ?? [];
    ignorers.set(folder, ofFolder);
    if (path.endsWith('ignore')) ofFolder.push(ignorerOf(folder, text));
    else names.push(...sourcesOf(text).map(lastNameOf));
  }
  const named = new Patterns().add('', names.join('\n'));
  const otherUse = names.includes('') ? 'swept' : null;

  return (path) => {
    const contexts = [...foldersAbove(path), ''].flatMap((folder) => {
      const ofFolder = ignorers.get(folder);
      return ofFolder === undefined ? [] : [ofFolder];
    });
    const isIgnoredBy = (ofFolder: (typeof contexts)[number]): boolean =>
      ofFolder.length > 0 && ofFolder.every((ignores) => ignores(path));
    if (contexts.length > 0 && contexts.every(isIgnoredBy)) return null;
    return named.match(path, false) ? 'named' : otherUse;
  };
}

function sourcesOf(dockerfile: string): string[] {
  const text = dockerfile.replaceAll(/\\\s*\n/g, ' ');
  const copied = [...text.matchAll(COPY)].flatMap(([, operands = '']) => {
    const words = operands.split(/\s|^\[|"\s*\]|[",]/).filter((word) => /^[^-]/.test(word));
    return words.slice(0, -1);
  });
  return [...copied, ...[...text.matchAll(BIND)].map(([, source = '.']) => source)];
}

/** The last name in a path that is more than a wildcard; '' if there is none. */
const lastNameOf = (source: string): string =>
  source
    .replaceAll(VARIABLE, '*')
    .split('/')
    .findLast((name) => !ANY_NAME.test(name)) ?? '';

/** Unlike git's, each pattern starts at the folder, and `!` also works below an ignored one. */
function ignorerOf(folder: string, text: string): (path: string) => boolean {
  const lines = text.split('\n').map((line) => line.trim());
  const rules = lines
    .filter((line) => /^[^#]/.test(line))
    .map((line) => ({
      ignores: !line.startsWith('!'),
      pattern: new Patterns().add(folder, posix.join('/', line.replace(/^!\s*/, ''), '.')),
    }));
  return (path) => rules.findLast(({ pattern }) => pattern.match(path, false))?.ignores === true;
}
