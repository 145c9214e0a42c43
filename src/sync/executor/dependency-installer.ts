// Installs the dependencies that an origin does not send. `preparation.ts` decides what each step
// needs, and this file gives it its turn and its means.
import { jobEnvironment } from '../../commands/index.ts';
import { restrictsCommands } from '../../commands/rules/exec-policy.ts';
import type { Runner } from '../../processes/index.ts';
import { childPath, shownPath } from '../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { bytesOfText, err, KeyedQueue, ok, type Variables } from '../../util/index.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { environmentAfter } from '../rules/install-variables.ts';
import { PNPM_RECORD } from '../rules/sent-dependencies.ts';
import { type MiseTrust, miseTrustOf } from './mise-trust.ts';
import { NoteKeeper } from './note-keeper.ts';
import { Preparation, type Prepared } from './preparation.ts';
import type { DependencyInstallerOptions, PrepareRequest } from './prepare-request.ts';
import { StepJobs } from './step-jobs.ts';
import { TreePackages } from './tree-packages.ts';

/** Variables that keep install steps from prompting and from installing git hooks. */
const UNATTENDED = { CI: 'true', HUSKY: '0', COREPACK_ENABLE_DOWNLOAD_PROMPT: '0' };

interface Ready {
  readonly notices: readonly string[];
  /** Those of them which say that the packages differ from the origin's. */
  readonly noticesOnPackages?: readonly string[];
  readonly ms: number;
  readonly hasRun?: boolean;
  /** Names, for a message, the packages that have changed since the install; null if none has. */
  readonly changesSince?: () => Promise<string | null>;
}

/**
 * Installs dependencies in a tree. Each step runs like a job, with this node's policy, account and
 * environment.
 */
export class DependencyInstaller {
  /** The job ids of the running steps. Nobody has submitted these jobs. */
  readonly running = new Set<string>();
  readonly #options: DependencyInstallerOptions;
  /**
   * A tree has one install at a time, since the commands that share it wait for the same
   * dependencies.
   */
  readonly #queue = new KeyedQueue();
  /** Each attempt has a place of its own, so an entry ends with its attempt. */
  readonly #stepsAt = new WeakMap<PrepareRequest['place'], readonly PrepareStep[]>();
  readonly #trustAt = new WeakMap<PrepareRequest['place'], MiseTrust>();

  constructor(options: DependencyInstallerOptions) {
    this.#options = options;
  }

  /**
   * Runs the steps, such as `npm ci`, that make the dependencies that are not sent. Skips
   * up-to-date steps.
   */
  async prepare(request: PrepareRequest): Prepared<Ready> {
    if (!restrictsCommands(this.#options.exec, this.#options.user))
      this.#trustAt.set(request.place, await miseTrustOf(request.place.root));

    const { prepare, builds = [] } = request.wish;
    const workCount = prepare.length + builds.length + foldersWithUnfitRecord(request).length;
    if (workCount === 0) return ok({ notices: [], ms: 0 });
    this.#stepsAt.set(request.place, prepare);

    const runner = this.#options.runner();
    if (runner === null)
      return err({ code: 'needs_prepare', message: 'the runner of that node is starting again' });

    // The empty line reports that preparing has begun, before the wait for the tree's turn.
    request.onProgress('');
    return this.#queue.run(request.openedTree.tree, () => this.#prepareNow(request, runner));
  }

  /** Changes a command's environment so that its tools use what was prepared for its place. */
  environmentAt(place: PrepareRequest['place'], env: Variables): Variables {
    return environmentAfter(this.#stepsAt.get(place) ?? [], this.#withTrust(place, env));
  }

  #withTrust(place: PrepareRequest['place'], env: Variables): Variables {
    return this.#trustAt.get(place)?.(env) ?? env;
  }

  async #prepareNow(request: PrepareRequest, runner: Runner): Prepared<Ready> {
    const startedMs = performance.now();
    const options = this.#options;
    const { wish, openedTree, place } = request;
    const env = this.#withTrust(place, environmentOfSteps(options, wish));
    const command = { ...request, env };

    const note = await NoteKeeper.read(options.files, openedTree, options.log);
    const packages = new TreePackages(options.files, {
      root: openedTree.tree,
      shownRoot: place.root,
      env,
    });
    const jobs = new StepJobs({ ...options, runner, running: this.running }, command, note);
    const preparation = new Preparation(options, command, { note, packages, jobs });

    const done = await preparation.runSteps(wish.prepare, wish.builds ?? []);
    if (!done.ok) return done;
    for (const folder of foldersWithUnfitRecord(request)) await preparation.fitPnpmRecord(folder);

    return ok({
      ...done.value,
      ms: performance.now() - startedMs,
      hasRun: jobs.hasRun,
      changesSince: () => packages.changesSince(),
    });
  }
}

/** A round dates pnpm's record to 1970 when it has come from the origin. */
function foldersWithUnfitRecord({ wish, openedTree }: PrepareRequest): string[] {
  const root = bytesOfText(openedTree.tree);
  const isUnfit = (folder: string): boolean =>
    lstatOrNull(`${root}/${childPath(folder, PNPM_RECORD)}`)?.mtimeMs === 0;
  return wish.pnpm_folders?.filter(isUnfit) ?? [];
}

/** Says which path of the install steps leads out of the project; null if none does. */
export function stepPathProblem({
  prepare,
  builds = [],
  pnpm_folders: pnpmFolders = [],
}: Pick<PrepareRequest['wish'], 'prepare' | 'builds' | 'pnpm_folders'>): string | null {
  const paths = [
    ...prepare.flatMap(({ folder, inputs, makes }) => [folder, ...inputs, ...makes]),
    ...builds,
    ...pnpmFolders,
  ];
  const wrong = paths.find(
    (path) => path.startsWith('/') || path.includes('\0') || path.split('/').includes('..'),
  );
  return wrong === undefined ? null : `${shownPath(wrong)} is not in the project`;
}

/** A step gets the variables that the job's command would get, but for a few. */
function environmentOfSteps(
  { probe, login: nodeLogin, exec }: DependencyInstallerOptions,
  wish: PrepareRequest['wish'],
): Readonly<Record<string, string>> {
  const login = probe.managers?.loginFor(wish.job, nodeLogin) ?? nodeLogin;
  // NODE_ENV would change what is installed.
  const { NODE_ENV: _, ...env } = jobEnvironment(login, wish, { job: wish.job, home: null }, exec);
  return { ...env, ...UNATTENDED };
}
