// Reads the targets that nx or Lerna runs, with those that they depend on.
import { basename, dirname, join, relative } from 'node:path';
import { wordSet } from '../../util/index.ts';
import { tasksOf } from '../rules/classes/tasks.ts';
import { valuesOf } from '../rules/classes/task-tools.ts';
import { fitsGlob, fitsName, isGlob } from '../rules/task-globs.ts';
import { hasUnknownPlugin, type Project, targetOf, TOOL_OPTIONS } from './nx-targets.ts';
import {
  findAbove,
  hasWord,
  isComputed,
  readData,
  tableOf,
  type TaskCall,
  type TaskStep,
  textsOf,
  UNREAD,
  unreadUnless,
  valueAt,
  valuesAfter,
} from './task-call.ts';
import { stepsOfGraph, type Task } from './task-graph.ts';
import {
  isPackageOf,
  jsonIn,
  type Listed,
  packageAround,
  packageIn,
  searchFolders,
  workspaceGlobs,
} from './workspace.ts';

const SUBCOMMANDS =
  wordSet(`add connect daemon exec format format:check format:write g generate graph
  import init list migrate release repair report reset show sync sync:check watch`);
/** Those of nx and Lerna themselves, spelled as `optionName` gives them. */
const OPTIONS =
  wordSet(`t target targets p project projects c configuration prod all exclude base head
  files uncommitted untracked parallel maxParallel nxBail skipNxCache skipRemoteCache verbose
  outputStyle tui cloud scope ignore since stream concurrency includeDependencies includeDependents
  private prefix watch`);
const OF_MANY = /^(?:run-many|affected(?::.*)?)$/;

interface Request {
  readonly targets: readonly string[];
  /** The names, globs or tags of projects. None means every project. */
  readonly patterns: readonly string[];
  readonly configuration?: string | undefined;
  /** It runs in only some of these projects, such as the affected ones. */
  readonly isGuess?: boolean;
}

export async function stepsOfNx(call: TaskCall): Promise<readonly TaskStep[]> {
  const { program, words, passedOn, reader } = call;
  const marker = await findAbove(call, ['nx.json', 'lerna.json']);
  if (marker === null || hasWord(/^--(?:commands?|args|cwd|script)$/, words)) return [];

  const root = dirname(marker);
  const projects = await projectsAt({ ...call, folder: root });
  const request = program === 'lerna' ? requestOfLerna(call) : requestOfNx(call, projects);
  if (request === null || request.targets.some(isComputed)) return [];

  const { targets, patterns, isGuess = false } = request;
  const [configuration = request.configuration] = valuesAfter(/^(?:-c|--configuration)$/, words);
  const nxJson = (await readData(join(root, 'nx.json'), reader)) ?? {};
  if ('extends' in nxJson && !String(nxJson['extends']).startsWith('nx/presets/')) return [];

  const run = {
    root,
    nxJson,
    configuration: words.includes('--prod') ? 'production' : configuration,
  };
  const excluded = valuesOf(/^--(?:exclude|ignore)(?:=|$)/, call.invocation.args);
  // A pattern with `!` takes back a part of what the others exclude.
  const surelyExcluded = hasWord(/^!/, excluded) ? [] : excluded;
  const fitting = projectsThatFit(patterns, projects);
  const owners = fitting.filter((one) => !surelyExcluded.some((glob) => isNamedBy(glob, one)));
  const isUnsure = isGuess || (patterns.length > 0 && owners.length === projects.length);
  const asked = owners.flatMap((owner) =>
    targets.map((name) => ({ owner, name, isGuess: isUnsure })),
  );

  // nx hands the options that it does not know to the target.
  const args = [...words.filter((word) => /^--(?:ui|browser)/.test(word)), ...passedOn];
  const dependencies = new Dependencies(projects);
  const ofProjects = stepsOfGraph(asked, ({ owner, name }) => {
    const { steps, dependsOn } = targetOf(owner, name, targets.includes(name) ? args : [], run);
    return { steps, dependsOn: dependsOn.flatMap((entry) => dependencies.tasksOf(entry, owner)) };
  });

  // A plugin may add projects that have neither a package.json nor a project.json.
  const mayRunOthers = program === 'nx' && fitting === projects && hasUnknownPlugin(nxJson);
  const ofOthers = targets.map((name) => ({ name, folder: root, lines: [UNREAD] }));
  const steps = mayRunOthers ? [...ofProjects, ...ofOthers] : ofProjects;
  return unreadUnless(words.every(isKnownWord), steps);
}

