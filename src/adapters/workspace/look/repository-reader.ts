import { dirname, isAbsolute } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { bytesOfText, isUtf8, textOfBytes } from '../../../base/byte-text.ts';
import { escapeControls } from '../../../base/escape.ts';
import { err, ok, type Result } from '../../../base/result.ts';
import { type GitSetting, parseGitConfig, parseGitConfigList } from '../../../core/workspace/git-config.ts';
import { ifThere, UNSEEN } from '../../../host/if-there.ts';
import { below, shownPath } from '../../../wire/tree-path.ts';
import { lookThroughLinks, readByteText, readIgnoreFile, resolveLinks } from '../files/byte-files.ts';
import { mayBeSince } from '../files/disk-clock.ts';
import { createGit, type Git } from '../git/command.ts';
import { filterNotice, filtersInUse } from '../git/filters.ts';
import { pathsInIndex, readGitIndex } from '../git/index-file.ts';
import { type GitPlaces, gitPlacesOf } from '../git/places.ts';
import { Patterns } from '../patterns/ignore-matcher.ts';
import { patternsBelow } from '../patterns/patterns-below.ts';
import { isSameStamp, type Stamp } from './disk-facts.ts';
import { NO_GIT, PathSet, type Repository } from './scope.ts';

/** If git could not be asked, it is tried again after this time. One that hangs costs a minute each time. */
const RETRY_MS = 300_000;
const TRUE = /^(?:true|yes|on|1)$/i;

type Environment = Readonly<Record<string, string>>;

/** The files from which something was read, to tell whether reading it again would give the same. */
class Sources {
  readonly #stamps = new Map<string, Stamp | null>();
  readonly #beganMs = Date.now();
  #untilMs = Infinity;

