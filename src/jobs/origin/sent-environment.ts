import { readdirSync } from 'node:fs';
import { relative } from 'node:path';
import { type JobId, MeshError, type NodeId, RecentMap } from '../../util/index.ts';
import { hasUrlWithPassword } from '../../commands/rules/environment/secret-values.ts';
import { isLocaleVariable, missingLocales } from '../../commands/rules/environment/locales.ts';
import {
  type PassedOn,
  type Submitter,
  filterEnv,
  variablesThere,
} from '../../commands/rules/environment/sent-variables.ts';
import {
  asSecrets,
  type UndecidedVariable,
  undecidedVariables,
  wordFor,
} from '../../commands/rules/environment/undecided-variables.ts';
import { isAgentCredential } from '../../commands/rules/environment/variable-tables.ts';
import { noticesOf, withheldNames } from '../../commands/rules/environment/variable-notices.ts';
import type { SecretDecision } from '../../commands/rules/secrets/secret-files.ts';
import type { UndecidedSecret } from '../../commands/rules/secrets/undecided-secrets.ts';
import type { AttemptSpec, ClientEnvironment, JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { LoginReport } from '../../protocol/jobs/jobs.ts';
import {
  type ProjectService,
  RepeatedNotices,
  type SecretDecisions,
  variablesOfExcludedFiles,
  variablesOfSkippedFiles,
} from '../../sync/index.ts';
import { realPathOf } from '../../platform/files/small-file-reader.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { ThisNode } from '../../mesh/index.ts';
import {
  CurrentSources,
  mayBeInProject,
  type Mention,
  namesInProject,
  SKIPPED_FOR_PROGRAMS,
  SKIPPED_FOR_TEXTS,
  VariableMentions,
} from './watchers/variable-mentions.ts';
import { isReadBy, isReadByTool, type VariableUse, variableUseOf } from './variable-use.ts';
import { textOf } from '../rules/history/command-key.ts';

/**
 * For this long, successful commands and the items of a batch reuse one search of their project for
 * variable names.
 */
const SEARCH_SHARED_MS = 60_000;
/** A search reads every source file, so a slow one is reused for this many times its duration. */
const SEARCH_SHARED_DURATIONS = 1000;
const SEARCH_SHARED_MS_MAX = 30 * SEARCH_SHARED_MS;
const SEARCHES_MAX = 64;
const LOGINS_KEPT_MAX = 1024;
const ANY_SUCCESSFUL_JOB = '';

export interface EnvironmentFilterOptions extends ThisNode {
  readonly projects: Pick<ProjectService, 'placeOf'>;
  readonly secrets: Pick<SecretDecisions, 'variablesOf' | 'skippingAround'>;
}

interface SubmittedJob {
  readonly job: JobId;
  readonly spec: JobSpec;
  readonly environment: ClientEnvironment | null;
  /** What the submitter's shell calls the job's directory. */
  readonly shownCwd?: string | null;
  readonly prepared?: {
    readonly isCheckOrBuild?: boolean;
    readonly variableUse?: VariableUse;
  } | null;
}

/** The kinds of undecided variables for which a job stays on this machine. */
export type VariableNeeds = readonly UndecidedVariable['kind'][];

interface SharedSearch {
  untilMs: number;
  /** Null if the search has failed. */
  readonly found: Promise<readonly Mention[] | null>;
}

export type SentVariables = Pick<
  AttemptSpec,
  'env' | 'odd_env' | 'env_if_found' | 'path_first' | 'named_locales'
>;

export interface SentEnvironment {
  readonly names: readonly string[];
  /** The undecided secrets. A failure that prints one of them may be due to its lack. */
  readonly withheld?: () => readonly string[];
  /**
   * Notices about withheld variables. They name those that the command, its output or its project
   * mention so far.
   */
  readonly notices: (job: { readonly hasFailed: boolean }) => readonly string[];
  readonly onOutput?: (bytes: Uint8Array) => void;
  readonly searchProject?: (hasFailed: boolean) => Promise<void>;
  /** The submitter's locales that the node replaces. */
  readonly missingLocales?: readonly string[];
  /** The variables that name no path in the project, and so are the same on every node. */
  readonly withoutProjectPaths: Readonly<Record<string, string>>;
  /**
   * All variables for a given directory.
   * @param cwd the job's directory on its executor
   */
  readonly at: (cwd: string) => SentVariables;
}

/**
 * Decides which variables go to another node: no secrets without consent, and none that are only
 * valid here.
 */
export class EnvironmentFilter {
  readonly #options: EnvironmentFilterOptions;
  readonly #recurringNotices = new RepeatedNotices();
  readonly #searches = new RecentMap<string, SharedSearch>(SEARCHES_MAX);
  readonly #currentSources = new CurrentSources();
  /** What each node's login has, as its last grant of a slot has said. */
  readonly #logins = new RecentMap<NodeId, LoginReport>(LOGINS_KEPT_MAX);
  /** What `readSkippedFiles` has found, by directory. It lasts as long as a job has that environment. */
  readonly #ofSkippedFiles = new WeakMap<ClientEnvironment, Map<string, readonly string[]>>();
  /** The same by member, for the files whose `send` was given before it joined. */
  readonly #ofHeldFiles = new WeakMap<ClientEnvironment, Map<string, readonly string[]>>();
  /** What `readExcludedFiles` has found, by a part of the job's spec that its copies share. */
  readonly #ofExcludedFiles = new WeakMap<object, readonly string[]>();

  constructor(options: EnvironmentFilterOptions) {
    this.#options = options;
  }

  noteLogin(node: NodeId, { login_names, locales }: LoginReport): void {
    this.#logins.set(node, { login_names, locales });
  }

  /** Call this before a job's variables are picked. */
  async readSkippedFiles({ spec: { cwd }, environment }: SubmittedJob): Promise<void> {
    // While the decisions can't be read, no variables are sent.
    if (environment === null || this.#decisionsOf(cwd) instanceof MeshError) return;
    const folder = await realPathOf(cwd);
    const byNode = Map.groupBy(this.#options.secrets.skippingAround(folder), (one) => one.onlyFor);
    const names = await variablesOfSkippedFiles(byNode.get(undefined) ?? [], folder, environment);
    const byDirectory = this.#ofSkippedFiles.get(environment) ?? new Map();
    this.#ofSkippedFiles.set(environment, byDirectory.set(cwd, names));

    for (const [node, held] of byNode) {
      if (node === undefined) continue;
      const ofHeld = await variablesOfSkippedFiles(held, folder, environment);
      this.#ofHeldFiles.getOrInsert(environment, new Map()).set(`${node} ${cwd}`, ofHeld);
    }
  }

  /** Withholds the variables that the secrets of `--exclude` set, and those of `undecided`. */
  async readExcludedFiles(
    { spec, environment }: SubmittedJob,
    root: string,
    undecided: readonly string[],
  ): Promise<void> {
    if (environment === null) return;
    const excluded = spec.sync?.exclude ?? [];
    const names = await variablesOfExcludedFiles(root, excluded, undecided, environment);
    this.#ofExcludedFiles.set(spec.sync ?? spec.env, names);
  }

  /**
   * Picks the variables for a job on that node.
   * @returns null if the node gets all, or if the submitter sent none
   */
  forNode(node: NodeId, submitted: SubmittedJob): SentEnvironment | null {
    const { job, spec, environment, shownCwd = null } = submitted;
    const { projects, self, user: jobsAccount } = this.#options;
    // If jobs run as another account, they get that account's environment, as on another node.
    const runsHereAsSubmitter = node === self() && jobsAccount === null;
    if (environment === null || runsHereAsSubmitter) return null;

    const { root, folder } = projects.placeOf(job) ?? { root: spec.cwd, folder: '' };
    const stored = this.#decisionsOf(root, node === self() ? undefined : node);
    if (stored instanceof MeshError) return onlyNamedVariables(spec, stored);
    const excluded = this.#ofExcludedFiles.get(spec.sync ?? spec.env) ?? [];
    const held = this.#ofHeldFiles.get(environment)?.get(`${node} ${spec.cwd}`) ?? [];
    const decisions = {
      ...Object.fromEntries([...excluded, ...held].map((name) => [name, 'skip'] as const)),
      ...stored,
    };

    const shownRoot = shownCwd === null ? null : rootAbove(shownCwd, folder);
    const { login_names: loginThere = [], locales = [] } = this.#logins.get(node) ?? {};
    const submitter = {
      ...this.#submitterOf(spec, environment, [root, shownRoot ?? root], decisions),
      loginThere,
      isOtherPlatform: !this.#options.hasThisPlatform(node),
    };
    const filtered = filterEnv(submitter);

    const namedLocales = (spec.named_env ?? []).filter(isLocaleVariable);
    return {
      ...this.#watchForWithheldNames(submitted, root, filtered),
      names: Object.keys({ ...filtered.everywhere, ...filtered.inProject, ...filtered.ifFound }),
      withheld: () =>
        undecidedVariables(submitter)
          .filter(({ kind }) => kind === 'secret')
          .map(nameOf),
      missingLocales: missingLocales(filtered.everywhere, locales, namedLocales),
      withoutProjectPaths: variablesThere({ ...filtered, inProject: {} }, null).env,
      at: (cwd) => ({
        ...variablesThere(filtered, rootAbove(cwd, folder)),
        ...(namedLocales.length > 0 && { named_locales: namedLocales }),
      }),
    };
  }

  /**
   * The variables that a job may use, that would be missing on another node, and about which the
   * user has not decided.
   * @param roots the folders that are sent, the job's own first
   */
  async inUse(
    submitted: SubmittedJob,
    roots: readonly string[],
    kinds: VariableNeeds,
    use: VariableUse,
  ): Promise<UndecidedSecret[]> {
    const submitter = await this.#submitterIn(roots, submitted.spec, submitted.environment ?? {});
    const { inUse, wasSearched } = await this.#undecidedInUse(
      submitted,
      roots,
      submitter,
      kinds,
      use,
    );
    const secrets = asSecrets(inUse, submitter);
    if (wasSearched) return secrets;
    return secrets.map((one) => ({ ...one, why: `${one.why}; the search of the sources failed` }));
  }

  /** The undecided variables that a skipped file sets, whether or not the job names them. */
  async ofSkippedFiles(
    { spec, environment }: SubmittedJob,
    roots: readonly string[],
  ): Promise<UndecidedSecret[]> {
    const submitter = await this.#submitterIn(roots, spec, environment ?? {});
    if (!submitter.ofSkippedFiles?.length) return [];
    const ofSkipped = undecidedVariables(submitter).filter(
      ({ name, why }) => why === 'skipped file' && !isAgentCredential(name, submitter.variables),
    );
    return asSecrets(ofSkipped, submitter);
  }

  async undecidedAmong(
    { spec, environment }: SubmittedJob,
    roots: readonly string[],
    names: readonly string[],
  ): Promise<UndecidedSecret[]> {
    const submitter = await this.#submitterIn(roots, spec, environment ?? {});
    const asked = new Set(names);
    const named = undecidedVariables(submitter).filter(
      ({ name, kind }) => asked.has(name) && kind !== 'setting',
    );
    return asSecrets(named, submitter);
  }

  /** The variables that would need a decision once these files below the root are skipped. */
  async setByFiles(
    { spec, environment }: SubmittedJob,
    root: string,
    files: readonly string[],
  ): Promise<UndecidedSecret[]> {
    if (files.length === 0 || environment === null) return [];
    const undecided = await this.undecidedIn(root, spec, environment, files);
    return undecided
      .filter(({ why }) => why === 'skipped file')
      .map(({ name }) => ({
        name: wordFor(name),
        why: 'set by such a file',
        choice: 'with its file',
      }));
  }

  /** The undecided variables that a job may use: all of them if its sources can't be searched. */
  async #undecidedInUse(
    { job, spec }: SubmittedJob,
    roots: readonly string[],
    submitter: Submitter,
    kinds: VariableNeeds,
    use: VariableUse,
  ): Promise<{ readonly inUse: readonly UndecidedVariable[]; readonly wasSearched: boolean }> {
    const all = undecidedVariables(submitter);
    const undecided = all.filter(({ kind }) => kinds.includes(kind));
    if (undecided.every(countsUnnamed)) return { inUse: undecided, wasSearched: true };

    const isUrl = (name: string): boolean => hasUrlWithPassword(submitter.variables[name] ?? '');
    // Libraries for settings, such as pydantic, fill a field `database_url` from DATABASE_URL.
    const spellingsOf = (name: string): string[] =>
      isUrl(name) ? [...new Set([name, name.toLowerCase()])] : [name];

    // An edit may add a name at any time, so only the items of a batch share a search.
    const subject = ['undecided', spec.batch ?? job, roots[0] ?? ''];
    const search = (names: readonly string[]): SharedSearch['found'] =>
      this.#sharedSearch([...subject, ...names], () => this.#namesIn(roots, names));

    // All kinds are searched, since a search for other names would have to read all sources again.
    const searched = all.map(nameOf).flatMap(spellingsOf);
    const found = await search(searched);
    if (found === null) return { inUse: undecided, wasSearched: false };

    const mentions = mentionsIn(spec.command, searched);
    const foundByName = Map.groupBy(found, nameOf);
    const isUsed = async (variable: UndecidedVariable): Promise<boolean> => {
      const { name, kind } = variable;
      if (countsUnnamed(variable) || mentions.has(name)) return true;
      if (isUrl(name) && (await isReadByTool(name, roots[0] ?? spec.cwd, use, search))) return true;

      // Without a path or a URL, a program may take a default, and its tests may pass on other data.
      const areSkipsCounted = use.areSkipsCounted && kind === 'secret' && !isUrl(name);
      const own = spellingsOf(name).flatMap((one) => foundByName.get(one) ?? []);
      return isReadBy({ ...use, areSkipsCounted }, own, search);
    };
    const areUsed = await Promise.all(undecided.map(isUsed));
    const inUse = undecided.filter((_, at) => areUsed[at]);
    return { inUse, wasSearched: true };
  }

  /**
   * What the user is asked to decide in a project: all secrets, and the settings that a source names.
   * @param spec its `env` has the variables of `--env`, which need no decision
   * @param toSkip files below the root that count as skipped, besides those that are
   * @throws MeshError `bad_config`
   */
  async undecidedIn(
    root: string,
    spec: Pick<JobSpec, 'cwd' | 'env'>,
    environment: ClientEnvironment,
    toSkip: readonly string[] = [],
  ): Promise<UndecidedVariable[]> {
    const folder = await realPathOf(spec.cwd);
    const decisions = Object.fromEntries(toSkip.map((path) => [path, 'skip'] as const));
    const projects = [
      ...this.#options.secrets.skippingAround(folder).filter(({ onlyFor }) => !onlyFor),
      { root, otherWorkTrees: [], decisions },
    ];
    const all = undecidedVariables({
      ...(await this.#submitterIn([root], spec, environment)),
      ofSkippedFiles: await variablesOfSkippedFiles(projects, folder, environment),
    });

    const hasSettings = all.some(({ kind }) => kind === 'setting');
    const unnamed = new Set(hasSettings ? await this.unnamedIn([root], all.map(nameOf)) : []);
    return all.filter(({ name, kind }) => kind !== 'setting' || !unnamed.has(name));
  }

  /** Those of the variables that no source names: none if the sources can't be searched. */
  async unnamedIn(roots: readonly string[], names: readonly string[]): Promise<string[]> {
    const found = await this.#namesIn(roots, names);
    return found === null ? [] : [...new Set(names).difference(new Set(found.map(nameOf)))];
  }

  async #namesIn(roots: readonly string[], names: readonly string[]): SharedSearch['found'] {
    const searchPath = this.#options.login.env['PATH'];
    const ofRoots = await Promise.all(
      roots.map((folder) => this.#currentSources.namesIn(folder, names, searchPath)),
    );
    return ofRoots.every((found) => found !== null) ? ofRoots.flat() : null;
  }

  #watchForWithheldNames(
    submitted: SubmittedJob,
    root: string,
    filtered: PassedOn,
  ): Pick<SentEnvironment, 'notices' | 'onOutput' | 'searchProject'> {
    const { job, spec } = submitted;
    const { command, batch } = spec;
    // The notices of a failed command name more variables, and this one may yet fail.
    const mayFail = true;
    const mentions = mentionsIn(command, withheldNames(filtered, mayFail));

    return {
      notices: ({ hasFailed }) => {
        const { notices, aboutSecrets, aboutSkipped, onFailure } = noticesOf(
          filtered,
          mentions.has,
        );
        if (hasFailed) return [...notices, ...onFailure];

        const due = this.#recurringNotices.takeDue(job, spec, root, notices, nowMs());
        const repeated = submitted.prepared?.isCheckOrBuild === true ? aboutSecrets : [];
        return notices.filter((notice) => [...due, ...repeated, aboutSkipped].includes(notice));
      },
      onOutput: (bytes) => mentions.read(bytes),
      searchProject: async (hasFailed) => {
        const use = submitted.prepared?.variableUse ?? variableUseOf([], false);
        if (filtered.secrets.length + filtered.withPasswords.length > 0) {
          const submitter = await this.#submitterIn([root], spec, submitted.environment ?? {});
          const kinds = ['bundle', 'secret'] as const;
          const { inUse } = await this.#undecidedInUse(submitted, [root], submitter, kinds, use);
          mentions.read(Buffer.from(`\n${inUse.map(nameOf).join('\n')}`));
        }

        const names = withheldNames(filtered, hasFailed).filter((name) => !mentions.has(name));
        if (names.length === 0) return;

        // All successful commands share a search. A failed one shares it only within its batch.
        const sharedBy = hasFailed ? (batch ?? job) : ANY_SUCCESSFUL_JOB;
        const found = await this.#sharedSearch([sharedBy, root, ...names], (searchPath) =>
          namesInProject(root, names, searchPath),
        );
        // After a failure, any mention may be a clue.
        for (const [name, own] of Map.groupBy(found ?? [], nameOf))
          if (hasFailed || (await isReadBy(use, own, async () => [])))
            mentions.read(Buffer.from(`\n${name}\n`));
      },
    };
  }

  /**
   * The variables that any node of this platform would get, except those whose values have a path in
   * the project.
   */
  sentToAnyNode({ job, spec, environment }: SubmittedJob): ClientEnvironment {
    const root = this.#options.projects.placeOf(job)?.root ?? spec.cwd;
    const decisions = this.#decisionsOf(root);
    if (environment === null || decisions instanceof MeshError) return spec.env;
    return filterEnv({
      ...this.#submitterOf(spec, environment, [root], decisions),
      loginThere: Object.keys(this.#options.login.env),
    }).everywhere;
  }

  /** False only if a recent search has shown that no source of the project has this text. */
  mayMention(root: string, text: string): Promise<boolean> {
    return this.#mayFind(root, ['-i', '-e', text], SKIPPED_FOR_TEXTS);
  }

  /** False only if a recent search has shown that no source names one of these programs. */
  mayStart(root: string, programs: readonly string[]): Promise<boolean> {
    const options = ['-w', ...programs.flatMap((program) => ['-e', program])];
    return this.#mayFind(root, options, SKIPPED_FOR_PROGRAMS);
  }

  async #mayFind(root: string, options: string[], skipped: string[]): Promise<boolean> {
    const found = await this.#sharedSearch([root, ...options], async (searchPath) =>
      (await mayBeInProject(root, options, skipped, searchPath)) ? null : [],
    );
    return found === null;
  }

  /** Runs a search of a project, or reuses what a recent one with the same subject has found. */
  async #sharedSearch(
    subject: readonly string[],
    run: (searchPath: string | undefined) => SharedSearch['found'],
  ): SharedSearch['found'] {
    const key = subject.join('\0');
    const earlier = this.#searches.get(key);
    const beganMs = nowMs();
    if (earlier !== undefined && beganMs < earlier.untilMs) {
      // The searches of single jobs must not push out one that is still in use.
      this.#searches.set(key, earlier);
      return earlier.found;
    }

    const search = {
      untilMs: beganMs + SEARCH_SHARED_MS,
      found: run(this.#options.login.env['PATH']),
    };
    this.#searches.set(key, search);

    const found = await search.found;
    const sharedMs = Math.min(SEARCH_SHARED_MS_MAX, SEARCH_SHARED_DURATIONS * (nowMs() - beganMs));
    search.untilMs = Math.max(search.untilMs, beganMs + sharedMs);
    return found;
  }

  /** Describes a submitter before its job's node is chosen, and its project is scanned. */
  async #submitterIn(
    roots: readonly string[],
    spec: Pick<JobSpec, 'cwd' | 'env'>,
    variables: ClientEnvironment,
  ): Promise<Submitter> {
    const [root = spec.cwd] = roots;
    // A shell that has come here by a link gives that path to a value such as `$PWD/data`.
    const { PWD: shownCwd = spec.cwd } = variables;
    const isShown = shownCwd !== spec.cwd && (await realPathOf(shownCwd)) === spec.cwd;
    const shownRoot = isShown ? rootAbove(shownCwd, relative(root, spec.cwd)) : null;

    // While the decisions can't be read, the scan fails, which is a reason to stay of its own.
    const decided = this.#decisionsOf(root);
    const decisions = decided instanceof MeshError ? {} : decided;
    return this.#submitterOf(spec, variables, [root, shownRoot ?? root], decisions);
  }

  /** As for a node of this platform whose login sets nothing. */
  #submitterOf(
    { cwd, env: named }: Pick<JobSpec, 'cwd' | 'env'>,
    variables: ClientEnvironment,
    projectPaths: readonly string[],
    decisions: Submitter['decisions'],
  ): Submitter {
    const { env: login, ofPam } = this.#options.login;
    return {
      variables,
      named,
      decisions,
      login,
      ofPam,
      roots: [...new Set(projectPaths)].filter((path) => path !== '/' && path !== ''),
      topNames: new Set(readdirSync('/')),
      ofSkippedFiles: this.#ofSkippedFiles.get(variables)?.get(cwd),
      loginThere: [],
      isOtherPlatform: false,
    };
  }

  #decisionsOf(root: string, node?: NodeId): Readonly<Record<string, SecretDecision>> | MeshError {
    try {
      return this.#options.secrets.variablesOf(root, node);
    } catch (error) {
      if (error instanceof MeshError) return error;
      throw error;
    }
  }
}

const nameOf = ({ name }: UndecidedVariable | Mention): string => name;
const countsUnnamed = ({ kind }: UndecidedVariable): boolean =>
  kind === 'bundle' || kind === 'skipped file';

function mentionsIn(command: JobSpec['command'], names: readonly string[]): VariableMentions {
  const mentions = new VariableMentions(names);
  mentions.read(Buffer.from(`${textOf(command)}\n`));
  return mentions;
}

function onlyNamedVariables({ env }: JobSpec, cause: MeshError): SentEnvironment {
  const notices = [`no variables were sent: ${cause.message}`];
  return {
    names: Object.keys(env),
    notices: () => notices,
    withoutProjectPaths: env,
    at: () => ({ env }),
  };
}

/**
 * Takes `folder` off the end of `directory`: `/a/b/c` and `b/c` give `/a`. Null if `directory` does
 * not end with it.
 */
function rootAbove(directory: string, folder: string): string | null {
  if (folder === '') return directory;

  const suffix = `/${folder}`;
  return directory.endsWith(suffix) ? directory.slice(0, -suffix.length) : null;
}
