import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { matchesPath, pathPattern } from '../../util/index.ts';
import { DEPENDENCY_LIST, MakeVariables, namesInList } from '../rules/recipes/makefile.ts';
import type { Caller, ToolCall } from './tool-calls.ts';

export const INCLUDES_MAX = 64;
const INCLUDE = /^ *[-s]?include[ \t]+(?![ \t]*[:?+]*=|[ \t]*:)((?:\\\n|.)*)/m;
const IMPORT = /^(import|mod)\??(?:[ \t]+[\w-]+)?[ \t]+x?["']([^"'\n]+)["']/gm;
const GLOB = /[*?[]/;

export type FileSearch = Pick<Caller, 'reader' | 'env'>;

interface Expanded {
  readonly text: string;
  /** The absolute paths of the included files that exist. */
  readonly includes: readonly string[];
}

export const includedPath = (folder: string, name: string, { env }: FileSearch): string =>
  resolve(
    folder,
    name.replace(/^(?:~|\$HOME|\$\{HOME\})(?=\/|$)/, () => env['HOME'] ?? homedir()),
  );

/** Puts each included file after its `include`. A name that can't be known is left out. */
export async function withIncludes(
  own: string,
  call: Pick<ToolCall, 'folder' | 'operands'> & Partial<Pick<ToolCall, 'variables'>>,
  search: FileSearch,
): Promise<Expanded> {
  if (!INCLUDE.test(own)) return { text: own, includes: [] };

  const variables = new MakeVariables({ ...search.env, ...call.variables });
  const pieces: string[] = [];
  const includes: string[] = [];
  let piecesAssigned = 0;

  function namesIn(list: string): string[] {
    const written = namesInList(list.replaceAll('\\\n', ' ').replace(/#.*/, ''));
    let names = written.filter((name) => !DEPENDENCY_LIST.test(name)).join(' ');
    if (names.includes('$')) {
      variables.assignAll([...pieces.slice(piecesAssigned), ...call.operands].join('\n'));
      piecesAssigned = pieces.length;
      names = variables.expand(names).text.replaceAll(/\$\(wildcard ([^()]*)\)/g, '$1');
    }
    // The arguments of another function are no names.
    const known = namesInList(names.replace(/\$[({][\w-]+ .*/, '$'));
    return known.filter((name) => !name.includes('$') && !DEPENDENCY_LIST.test(name));
  }

  async function add(text: string, outer: readonly string[]): Promise<void> {
    for (const [at, piece] of text.split(INCLUDE).entries()) {
      const isList = at % 2 === 1;
      pieces.push(isList ? `include ${piece}` : piece);
      for (const name of isList ? namesIn(piece).slice(0, INCLUDES_MAX) : []) {
        for (const path of await pathsFitting(includedPath(call.folder, name, search), search)) {
          if (outer.includes(path) || includes.length >= INCLUDES_MAX) continue;
          const included = await search.reader.text(path);
          if (included === null) continue;
          includes.push(path);
          await add(included, [...outer, path]);
        }
      }
    }
  }

  await add(own, []);
  return { text: pieces.join('\n'), includes };
}

async function pathsFitting(glob: string, search: FileSearch): Promise<string[]> {
  // The name of the project's folder may have the signs of a glob.
  if (!GLOB.test(glob) || (await search.reader.exists(glob))) return [glob];

  const last = glob.slice(glob.lastIndexOf('/') + 1);
  const pattern = pathPattern(last);
  const paths: string[] = [];
  for (const folder of await pathsFitting(dirname(glob), search)) {
    const names = GLOB.test(last) ? (await search.reader.names(folder)).toSorted() : [last];
    const fitting = names.filter(
      (name) => name === last || (!name.startsWith('.') && matchesPath(pattern, [name])),
    );
    paths.push(...fitting.slice(0, INCLUDES_MAX).map((name) => join(folder, name)));
  }
  return paths.slice(0, INCLUDES_MAX);
}

/** The imports come last, since the file's own first recipe is the default. Modules are not read. */
export async function withImports(path: string, search: FileSearch): Promise<Expanded> {
  const texts: string[] = [];
  const includes: string[] = [];
  // The loop also reaches the files that it adds.
  const imported = new Set([path]);
  for (const file of imported) {
    const text = (await search.reader.text(file)) ?? '';
    texts.push(text);
    for (const [, keyword, name = ''] of text.matchAll(IMPORT).take(INCLUDES_MAX)) {
      const other = includedPath(dirname(file), name, search);
      if (includes.length >= INCLUDES_MAX || !(await search.reader.exists(other))) continue;
      includes.push(other);
      if (keyword === 'import') imported.add(other);
    }
  }
  return { text: texts.join('\n'), includes };
}
