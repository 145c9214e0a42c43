// The executor's answer to the request for a tree takes a round trip. Mostly it can be guessed, so
// that the round's first call leaves together with the request.
import { waitUpTo } from '../../../platform/pause.ts';
import { type NodeId, RecentMap } from '../../../util/index.ts';
import type { Project } from '../../thread/executor-interface.ts';
import { dependenciesTo, type JobProject } from '../job-project.ts';
import type { JobStartsOptions, LeasedJob, TreeGrant } from './start-types.ts';
import { asGranted, needsPrivateTree, usualGrant } from './tree-request.ts';

const REMEMBERED_MAX = 1024;

/** A round begun on a guess blocks the project's other rounds, so it waits only so long. */
const GUESS_MS_MAX = 2000;

export class AwaitedGrant {
  /** Resolves with null if the start is aborted before the executor answers. */
  readonly answer: Promise<TreeGrant | null>;
  #grant: TreeGrant | null = null;
  #resolve: (grant: TreeGrant | null) => void = () => undefined;

  constructor(signal: AbortSignal) {
    this.answer = new Promise((resolve) => {
      this.#resolve = resolve;
      signal.addEventListener('abort', () => resolve(null));
    });
  }

  /** Null until the executor has answered. */
  get received(): TreeGrant | null {
    return this.#grant;
  }

  receive(grant: TreeGrant): void {
    this.#grant = grant;
    this.#resolve(grant);
  }

  /** Waits for as long as a round that was begun on a guess may. */
  waitAWhile(): Promise<unknown> {
    return waitUpTo(this.answer, GUESS_MS_MAX);
  }

  /** Whether the answer has come, and leads to the same round as the guess. */
  isAsGuessed(guess: TreeGrant): boolean {
    return this.#grant !== null && roundKeyOf(this.#grant) === roundKeyOf(guess);
  }
}

const roundKeyOf = ({ tree, is_own_path: isOwnPath, programs = {} }: TreeGrant): string =>
  JSON.stringify([tree, isOwnPath, programs]);

/** What each node last answered for a project's shared tree. */
export class LastGrants {
  readonly #grants = new RecentMap<string, TreeGrant>(REMEMBERED_MAX);

  remember(node: NodeId, project: Project, grant: TreeGrant): void {
    this.#grants.set(`${node} ${project.key}`, grant);
  }

  /**
   * Null if a wrong guess would have visible effects: if an install would be announced, or if the
   * items of a batch share the round. There is also no guess for a private tree, or a project of
   * several folders.
   */
  guess(
    job: LeasedJob,
    scanned: JobProject,
    receiverOf: JobStartsOptions['receiverOf'],
  ): TreeGrant | null {
    const { link, node } = job;
    const { project, item } = scanned;
    const isPlain =
      !needsPrivateTree(job, scanned) && item === undefined && project.parts === undefined;
    if (!isPlain) return null;

    const guess = this.#grants.get(`${node} ${project.key}`) ?? usualGrant(link);
    const { prepare: steps } = dependenciesTo(asGranted(receiverOf(node), guess), scanned);
    return steps.ok && steps.value.length === 0 ? guess : null;
  }
}
