// Looks up the output paths and the programs that variables and settings choose for the tools of
// TOOL_READS.
import { dirname, join, relative, resolve } from 'node:path';
import { isAtOrBelow, namesOf, type Variables } from '../../util/index.ts';
import { fitsOnePlatform, loginFitsOnePlatform } from '../rules/environment/variable-tables.ts';
import { walkCommand } from '../rules/shell/command-walk.ts';
import { toolsOf } from '../rules/tools/needed-tools.ts';
import { COMPILERS, readsOf } from '../rules/tools/tool-reads.ts';
import { OWN_FOLDER, valuesIn } from '../rules/tools/setting-values.ts';
import type { ToolChoice } from '../rules/tools/tool-entry.ts';
import { withoutComments } from '../rules/tools/tool-settings.ts';
import { withParents } from '../../platform/with-parents.ts';
import { realPathOf, type SmallFileReader } from '../../platform/small-file-reader.ts';
import { settingsPaths } from './user-settings.ts';
import {
  stayForChange,
  type JobFolders,
  type ReasonToStay,
  whatItChanges,
} from '../outside-files.ts';
import type { ToolCall } from './tool-calls.ts';

const FILES_MAX = 64;
const PROGRAMS_MAX = 16;
const TEXTS_MAX = 3;
const LEADS_OUT = /^[~/]|^(?:[^*]*\/)?\.\.(?:\/|$)/;
const TEMPORARY = /^(?:\/private)?\/(?:tmp|var\/tmp|var\/folders|dev\/shm)\//;
/**
 * Matches strings as well as comments, so that a URL or a glob within a string is not taken for a
 * comment.
 */
const STRING_OR_COMMENT =
  /"(?:[^"\\\n]|\\.){0,1024}"|'[^'\n]{0,1024}'|(?<![^\s,{])(\/\/.*|#.*|\/\*[^]*?(?:\*\/|$))/g;

interface ReadContext {
  readonly reader: SmallFileReader;
  readonly env: Variables;
  /** The real paths of the synced folders. */
  readonly roots: readonly string[];
}

type Calls = Omit<ReadContext, 'roots'> & { readonly calls: readonly ToolCall[] };
type IsSet = (variable: string) => boolean;

interface Chosen {
  readonly value: string;
  /**
   * The name of the variable, or the absolute path of the file, that gave the value. Empty for a
   * default.
   */
  readonly by: string;
  /** The folder at which the value begins, if it is a relative path. */
  readonly from: string;
}

const isIn = (roots: readonly string[], path: string): boolean =>
  roots.some((root) => isAtOrBelow(root, path));

/**
 * Finds what a command changes outside the project through its tools' settings, its makefiles and
 * its scripts.
 */
export async function whatToolsChange(
  place: JobFolders,
  { calls, reader, env }: Calls,
): Promise<ReasonToStay | null> {
  const texts = await outputsOutside(calls, place.cwd, { reader, env, roots: place.roots });
  if (texts.length > 0) return stayForChange(texts.slice(0, TEXTS_MAX).join('; '));
  const files = calls.flatMap(({ folder, changes = [] }) => {
    const removed = changes.filter(({ access }) => access === 'remove').map(({ path }) => path);
    const isScratch = (path: string): boolean =>
      TEMPORARY.test(path) && (/[*…]/.test(path) || removed.some((one) => isAtOrBelow(one, path)));
    // Scripts compute many paths, so a path counts only if it is known to lead out of the script's
    // folder.
    const known = changes.filter(
      ({ path, access }) => access === 'owner' || (LEADS_OUT.test(path) && !isScratch(path)),
    );
    const from = relative(place.cwd, folder);
    return known.map((file) =>
      /^[~/…]/.test(file.path) ? file : { ...file, path: join(from, file.path) },
    );
  });
  return whatItChanges(place, { files, doubt: null });
}

