import { readdirSync } from 'node:fs';
import { relative } from 'node:path';
import { type JobId, MeshError, type NodeId, RecentMap } from '../../util/index.ts';
import { isLocaleVariable, missingLocales } from '../../commands/rules/environment/locales.ts';
import {
  type PassedOn,
  type Submitter,
  filterEnv,
  isSentIn,
  variablesThere,
} from '../../commands/rules/environment/sent-variables.ts';
import {
  answerDecides,
  countsOnlyIfNamed,
  type UndecidedVariable,
  undecidedVariables,
  wordFor,
} from '../../commands/rules/environment/undecided-variables.ts';
import {
  noticesOf,
  type Unanswered,
  withheldNames,
} from '../../commands/rules/environment/variable-notices.ts';
import type { SecretDecision } from '../../commands/rules/secrets/secret-files.ts';
import type { UndecidedSecret } from '../../commands/rules/secrets/undecided-secrets.ts';
import type { Rerun } from '../../commands/rules/purpose.ts';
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
  inheritingAmong,
  mayBeInProject,
  type Mention,
  namesInProject,
  SKIPPED_FOR_PROGRAMS,
  SKIPPED_FOR_TEXTS,
  UNREAD_BY_BUILDS,
  VariableMentions,
} from './watchers/variable-mentions.ts';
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
  readonly secrets: Pick<SecretDecisions, 'variablesOf' | 'skippingAround' | 'answerFor'>;
}

interface SubmittedJob {
  readonly job: JobId;
  readonly spec: JobSpec;
  readonly environment: ClientEnvironment | null;
  /** What the submitter's shell calls the job's directory. */
  readonly shownCwd?: string | null;
  readonly prepared?: {
    readonly rerun?: Rerun;
    readonly mustLeave?: boolean;
  } | null;
}

