// Finds a command's tools and versions here, and what they need from outside the project, as
// TOOL_READS lists it.
import { basename, dirname, join, relative, resolve } from 'node:path';
import { escapeControls, familyOf, isAtOrBelow, namesOf } from '../../util/index.ts';
import type { NamedFile } from '../rules/line-needs.ts';
import { readsOf, SSH_ADDRESS } from '../rules/tools/tool-reads.ts';
import { pathsIn } from '../rules/tools/setting-values.ts';
import type { Files, Manifest, Search, ToolReads } from '../rules/tools/tool-entry.ts';
import type { PlacementRequest, StaysHere } from '../rules/placement-request.ts';
import { withParents } from '../../platform/with-parents.ts';
import { SETTING_CHARS_MAX, SETTINGS_MAX, type ToolSettings } from '../../protocol/jobs.ts';
import { settingsPaths, readSettings, settingsIn } from './user-settings.ts';
import { filesOutside, type JobFolders, type ReasonToStay } from '../outside-files.ts';
import type { ToolCall } from './tool-calls.ts';
import { STORES, type CallContext } from './tool-stores.ts';
import { CONTAINER_CLIENTS, USER_SWITCHERS } from '../rules/environment/server-tools.ts';
import type { Invocation } from '../rules/shell/command-walk.ts';
import type { ViewNeeds } from '../../protocol/sync/tree-session.ts';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import type { ToolCaller } from '../../platform/machine/tool-versions.ts';
import { pinSatisfied } from '../rules/tools/compatible-versions.ts';
import { NO_ACCESS, whenThere } from '../../platform/if-there.ts';
import { userFiles } from '../../platform/user-files.ts';
import { exportedFunctions } from '../../protocol/inherited-variables.ts';

type Manifests = NonNullable<ToolReads['manifests']>;

const MANIFESTS_MAX = 256;
const TEXTS_MAX = 3;
const LEADS_OUT = /^\/|(?:^|\/)\.\.(?:\/|$)/;

export interface Caller extends Pick<CallContext, 'reader' | 'env' | 'machine'> {
  readonly calls: readonly ToolCall[];
}

/**
 * Why a command must stay here: its arguments name files outside the project, or its tools need
 * such files.
 */
export async function whatIsOutside(
  place: JobFolders,
  files: readonly NamedFile[],
  by: Caller,
): Promise<StaysHere | null> {
  const named = await filesOutside(place, files);
  const texts = named.length > 0 ? [`it names ${namesOf(named)}, outside the project`] : [];
  texts.push(...(await toolNeeds(place, by)));
  if (texts.length === 0) texts.push(...(await foldersOutside(place, by)));
  return texts.length === 0 ? null : { code: 'files', text: texts.join('; ') };
}

const LOCKERS =
  /^(?:flock|lockf|lockfile(?:-create)?|dotlockfile|setlock|shlock|lockrun|lckdo|with-lock-ex|run-(?:this-)?one|sem)$/;
/**
 * Options of other programs that take a lock, and calls in the text after `python -c` and the like.
 */