  /** Notes the file's stamp, and returns its path. If it changed since the reading began, or just before, nothing is taken for the same. */
  add(file: string): string {
    const stat = lookThroughLinks(file);
    this.#stamps.set(file, stat);
    if (stat !== null && mayBeSince(stat.ctimeMs, this.#beganMs) && stat.ctimeMs < Date.now() + RETRY_MS)
      this.#untilMs = 0;
    return file;
  }

  /** Has the reading tried again after a while, since it failed. */
  expire(): void {
    this.#untilMs = Math.min(this.#untilMs, Date.now() + RETRY_MS);
  }

  areSame(): boolean {
    for (const [file, stamp] of this.#stamps) {
      const stat = lookThroughLinks(file);
      if (stat === null ? stamp !== null : !isSameStamp(stamp, stat)) return false;
    }
    return Date.now() < this.#untilMs;
  }
}

/** The work tree in which a folder lies. `names` lead from its top down to that folder. */
interface WorkTree {
  readonly top: string;
  readonly places: GitPlaces;
  readonly names: readonly string[];
}

interface Settings {
  readonly tree: WorkTree;
  readonly git: Git;
  readonly all: readonly GitSetting[];
  /** Why git could not be asked for them; else null. */
  readonly failure: string | null;
  readonly sources: Sources;
}

/** Reads what one repository of the user says about its files. Git is started only when its settings have changed. */
export class RepositoryReader {
  readonly #folder: string;
  readonly #absolute: string;
  readonly #env: Environment;
  #settings: Settings | null = null;
  #sources: Sources | null = null;
  #last: Repository | null = null;

  constructor(root: string, folder: string, env: Environment) {
    this.#folder = folder;
    this.#absolute = folder === '' ? root : `${root}/${folder}`;
    this.#env = env;
  }

  /** Returns null unless the folder is the top of a work tree, or `isPart` says that git's rules hold in it anyway. */
  async read(isPart: boolean): Promise<Repository | null> {
    const tree = workTreeOf(this.#absolute, isPart);
    if (tree === null) return isPart ? this.#keep({}) : null;
    if (!isDeepStrictEqual(tree, this.#settings?.tree) || this.#settings?.sources.areSame() !== true) {
      this.#sources = null;
      this.#settings = await settingsOf(tree, this.#env);
    }
    if (this.#sources?.areSame() === true) return this.#last;
    const sources = new Sources();
    const repository = await this.#readAnew(this.#settings, sources);
    this.#sources = sources;
    return repository;
  }

  async #readAnew(settings: Settings, sources: Sources): Promise<Repository> {
    const name = this.#folder === '' ? 'the repository' : shownPath(this.#folder);
    const without = (why: string): string => `${name}: ${why}; its files were listed without git`;
    const { tree, all, failure } = settings;
    const rules = rulesAround(settings, sources);
    const excludes = rules.flatMap(([depth, text]) => patternsBelow(text, tree.names.slice(depth))).join('\n');
    if (hasWorkTreeElsewhere(tree, all)) {
      const why = 'the work tree of its repository is another folder (core.worktree)';
      return this.#keep({ excludes, notices: [`${without(why)}, and .git stays here`] });
    }
    const tracked = await trackedIn(settings, sources);
    const paths = tracked.ok ? tracked.value : [];
    if (paths.length === 0 && isIgnoredAround(tree, rules)) {
      const why = 'its folder is ignored by the repository around it';
      return this.#keep({ notices: [`${without(why)}, and .git stays here`] });
    }
    const storage = valueOf(all, 'extensions.refstorage') ?? 'files';
    const isPartial = all.some(({ key }) => /^(?:extensions\.partialclone|remote\..*\.promisor)$/i.test(key));
    const isTop = tree.names.length === 0;
    const isCarried = isTop && tracked.ok && storage === 'files';
    const notices = [
      failure !== null && without(failure),
      !tracked.ok && `${name}: ${tracked.error}; .git stays here`,
      isTop && storage !== 'files' && `${name}: its refs are kept as ${shownPath(storage)}; .git stays here`,
      isCarried && isPartial && `${name} is a partial clone: objects that are missing here are missing there`,
    ].filter((notice) => notice !== false);
    const filters = isCarried ? filtersInUse(all, this.#absolute, paths) : [];
    if (isCarried) sources.add(below(this.#absolute, '.gitattributes'));
    const standing = isTop ? (filters.length === 0 ? [] : [filterNotice(filters)]) : [noticeOfPart(tree.top)];
    const foldsCase = TRUE.test(valueOf(all, 'core.ignorecase') ?? '');
    const fromRoot = this.#folder === '' ? paths : paths.map((path) => below(this.#folder, path));
    return this.#keep({ excludes, foldsCase, isCarried, notices, standing }, fromRoot);
  }

  /** Returns the last repository again if it is equal. Git rewrites its index often without a change of its paths. */
  #keep(found: Partial<Repository>, paths: readonly string[] = []): Repository {
    const next = { ...NO_GIT, folder: this.#folder, ...found };
    const last = this.#last;
    if (last !== null && isDeepStrictEqual({ ...last, tracked: last.tracked.paths }, { ...next, tracked: paths }))
      return last;
    this.#last = { ...next, tracked: new PathSet(paths, next.foldsCase) };
    return this.#last;
  }
}

function workTreeOf(folder: string, mayLieAbove: boolean): WorkTree | null {
  for (let top = folder; ; top = dirname(top)) {
    const places = gitPlacesOf(top);
    if (places !== null) return { top, places, names: folder.slice(top.length).match(/[^/]+/g) ?? [] };
    if (!mayLieAbove || top === dirname(top)) return null;
  }
}

const valueOf = (settings: readonly GitSetting[], wanted: string): string | undefined =>
  settings.findLast(({ key }) => key.toLowerCase() === wanted)?.value;

const homeOf = (env: Environment): string => bytesOfText(env['HOME'] ?? '');
const userFolderOf = (env: Environment): string =>
  `${bytesOfText(env['XDG_CONFIG_HOME'] ?? '') || `${homeOf(env)}/.config`}/git`;

/** A path in a setting of git. @param folder from which a relative one begins */
function pathOfSetting(value: string, folder: string, env: Environment): string {
  const path = value.startsWith('~/') ? homeOf(env) + value.slice(1) : value;
  return isAbsolute(path) ? path : below(folder, path);
}

async function settingsOf(tree: WorkTree, ownEnv: Environment): Promise<Settings> {
  const { top, places } = tree;
  const why = isUtf8(top) ? 'its folder is gone' : 'the name of its folder is not UTF-8';
  const made = isUtf8(top) ? ifThere(() => createGit(textOfBytes(top), ownEnv), UNSEEN) : null;
  const git: Git = made ?? { env: ownEnv, run: () => Promise.resolve(err(why)) };
  const { env } = git;
  const sources = new Sources();
  const usual = [
    '/etc/gitconfig',
    `${userFolderOf(env)}/config`,
    `${homeOf(env)}/.gitconfig`,
    `${places.shared}/config`,
    `${places.own}/config.worktree`,
  ];
  for (const file of usual) sources.add(file);
  const listed = await git.run(['config', '--list', '-z', '--includes', '--show-origin']);
  if (!listed.ok) {
    sources.expire();
    const all = usual.flatMap((file) => parseGitConfig(readByteText(file) ?? ''));
    return { tree, git, sources, failure: listed.error, all };
  }
  // git-config(1): the origin of each setting stands before it, and each ends with a NUL.
  const words = listed.value.stdout.toString('latin1').split('\0');
  const all: GitSetting[] = [];
  const others = new Set<string>();
  for (let at = 0; at + 1 < words.length; at += 2) {
    const origin = words[at] ?? '';
    const file = origin.startsWith('file:') ? pathOfSetting(origin.slice('file:'.length), top, env) : null;
    for (const setting of parseGitConfigList(`${words[at + 1]}\0`)) {
      all.push(setting);
      if (file === null) continue;
      others.add(file);
      if (/^include(?:if\..*)?\.path$/i.test(setting.key)) others.add(pathOfSetting(setting.value, dirname(file), env));
      if (/^includeif\.onbranch:/i.test(setting.key)) others.add(`${places.own}/HEAD`);
    }
  }
  for (const file of others) if (!usual.includes(file)) sources.add(file);
  return { tree, git, sources, failure: null, all };
}

/** An ignore file that holds from the folder `depth` names below the top of the work tree. */
type RulesAround = readonly [depth: number, text: string];

/** The weakest come first: the user's own patterns, info/exclude, and .gitignore files above the folder. */
function rulesAround({ tree: { top, places, names }, all, git }: Settings, sources: Sources): RulesAround[] {
  const ofUser = pathOfSetting(valueOf(all, 'core.excludesfile') ?? `${userFolderOf(git.env)}/ignore`, top, git.env);
  const above = names.map((_, depth) => [top, ...names.slice(0, depth), '.gitignore'].join('/'));
  return [
    ...[ofUser, `${places.shared}/info/exclude`].map((file) => [0, readByteText(sources.add(file)) ?? ''] as const),
    ...above.map((file, depth) => [depth, readIgnoreFile(sources.add(file))] as const),
  ];
}

function isIgnoredAround({ names }: WorkTree, rules: readonly RulesAround[]): boolean {
  const patterns = new Patterns();
  for (const [depth, text] of rules) patterns.add(names.slice(0, depth).join('/'), text);
  return names.length > 0 && patterns.match(names.join('/'), true);
}

function hasWorkTreeElsewhere({ top, places: { own, shared } }: WorkTree, settings: readonly GitSetting[]): boolean {
  const named = valueOf(settings, 'core.worktree');
  // git-config(1): core.worktree is about the main work tree only.
  if (named === undefined || own !== shared) return false;
  return resolveLinks(isAbsolute(named) ? named : below(own, named)) !== resolveLinks(top);
}

/** The tracked paths below the folder, from there. Submodules end with a slash. */
async function trackedIn({ tree, all, git }: Settings, sources: Sources): Promise<Result<readonly string[], string>> {
  const { places, names } = tree;
  const format = valueOf(all, 'extensions.objectformat')?.toLowerCase() === 'sha256' ? 'sha256' : 'sha1';
  sources.add(`${places.own}/index`);
  const index = await readGitIndex(places.own, git, format);
  if (!index.ok) {
    sources.expire();
    return index;
  }
  const paths = pathsInIndex(index.value);
  if (names.length === 0) return ok(paths);
  const prefix = `${names.join('/')}/`;
  const within = paths.filter((path) => path.startsWith(prefix) && path !== prefix);
  return ok(within.map((path) => path.slice(prefix.length)));
}

/** Warns that the project is only a folder of a repository, so that git finds none on the other node. */
function noticeOfPart(topBytes: string): string {
  const top = escapeControls(textOfBytes(topBytes));
  const remedy = `\`--sync ${top}\` sends all of it; \`[ship] git = false\` in .meshwork.toml says that nothing needs it`;
  return `the project is a folder of the repository ${top}, so its .git stays here and git there finds none: ${remedy}`;
}