/** nx takes `--skip-nx-cache` for `--skipNxCache`, and `--no-tui` for `--tui=false`. */
const optionName = (word: string): string =>
  word
    .replace(/^--?(?:no-)?/, '')
    .replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase());

function isKnownWord(word: string): boolean {
  const name = optionName(word);
  // Only in a project's file is it checked where `outputPath` leads.
  return (
    !word.startsWith('-') || OPTIONS.has(name) || (TOOL_OPTIONS.has(name) && name !== 'outputPath')
  );
}

function requestOfLerna({ invocation, words }: TaskCall): Request {
  const scopes = valuesOf(/^--scope(?:=|$)/, invocation.args);
  return {
    targets: (tasksOf(invocation) ?? []).flatMap((task) => task.split(',')),
    patterns: hasWord(/^--include-/, words) ? [] : scopes,
    isGuess: hasWord(/^--(?:since|include-)/, words),
  };
}

function requestOfNx(
  { invocation, words, folder }: TaskCall,
  projects: readonly Project[],
): Request | null {
  const [first = '-', second = '-'] = words;
  if (first.startsWith('-') || SUBCOMMANDS.has(first)) return null;
  if (OF_MANY.test(first)) {
    const targets = (tasksOf(invocation) ?? []).map((task) => task.replace(/^affected:/, ''));
    const patterns = valuesOf(/^(?:--projects(?:=|$)|-p=?)/, invocation.args);
    return { targets, patterns, isGuess: first !== 'run-many' };
  }

  const [ofOption] = valuesAfter(/^(?:-p|--project)$/, words);
  const [inPath, ...parts] = first === 'run' ? second.split(':') : [second, ...first.split(':')];
  // After an option, the name of a project can't be told from the option's value.
  const named = [ofOption ?? inPath, ...words.slice(1)].flatMap((word) =>
    projects.filter(({ name }) => name === word || name.endsWith(`/${word}`)),
  );
  const around = (ofOption ?? second).startsWith('-') ? packageAround(projects, folder) : undefined;
  const patterns = [...named, ...(around ? [around] : [])].map(({ name }) => name);
  if (patterns.length === 0) return null;

  // In `build:web`, the last part belongs to the target's name or is a configuration.
  const targets = [...new Set([parts.join(':'), parts.slice(0, -1).join(':') || parts.join(':')])];
  const hasWholeName = named.some((one) => targetNamesOf(one).includes(parts.join(':')));
  if (hasWholeName || parts.length < 2) return { targets: targets.slice(0, 1), patterns };
  return { targets, patterns, configuration: parts.at(-1) };
}

/** Empty if they can't be listed. */
async function projectsAt({ folder: root, reader }: TaskCall): Promise<Project[]> {
  const globs = await workspaceGlobs({ folder: root, reader });
  const read = async (place: Listed): Promise<Project[]> => {
    const { folder } = place;
    const own = await jsonIn(place, 'project.json');
    if (own === null && folder !== root && !isPackageOf(root, globs, place)) return [];
    const found = await packageIn(place);
    if (own === null && folder === root && !('nx' in found.manifest)) return [];

    const configs = [...(own ? [own] : []), tableOf(found.manifest['nx'])];
    const [name = found.name || basename(folder)] = listedIn({ configs }, 'name');
    return [{ ...found, name, configs, path: relative(root, folder) }];
  };
  const folders = await searchFolders(root, [...globs, '**']);
  return (await Promise.all(folders.map(read))).flat();
}