/** Another member of the mesh, with its standing answer about secret variables. */
interface Answered {
  readonly id: NodeId;
  readonly name: string;
  readonly answer: SecretDecision | undefined;
}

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
  /** Those of them that go only because a decision or a standing answer says so. */
  readonly secretNames: readonly string[];
  /** The secrets that the project has not decided about, and that are not sent. A failure that prints one of them may be due to its lack. */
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
    const submitter = this.#submitterOf(spec, environment, [root, shownRoot ?? root], decisions);
    const undecided = undecidedVariables(submitter);
    const answer = this.#answerFor(node);
    const answered = withAnswer(submitter, undecided, answer);
    const isOtherPlatform = !this.#options.hasThisPlatform(node);
    const filtered = filterEnv({ ...answered, loginThere, isOtherPlatform });

    const withheld = undecided.filter((one) => isSecret(one) && !isSentIn(filtered, one.name));
    const toAnswer = withheld.filter(({ answers }) => answers.length > 0).map(nameOf);
    const unanswered =
      answer === undefined && node !== self() && toAnswer.length > 0
        ? { node: this.#options.nameIfKnown(node) || node, names: toAnswer }
        : null;
    const names = Object.keys({
      ...filtered.everywhere,
      ...filtered.inProject,
      ...filtered.ifFound,
    });
    const namedLocales = (spec.named_env ?? []).filter(isLocaleVariable);
    return {
      ...this.#watchForWithheldNames(submitted, root, filtered, unanswered),
      names,
      secretNames: names.filter((name) => answered.decisions[name] === 'send'),
      withheld: () => withheld.map(nameOf),
      missingLocales: missingLocales(filtered.everywhere, locales, namedLocales),
      withoutProjectPaths: variablesThere({ ...filtered, inProject: {} }, null).env,
      at: (cwd) => ({
        ...variablesThere(filtered, rootAbove(cwd, folder)),
        ...(namedLocales.length > 0 && { named_locales: namedLocales }),
      }),
    };
  }

  /** The members that may run jobs. While the answers can't be read, none has one. */
  answers(): Answered[] {
    const { mesh, self, nameIfKnown } = this.#options;
    return [...mesh().trust.members.values()]
      .filter(({ node, roles }) => node !== self() && roles.includes('run'))
      .map(({ node, name }) => ({
        id: node,
        name: nameIfKnown(node) || (name ?? node),
        answer: this.#answerFor(node),
      }));
  }

  /**
   * The variables that another node would lack, and about which the job's project has no decision.
   * @param roots the folders that are sent, the job's own first
   */
  async undecidedFor(
    { spec, environment }: SubmittedJob,
    roots: readonly string[],
  ): Promise<UndecidedVariable[]> {
    return undecidedVariables(await this.#submitterIn(roots, spec, environment ?? {}));
  }

  /** Leaves out the variables that count only if they are named, unless the job or a source does. */
  async withoutUnnamed(
    { job, spec }: SubmittedJob,
    roots: readonly string[],
    undecided: readonly UndecidedVariable[],
  ): Promise<readonly UndecidedVariable[]> {
    const names = undecided.filter(countsOnlyIfNamed).map(nameOf);
    if (names.length === 0) return undecided;

    // An edit may add a name at any time, so only the items of a batch share a search.
    const subject = ['undecided', spec.batch ?? job, roots[0] ?? '', ...names];
    const found = await this.#sharedSearch(subject, () => this.#inheritedIn(roots, names));
    const inLine = mentionsIn(spec.command, names);
    return undecided.filter((one) => inLine.has(one.name) || countsWith(found, one));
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

  /**
   * What the user is asked to decide in a project: the variables that would keep a build here.
   * @param spec its `env` has the variables of `--env`, which need no decision
   * @param toSkip files below the root that count as skipped, besides those that are
   * @param node only its standing answer counts, and not those of all members
   * @throws MeshError `bad_config`
   */
  async undecidedIn(
    root: string,
    spec: Pick<JobSpec, 'cwd' | 'env'>,
    environment: ClientEnvironment,
    toSkip: readonly string[] = [],
    node?: NodeId,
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

    const members = this.answers().filter(({ id }) => node === undefined || id === node);
    const isAnswered = (variable: UndecidedVariable): boolean =>
      members.length > 0 && members.every(({ answer }) => answerDecides(answer, variable));
    const names = all.filter(countsOnlyIfNamed).map(nameOf);
    const found = names.length === 0 ? [] : await this.#inheritedIn([root], names);
    return all.filter((one) => !isAnswered(one) && countsWith(found, one));
  }

  /** Those of the texts that no source of a build has: none if the sources can't be searched. */
  async unnamedIn(roots: readonly string[], names: readonly string[]): Promise<string[]> {
    const found = await this.#namesIn(roots, names, UNREAD_BY_BUILDS);
    return found === null ? [] : [...new Set(names).difference(new Set(found.map(nameOf)))];
  }

  /** Any source may be read by a command, so none is passed over. */
  async #inheritedIn(roots: readonly string[], names: readonly string[]): SharedSearch['found'] {
    const found = await this.#namesIn(roots, names, []);
    return found && inheritingAmong(found);
  }

  async #namesIn(
    roots: readonly string[],
    names: readonly string[],
    skipped: readonly string[],
  ): SharedSearch['found'] {
    const searchPath = this.#options.login.env['PATH'] ?? '';
    const ofRoots = await Promise.all(
      roots.map((folder) => this.#currentSources.namesIn(folder, names, searchPath, skipped)),
    );
    return ofRoots.every((found) => found !== null) ? ofRoots.flat() : null;
  }

  #watchForWithheldNames(
    submitted: SubmittedJob,
    root: string,
    filtered: PassedOn,
    unanswered: Unanswered | null,
  ): Pick<SentEnvironment, 'notices' | 'onOutput' | 'searchProject'> {
    const { job, spec } = submitted;
    const { command, batch } = spec;
    // The notices of a failed command name more variables, and this one may yet fail.
    const mayFail = true;
    const mentions = mentionsIn(command, withheldNames(filtered, mayFail));

    return {
      notices: ({ hasFailed }) => {
        const told = noticesOf(filtered, mentions.has, unanswered);
        const { notices, aboutSecrets, aboutSkipped, onFailure } = told;
        const due = this.#recurringNotices.takeDue(job, spec, root, notices, nowMs());
        // A linter goes without the secrets unasked, and is not told so each time.
        const { rerun, mustLeave = false } = submitted.prepared ?? {};
        const mayMissSecrets =
          (rerun === 'harmless' && mustLeave) || (hasFailed && filtered.secrets.some(mentions.has));

        const isShown = (notice: string): boolean =>
          notice === aboutSecrets ? mayMissSecrets : hasFailed || notice === aboutSkipped;
        const shown = notices.filter((notice) => due.includes(notice) || isShown(notice));
        return hasFailed ? [...shown, ...onFailure] : shown;
      },
      onOutput: (bytes) => mentions.read(bytes),
      searchProject: async (hasFailed) => {
        const names = withheldNames(filtered, hasFailed).filter(
          (name) => !mentions.has(name) && !unanswered?.names.includes(name),
        );
        if (names.length === 0) return;

        // All successful commands share a search. A failed one shares it only within its batch.
        const sharedBy = hasFailed ? (batch ?? job) : ANY_SUCCESSFUL_JOB;
        const found = await this.#sharedSearch([sharedBy, root, ...names], (searchPath) =>
          namesInProject(root, names, searchPath),
        );
        const inheriting = await inheritingAmong(found ?? []);
        mentions.read(Buffer.from(`\n${inheriting.map(nameOf).join('\n')}\n`));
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

    const submitter = this.#submitterOf(spec, environment, [root], decisions);
    const sends = this.answers().some(({ answer }) => answer === 'send');
    const answered = sends
      ? withAnswer(submitter, undecidedVariables(submitter), 'send')
      : submitter;
    return filterEnv({ ...answered, loginThere: Object.keys(this.#options.login.env) }).everywhere;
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

  /** A damaged file counts as no answer, which sends nothing and keeps commands here. */
  #answerFor(node: NodeId): SecretDecision | undefined {
    try {
      return this.#options.secrets.answerFor(node);
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      this.#options.log.warn('the answers about secret variables cannot be read', {
        error: error.message,
      });
      return undefined;
    }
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
/** @param found null if the sources could not be searched */
const countsWith = (found: readonly Mention[] | null, variable: UndecidedVariable): boolean =>
  !countsOnlyIfNamed(variable) || (found?.some(({ name }) => name === variable.name) ?? true);
const isSecret = ({ kind }: UndecidedVariable): boolean => kind !== 'setting';

/** The submitter's decisions, with those that follow from a standing answer. */
function withAnswer(
  submitter: Submitter,
  undecided: readonly UndecidedVariable[],
  answer: SecretDecision | undefined,
): Submitter {
  if (answer === undefined) return submitter;
  const answered = undecided.filter((one) => answerDecides(answer, one));
  const decisions = Object.fromEntries(answered.map(({ name }) => [name, answer]));
  return { ...submitter, decisions: { ...decisions, ...submitter.decisions } };
}

function mentionsIn(command: JobSpec['command'], names: readonly string[]): VariableMentions {
  const mentions = new VariableMentions(names);
  mentions.read(Buffer.from(`${textOf(command)}\n`));
  return mentions;
}

function onlyNamedVariables({ env }: JobSpec, cause: MeshError): SentEnvironment {
  const notices = [`no variables were sent: ${cause.message}`];
  return {
    names: Object.keys(env),
    secretNames: [],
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