async function outputsOutside(
  calls: readonly ToolCall[],
  cwd: string,
  context: ReadContext,
): Promise<string[]> {
  const texts = new Map<string, string>();
  for (const call of calls) {
    for (const choice of readsOf(call.program, call.operands[0]).flatMap(
      ({ outputs = [] }) => outputs,
    )) {
      const env = { ...context.env, ...call.variables };
      const isSet = (name: string): boolean => (env[name] ?? '') !== '';
      for (const { value, by, from } of await chosenFor(choice, call, { ...context, env }, isSet)) {
        const path = expandPath(value, call.folder, env);
        const place = path === null ? null : resolve(from, path);
        if (place === null || texts.has(place) || isAtOrBelow('/dev', place)) continue;
        if (isIn(context.roots, await realPathOf(place))) continue;
        const shown = isIn(context.roots, by) ? relative(cwd, by) : by;
        const why = by === '' ? '' : ` (set by ${namesOf([shown])})`;
        texts.set(place, `${call.name} writes to ${namesOf([place])}${why}, outside the project`);
      }
    }
  }
  return [...texts.values()];
}

/**
 * Expands the beginning of a path as a shell or the tool would.
 * @returns null if that beginning is unknown
 */
function expandPath(value: string, folder: string, env: Variables): string | null {
  const path = value
    .replace(OWN_FOLDER, './')
    .replace(/^\$\{sourceParentDir\}/, '..')
    .replace(/^\{cargo-cache-home\}/, '${CARGO_HOME:-~/.cargo}')
    .replace(/^\$\{configDir\}/, () => folder)
    .replace(/^\$\{(?:user\.home|System\.\w+[([]["']user\.home["'][)\]])\}/, '~')
    .replace(
      /^\$(?:p?env)?(?:[{(](?:env\.)?(\w+)(?::-([^}]*))?[})]|(\w+))/,
      (all, name?: string, other?: string, bare?: string) =>
        env[name ?? bare ?? ''] || (other ?? all),
    )
    .replace(/^~(?=\/|$)/, () => env['HOME'] ?? '$');
  return /^[$`]|\0/.test(path) ? null : path;
}

export interface Programs {
  readonly tools: readonly string[];
  /**
   * Those of `tools` that are named only by variables which a node of another platform does not
   * get.
   */
  readonly ofPlatform: readonly string[];
}

/**
 * Finds the compilers and compiler wrappers that these calls run because a variable or a project
 * setting names them. The `named` variables are sent to nodes of any platform. Others are sent only
 * if `login` has another value.
 */
export async function programsChosen(
  { calls, ...asked }: Calls,
  root: string,
  { named, login }: Readonly<Record<'named' | 'login', Variables>>,
): Promise<Programs> {
  const roots = [root];
  const everywhere = new Set<string>();
  const ofPlatform = new Set<string>();
  for (const call of calls) {
    const choices = [
      ...readsOf(call.program, call.operands[0]).flatMap(({ programs = [] }) => programs),
      ...COMPILERS.filter(({ variables = '' }) => call.taken.has(variables)),
    ];
    if (choices.length === 0) continue;
    const known = Object.entries(call.variables).filter(([, value]) => !value.includes('$'));
    const given = { ...named, ...Object.fromEntries(known) };
    const env = { ...asked.env, ...given };
    const isSent = (name: string): boolean => name in env;
    for (const choice of choices) {
      for (const { value, by } of await chosenFor(choice, call, { ...asked, env, roots }, isSent)) {
        if (by.startsWith('/') && !isIn(roots, by)) continue;
        const fitsOne = env[by] === login[by] ? loginFitsOnePlatform : fitsOnePlatform;
        const isPlatformOnly =
          !by.startsWith('/') && !Object.hasOwn(given, by) && fitsOne(by, value);
        for (const tool of programsIn(value)) (isPlatformOnly ? ofPlatform : everywhere).add(tool);
      }
    }
  }
  const tools = [...new Set([...everywhere, ...ofPlatform])].slice(0, PROGRAMS_MAX);
  return { tools, ofPlatform: tools.filter((tool) => !everywhere.has(tool)) };
}

/**
 * `ccache gcc -m32` runs two programs. CMake puts `;` between words. A relative path is a file of
 * the project.
 */
function programsIn(value: string): string[] {
  const argv = value.match(/[^\s;]+/g) ?? [];
  const { invocations } = walkCommand({ kind: 'argv', argv }, { scripts: () => null });
  const paths = invocations
    .map((one) => one.argv[0]?.text ?? '')
    .filter((path) => /^\/[^\0]*$/.test(path));
  return [...toolsOf(invocations), ...paths];
}

async function chosenFor(
  choice: ToolChoice,
  call: ToolCall,
  context: ReadContext,
  isSet: IsSet,
): Promise<Chosen[]> {
  const { onlyForWords, onlyWithFiles, overridingOption, variables, defaultValue } = choice;
  const words = call.words.join(' ');
  if (onlyForWords?.test(words) === false || overridingOption?.test(words) === true) return [];
  const by = variables?.split(' ').find(isSet);
  const found =
    by === undefined
      ? await inFiles(choice, call, context)
      : [{ value: context.env[by] ?? '', by, from: call.folder }];
  if (found.length === 0)
    return defaultValue === undefined ? [] : [{ value: defaultValue, by: '', from: call.folder }];
  if (onlyWithFiles === undefined) return found;
  for (const folder of withParents(call.folder).filter((one) => isIn(context.roots, one))) {
    for (const [name, mark] of Object.entries(onlyWithFiles)) {
      const text = await context.reader.text(join(folder, name));
      if (text !== null && mark.test(text)) return found;
    }
  }
  return [];
}

/**
 * Reads a choice from the nearest settings file. A tool that also has user settings reads on until
 * it finds a value: in all folders above, and then in the user's files.
 */
async function inFiles(
  choice: ToolChoice,
  { folder, words: all }: ToolCall,
  context: ReadContext,
): Promise<Chosen[]> {
  const { reader, env, roots } = context;
  const { files = '', fileOption, user, finds, inherits, members } = choice;
  if (finds === undefined) return [];
  const names = files.match(/\S+/g) ?? [];
  const words = all.join(' ');
  const seen = new Set<string>();
  /**
   * Reads the files as one text.
   * @returns null if none of them exists, or if they were read already
   */
  const read = async (paths: readonly string[], from: string): Promise<Chosen[] | null> => {
    const texts = await Promise.all(paths.map((path) => reader.text(path)));
    const by = paths[texts.findLastIndex((text) => text !== null)];
    if (by === undefined || seen.has(by) || seen.size >= FILES_MAX) return null;
    seen.add(by);
    const text = withoutComments(texts.join('\n')).replace(
      STRING_OR_COMMENT,
      (one, comment?: string) => (comment ? '' : one),
    );
    const values = typeof finds === 'function' ? finds(text, words) : valuesIn([finds], text);
    const found = values.slice(0, FILES_MAX).map((value) => ({ value, by, from }));
    const named = (pattern?: RegExp): string[] =>
      pattern ? valuesIn([pattern], text).slice(0, FILES_MAX) : [];
    for (const path of named(inherits).toReversed())
      if (found.length === 0) found.push(...(await at(resolve(from, path))));
    for (const path of named(members)) found.push(...(await at(resolve(from, path))));
    return found;
  };
  /** @param place a file, maybe without its extension, or its folder */
  const at = async (place: string): Promise<Chosen[]> => {
    for (const path of [place, `${place}.json`, join(place, names[0] ?? '')]) {
      const found = await read([path], dirname(path));
      if (found !== null) return found;
    }
    return [];
  };
  const given = fileOption?.exec(words)?.[1];
  if (given !== undefined) return at(resolve(folder, given));
  for (const above of withParents(folder).filter((one) => user !== undefined || isIn(roots, one))) {
    for (const name of names) {
      const paths = name.split('+').map((one) => join(above, one));
      const found = await read(paths, above);
      if (found !== null && (found.length > 0 || user === undefined)) return found;
    }
  }
  for (const path of user === undefined ? [] : settingsPaths(user, env)) {
    const found = await read([path], files.includes('/') ? resolve(path, '../..') : folder);
    if (found !== null) return found;
  }
  return [];
}