const listedIn = ({ configs }: Pick<Project, 'configs'>, key: string): string[] =>
  configs.flatMap((config) => textsOf(config[key]));

const targetNamesOf = ({ configs, manifest }: Project): string[] =>
  [manifest['scripts'], ...configs.map((config) => config['targets'])].flatMap((targets) =>
    Object.keys(tableOf(targets)),
  );

const isNamedBy = (pattern: string, project: Project): boolean =>
  pattern.startsWith('tag:')
    ? listedIn(project, 'tags').includes(pattern.slice('tag:'.length))
    : fitsName(pattern, project.name) || (pattern.includes('/') && fitsGlob(pattern, project.path));

/** A pattern that can't be resolved means every project. */
function projectsThatFit(patterns: readonly string[], all: readonly Project[]): readonly Project[] {
  const found = patterns.map((pattern) => all.filter((one) => isNamedBy(pattern, one)));
  const isResolved = found.length > 0 && found.every((projects) => projects.length > 0);
  return isResolved ? [...new Set(found.flat())] : all;
}

class Dependencies {
  readonly #projects: readonly Project[];
  readonly #seenByTarget = new Map<string, Set<Project>>();

  constructor(projects: readonly Project[]) {
    this.#projects = projects;
  }

  /** An entry is `build`, `^build`, `api:build`, or a table with a target and its projects. */
  tasksOf(entry: unknown, owner: Project): Task<Project>[] {
    const [written = ''] = textsOf(valueAt(entry, 'target') ?? entry);
    const name = written.replace(/^\^/, '');
    const patterns = textsOf(valueAt(entry, 'projects'));
    const tasksIn = (owners: readonly Project[], target = name, isGuess = false): Task<Project>[] =>
      owners.flatMap((one) => {
        const isPattern = target.includes('*');
        const fits = (other: string): boolean => !isGlob(target) || fitsName(target, other);
        const names = isPattern ? targetNamesOf(one).filter(fits) : [target];
        return names.map((each) => ({ owner: one, name: each, isGuess }));
      });

    const isOfDependencies =
      name !== written ||
      valueAt(entry, 'dependencies') === true ||
      /^\{?dependencies/.test(patterns[0] ?? '');
    if (isOfDependencies) return tasksIn(this.#dependenciesOf(owner, name), name, true);
    if (patterns.length > 0 && !/^\{?self\}?$/.test(patterns.join()))
      return tasksIn(projectsThatFit(patterns, this.#projects));

    const [prefix, ...rest] = name.split(':');
    const others = this.#projects.filter((one) => one.name === prefix && rest.length > 0);
    return [...tasksIn([owner]), ...tasksIn(others, rest.join(':'))];
  }

  /**
   * What a project depends on, also through others, but for those that were found for the target
   * before. With a project.json, it may import any library without saying so.
   */
  #dependenciesOf(owner: Project, target: string): Project[] {
    const seen = this.#seenByTarget.get(target) ?? new Set();
    this.#seenByTarget.set(target, seen);

    // The loop also reaches the projects that it adds.
    const queue = [owner];
    for (const one of queue) {
      const implicit = listedIn(one, 'implicitDependencies').filter(
        (name) => !name.startsWith('!'),
      );
      const named = implicit.length === 0 ? [] : projectsThatFit(implicit, this.#projects);
      const isNeeded = (other: Project): boolean =>
        named.includes(other) ||
        one.needs.includes(String(other.manifest['name'])) ||
        (one.configs.length > 1 && !listedIn(other, 'projectType').includes('application'));
      for (const other of this.#projects) {
        if (other === one || seen.has(other) || !isNeeded(other)) continue;
        seen.add(other);
        queue.push(other);
      }
    }
    return queue.slice(1);
  }
}
