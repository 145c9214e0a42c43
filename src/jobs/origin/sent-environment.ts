import { readdirSync } from 'node:fs';
import { type JobId, MeshError, namesOf, type NodeId, RecentMap } from '../../util/index.ts';
import { isLocaleVariable } from '../../commands/rules/environment/locales.ts';
import {
  type PassedOn,
  type Submitter,
  noticesOf,
  filterEnv,
  variablesThere,
  withheldNames,
} from '../../commands/rules/environment/sent-variables.ts';
import type { SecretDecision } from '../../commands/rules/secret-files.ts';
import type { AttemptSpec, ClientEnvironment, JobSpec } from '../../protocol/job-spec.ts';
import { isBeforeProtocol4 } from '../../protocol/version.ts';
import { type ProjectService, RepeatedNotices, type SecretDecisions } from '../../sync/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { namesInProject, VariableMentions } from './variable-mentions.ts';

const TOP_NAMES_MS = 1000;
/**
 * For this long, successful commands and the items of a batch reuse one search of their project for
 * variable names.
 */
const SEARCH_SHARED_MS = 60_000;
/** A search reads every source file, so a slow one is reused for this many times its duration. */
const SEARCH_SHARED_DURATIONS = 1000;
const SEARCH_SHARED_MS_MAX = 30 * SEARCH_SHARED_MS;
const SEARCHES_MAX = 64;

export interface EnvironmentFilterOptions extends ThisNode {
  readonly projects: Pick<ProjectService, 'placeOf'>;
  readonly secrets: Pick<SecretDecisions, 'variablesOf'>;
}

interface SubmittedJob {
  readonly job: JobId;
  readonly spec: JobSpec;
  readonly environment: ClientEnvironment | null;
  /** What the submitter's shell calls the job's directory. */
  readonly shownCwd?: string | null;
}

export interface SentEnvironment {
  /**
   * Notices about withheld variables. They name those that the command, its output or its project
   * mention so far.
   */
  readonly notices: (hasFailed: boolean) => readonly string[];
  readonly onOutput?: (bytes: Uint8Array) => void;
  readonly searchProject?: (hasFailed: boolean) => Promise<void>;
  /** The variables that name no path in the project, and so are the same on every node. */
  readonly everywhere: Readonly<Record<string, string>>;
  /**
   * All variables for a given directory.
   * @param cwd the job's directory on its executor
   */
  readonly at: (
    cwd: string,
  ) => Pick<AttemptSpec, 'env' | 'odd_env' | 'path_first' | 'named_locales'>;
}

/** The notice for a node whose release can't receive variables with unusual names. */
export function oddNamesLost(
  link: { readonly protocol?: number },
  odd: AttemptSpec['odd_env'],
): string[] {
  if (odd === undefined || !isBeforeProtocol4(link)) return [];
  const names = namesOf(Object.keys(odd));
  return [
    `runs an older meshwork, so the command did not get your ${names}: install the newest there`,
  ];
}

/**
 * Decides which variables go to another node: no secrets without consent, and none that are only
 * valid here.
 */