const LOCKING =
  /^chpst (?:.* )?-[lL]|^parallel (?:.* )?--(?:semaphore|id)|^\S+ (?:-\S+ )*-[cer] [^]*\b(?:(?:flock|lockf|FileLock)\(|LOCK_EX)/;

/**
 * Finds a call that takes a file lock. On another node, that lock would not exclude processes on
 * this machine.
 */
export function whatLocks({ calls }: Caller): ReasonToStay | null {
  const call = calls.find(
    ({ program, words }) => LOCKERS.test(program) || LOCKING.test([program, ...words].join(' ')),
  );
  if (call === undefined) return null;
  const text = `${escapeControls(call.name)} takes a lock, which holds only on one machine`;
  return {
    reason: { code: 'files', text },
    warningFor: (node) => `on ${node} it excludes no command that runs here`,
  };
}

/** Finds folders outside the project in which a makefile's recipe or a script runs a tool. */
async function foldersOutside(place: JobFolders, { calls }: Caller): Promise<string[]> {
  const tools = calls.filter(
    ({ program, folder }) => folder !== place.cwd && readsOf(program).length > 0,
  );
  const folders = tools.map(({ folder }): NamedFile => ({
    path: relative(place.cwd, folder),
    access: 'search',
  }));
  const found = await filesOutside(place, folders);
  return found.length === 0
    ? []
    : [`it runs a tool in ${namesOf([...new Set(found)])}, outside the project`];
}

async function toolNeeds(
  { roots, cwd }: JobFolders,
  { calls, reader, env, machine }: Caller,
): Promise<string[]> {
  const isInProject = (path: string): boolean => roots.some((root) => isAtOrBelow(root, path));
  const context: CallContext = {
    reader,
    env,
    machine,
    isInProject,
    readsText: ({ name }, path) => `${name} reads ${relative(cwd, path)}, outside the project`,
    agentText: (what) =>
      env['SSH_AUTH_SOCK'] ? `${what}, with a key in the ssh agent of this machine` : null,
  };
  const followManifest = manifestWalk({ roots, cwd }, context);
  const seen = new Set<string>();
  const checks: Promise<string | null>[] = [];
  for (const call of calls) {
    const address =
      call.program === 'git' ? call.operands.find((word) => SSH_ADDRESS.test(word)) : undefined;
    if (address !== undefined)
      checks.push(Promise.resolve(context.agentText(`git reaches ${address} by ssh`)));
    const key = `${call.name} ${call.operands[0]} ${call.folder}`;
    if (seen.has(key) || !isInProject(call.folder)) continue;
    seen.add(key);
    for (const { above = [], manifests: named = {}, store } of readsOf(
      call.program,
      call.operands[0],
    )) {
      checks.push(...above.map((search) => foundAbove(search, call, context)));
      for (const folder of withParents(call.folder).filter(isInProject)) {
        checks.push(
          ...Object.entries(named).map(([name, one]) => followManifest(folder, name, one, named)),
        );
      }
      if (store !== undefined) checks.push(STORES[store](call, context));
    }
  }
  const texts = (await Promise.all(checks)).filter((text) => text !== null);
  // Several tools may read the same file.
  const distinct = new Map(
    texts.toReversed().map((text) => [text.replace(/^\S+ reads /, ''), text]),
  );
  const first = [...distinct.values()].toReversed().slice(0, TEXTS_MAX);
  return first.map((text) => escapeControls(text));
}

/**
 * Finds a config file above the project, as the tool would. It is ignored if the project has an
 * identical one, as a linked git work tree does.
 * The search ends in a folder that has a file of `until`, and the variable `unless` turns it off.
 * With `like`, a file has the form of those user settings, and counts only if it can change a
 * result.
 */
async function foundAbove(
  search: Search,
  call: ToolCall,
  context: CallContext,
): Promise<string | null> {
  const { finds, until = finds, like, unless } = search;
  const { reader, env, isInProject, readsText } = context;
  if (unless !== undefined && env[unless]) return null;
  const filesIn = async (
    folder: string,
    files: Files,
  ): Promise<{ path: string; text: string }[]> => {
    const read = Object.entries(files).map(async ([name, mark]) => {
      const path = join(folder, name);
      const text = await reader.text(join(folder, name));
      return text !== null && mark.test(text) ? [{ path, text }] : [];
    });
    return (await Promise.all(read)).flat();
  };
  const compared = like === undefined ? [] : settingsPaths(like, env);
  const own = new Set<string>();
  for (const folder of withParents(call.folder)) {
    for (const { path, text } of await filesIn(folder, finds)) {
      if (isInProject(path)) own.add(text);
      if (isInProject(path) || compared.includes(path)) continue;
      const counts =
        like === undefined ||
        settingsIn(like, text, { ...context, words: wordsOf([call]) }).size > 0;
      if ((counts && !own.has(text)) || (await reader.isTruncated(path)))
        return readsText(call, path);
    }
    if ((await filesIn(folder, until)).length > 0) break;
  }
  return null;
}

/**
 * Reads each manifest once, and those that it leads to in the project, such as the members of a
 * workspace.
 */
function manifestWalk(project: JobFolders, { reader, isInProject, agentText }: CallContext) {
  const seen = new Set<string>();
  /**
   * @returns the first thing that these manifests need and that is not synced; null if there is
   *   none
   */
  return async function follow(
    folder: string,
    name: string,
    manifest: Manifest,
    all: Manifests,
  ): Promise<string | null> {
    const file = join(folder, name);
    const text = await reader.text(file);
    if (text === null || seen.has(file) || seen.size >= MANIFESTS_MAX) return null;
    seen.add(file);
    const shown = relative(project.cwd, file);
    const paths = pathsIn(manifest, text).slice(0, MANIFESTS_MAX);
    // `../packages/*` stands for its folder.
    const leading = paths
      .map((path) => path.replace(/\/[^/]*\*.*$/, ''))
      .filter((path) => LEADS_OUT.test(path));
    const named = leading.flatMap((path) => withEndings(path, name));
    const files = named.map((path): NamedFile => ({ path, access: 'search' }));
    const outside = await filesOutside({ ...project, cwd: folder }, files);
    if (outside.length > 0) return `${shown} names ${namesOf(outside)}, outside the project`;
    const agent = agentText(`${shown} names a git repository by ssh`);
    if (agent !== null && manifest.ssh?.test(text) === true) return agent;
    // In a folder that is named, the manifest `leadsTo` is read. With `namesFiles`, a path may be a
    // manifest itself.
    const { leadsTo = name } = manifest;
    const inner = paths.map(async (path) => {
      const place = resolve(folder, path);
      if (!isInProject(place)) return [];
      const places = path.endsWith('/*')
        ? (await reader.names(dirname(place))).map((one) => join(dirname(place), one))
        : [place];
      const next = places
        .slice(0, MANIFESTS_MAX)
        .map((one) => follow(one, leadsTo, all[leadsTo] ?? manifest, all));
      const itself = manifest.namesFiles ? withEndings(place, name) : [];
      return Promise.all([
        ...next,
        ...itself.map((one) => follow(dirname(one), basename(one), manifest, all)),
      ]);
    });
    return (await Promise.all(inner)).flat().find((found) => found !== null) ?? null;
  };
}

/** `extends` in a tsconfig.json may leave out the file's extension. */
const withEndings = (path: string, manifest: string): string[] =>
  manifest.startsWith('tsconfig') && !path.endsWith('.json') ? [path, `${path}.json`] : [path];

/**
 * The words that can choose among settings: the subcommand, which may be an alias, and the target.
 */
function wordsOf(calls: readonly ToolCall[]): string[] {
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
    readsOf(call.program).flatMap(({ settings = [] }) => settings);
  const all = [...new Set(calls.flatMap(settingsOf))].filter(
    (settings) =>
      root === null || !settingsPaths(settings, env).some((place) => isAtOrBelow(root, place)),
  );
  return Promise.all(
    all.map((settings) => {
      const words = wordsOf(calls.filter((call) => settingsOf(call).includes(settings)));
      return readSettings(settings, { env, machine, words }, reader);
    }),
  );
}

/**
 * Whether a call fails in a view: it needs other accounts, or may bypass the container wrappers on
 * the PATH.
 */
const failsInView = ({ name, onPath, hasOwnSearchPath }: Invocation): boolean =>
  USER_SWITCHERS.includes(name) ||
  (CONTAINER_CLIENTS.includes(name) && !onPath && !hasOwnSearchPath);

/**
 * Finds the programs of a command that don't work in a view.
 * @param required tools that the submitter requires
 * @param own what the command's words and package scripts run
 * @param all also what its makefiles and shell scripts run
 */
export function viewNeedsOf(
  required: readonly string[],
  own: readonly Invocation[],
  all: readonly Invocation[],
): ViewNeeds {
  const certain =
    required.find((tool) => USER_SWITCHERS.includes(tool)) ?? own.find(failsInView)?.name;
  const program = certain ?? all.find(failsInView)?.name;
  return {
    containers: all.some(({ name }) => CONTAINER_CLIENTS.includes(name)),
    ...(program === undefined
      ? {}
      : { without_view: { program, is_certain: certain !== undefined } }),
  };
}

interface ToolLookup {
  readonly probe: Pick<NodeProbe, 'toolsOf'>;
  readonly caller: ToolCaller;
  /** The root of the project whose files are synced; null if none are. */
  readonly root: string | null;
}

/**
 * Finds a command's tools and their versions with its caller's PATH. Tools in the project are
 * synced with it, so other nodes needn't have them.
 * @param wanted `tools`, and those that the job requires by name
 */
export async function toolsAsCalled(
  tools: readonly string[],
  wanted: readonly string[],
  { probe, caller, root }: ToolLookup,
): Promise<Pick<PlacementRequest, 'tools' | 'toolsHere' | 'versionsHere' | 'pins'>> {
  const { env, cwd } = caller;
  // An empty entry of PATH means the current directory. For its hooks, git adds a folder with a
  // copy of itself.
  const path = env['PATH']
    ?.split(':')
    .flatMap((entry) => (entry === env['GIT_EXEC_PATH'] ? [] : resolve(cwd, entry)));
  const withPath =
    path === undefined ? caller : { ...caller, env: { ...env, PATH: path.join(':') } };
  const found = await probe.toolsOf(wanted, withPath);
  const versionsHere = Object.fromEntries([...found].map(([name, { version }]) => [name, version]));
  // A shell that the command starts, as xargs and parallel do, finds the caller's exported
  // functions, too.
  const functions = exportedFunctions(env);
  const needed = new Set(
    tools.filter((name) => found.has(name) || !Object.hasOwn(functions, name)),
  );
  const isSent = async (file: string): Promise<boolean> =>
    (await whenThere(userFiles.realpath(file), NO_ACCESS))?.startsWith(`${root}/`) === true;
  for (const [name, { path: file, version }] of found) {
    if (root === null || file === null || !needed.has(name)) continue;
    if (await isSent(file)) needed.delete(name);
    else if (name === 'python' && (await isSent(dirname(file)))) {
      // A virtualenv's `python` links to an interpreter that the other node needs too, but may have
      // only as `python3`.
      needed.delete(name);
      needed.add('python3');
      versionsHere['python3'] = version;
    }
  }
  // If this machine runs the command with another version than the project pins, so may any node.
  const pinOf = (name: string): string =>
    (Object.hasOwn(caller.pins, name) && caller.pins[name]) || '';
  const overruled = [...found]
    .filter(([name, { version }]) => !pinSatisfied(pinOf(name), version, name))
    .map(([name]) => familyOf(name));
  const pins = Object.entries(caller.pins).filter(([name]) => !overruled.includes(familyOf(name)));
  return {
    tools: [...needed],
    toolsHere: [...found.keys()],
    versionsHere,
    pins: Object.fromEntries(pins),
  };
}