export class EnvironmentFilter {
  readonly #options: EnvironmentFilterOptions;
  readonly #recurring = new RepeatedNotices();
  readonly #searches = new RecentMap<string, { untilMs: number; readonly found: Promise<string> }>(
    SEARCHES_MAX,
  );
  #topNames: ReadonlySet<string> = new Set();
  #topNamesMs = Number.NEGATIVE_INFINITY;
  /**
   * A cache for batches, whose jobs share one environment. Filtering it takes half a millisecond.
   */
  #last: { readonly of: Submitter; readonly key: string; readonly passed: PassedOn } | null = null;

  constructor(options: EnvironmentFilterOptions) {
    this.#options = options;
  }

  /**
   * Picks the variables for a job on that node.
   * @returns null if the node gets all, or if the submitter sent none
   */
  to(node: NodeId, { job, spec, environment, shownCwd }: SubmittedJob): SentEnvironment | null {
    const { projects, self, user } = this.#options;
    // If jobs run as another account, they get that account's environment, as on another node.
    if (environment === null || (node === self() && user === null)) return null;
    const { root, folder } = projects.placeOf(job) ?? { root: spec.cwd, folder: '' };
    const below = folder === '' ? '' : `/${folder}`;
    const rootOf = (directory: string): string | null =>
      directory.endsWith(below) ? directory.slice(0, directory.length - below.length) : null;
    const shown = rootOf(shownCwd ?? `${root}${below}`) ?? root;
    const decisions = this.#decisionsOf(root);
    if (decisions instanceof MeshError) {
      const notices = [`no variables were sent: ${decisions.message}`];
      return { notices: () => notices, everywhere: spec.env, at: () => ({ env: spec.env }) };
    }
    const isOtherPlatform = !this.#options.hasThisPlatform(node);
    const passed = this.#passOn([root, shown], {
      variables: environment,
      named: spec.env,
      decisions,
      isOtherPlatform,
    });
    const mentions = new VariableMentions(withheldNames(passed, true));
    mentions.read(
      Buffer.from(
        `${spec.command.kind === 'line' ? spec.command.line : spec.command.argv.join(' ')}\n`,
      ),
    );
    const named = (spec.named_env ?? []).filter(isLocaleVariable);
    return {
      notices: (hasFailed) => {
        const { notices, onFailure } = noticesOf(passed, mentions.has);
        return hasFailed
          ? [...notices, ...onFailure]
          : this.#recurring.dueFor(job, spec.command, root, notices, nowMs());
      },
      onOutput: (bytes) => mentions.read(bytes),
      searchProject: async (hasFailed) => {
        const names = withheldNames(passed, hasFailed).filter((name) => !mentions.has(name));
        if (names.length === 0) return;
        mentions.read(
          Buffer.from(`\n${await this.#search(root, names, hasFailed ? (spec.batch ?? job) : '')}`),
        );
      },
      everywhere: variablesThere({ ...passed, inProject: {} }, null).env,
      at: (cwd) => ({
        ...variablesThere(passed, rootOf(cwd)),
        ...(named.length === 0 ? {} : { named_locales: named }),
      }),
    };
  }

  /**
   * The variables that a node of this platform would get, except those whose values have a path in
   * the project.
   */
  sent({ job, spec, environment }: SubmittedJob): ClientEnvironment {
    const root = this.#options.projects.placeOf(job)?.root ?? spec.cwd;
    const decisions = this.#decisionsOf(root);
    if (environment === null || decisions instanceof MeshError) return spec.env;
    return this.#passOn([root], {
      variables: environment,
      named: spec.env,
      decisions,
      isOtherPlatform: false,
    }).everywhere;
  }

  /**
   * Searches a project for variable names.
   * @param asker a result is reused only for the same asker and names
   */
  async #search(root: string, names: readonly string[], asker: string): Promise<string> {
    const key = [asker, root, ...names].join('\0');
    const known = this.#searches.get(key);
    const beganMs = nowMs();
    if (known !== undefined && beganMs < known.untilMs) return known.found;
    const search = {
      untilMs: beganMs + SEARCH_SHARED_MS,
      found: namesInProject(root, names, this.#options.login.env['PATH']),
    };
    this.#searches.set(key, search);
    const found = await search.found;
    const sharedMs = Math.min(SEARCH_SHARED_MS_MAX, SEARCH_SHARED_DURATIONS * (nowMs() - beganMs));
    search.untilMs = Math.max(search.untilMs, beganMs + sharedMs);
    return found;
  }

  /** The names of everything that lies directly in `/`, at most TOP_NAMES_MS old. */
  #topLevelNames(): ReadonlySet<string> {
    if (nowMs() - this.#topNamesMs >= TOP_NAMES_MS) {
      this.#topNames = new Set(readdirSync('/'));
      this.#topNamesMs = nowMs();
    }
    return this.#topNames;
  }

  #passOn(
    places: readonly string[],
    given: Omit<Submitter, 'login' | 'roots' | 'topNames'>,
  ): PassedOn {
    const roots = [...new Set(places)].filter((path) => path !== '/' && path !== '');
    const of = { ...given, roots, login: this.#options.login.env, topNames: this.#topLevelNames() };
    const { variables, login, topNames, ...rest } = of;
    const key = JSON.stringify([rest, ...topNames]);
    const last = this.#last;
    if (last?.of.variables === variables && last.of.login === login && last.key === key)
      return last.passed;
    this.#last = { of, key, passed: filterEnv(of) };
    return this.#last.passed;
  }

  #decisionsOf(root: string): Readonly<Record<string, SecretDecision>> | MeshError {
    try {
      return this.#options.secrets.variablesOf(root);
    } catch (error) {
      if (error instanceof MeshError) return error;
      throw error;
    }
  }
}
