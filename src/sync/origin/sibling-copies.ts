// A node copies the dependencies of a new work tree from its tree of another one, instead of being
// sent them (`trees/sibling-files.ts`). This file foresees that for the estimate. It goes by the
// lockfiles, so a wrong guess costs time only: the round itself compares each file.
import { hash } from 'node:crypto';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import { DAY_MS, MS_PER_SECOND, type NodeId, RecentMap, sumOf } from '../../util/index.ts';
import { lockfilesOfFolder, OFFERED_BYTES_MIN } from '../rules/sent-dependencies.ts';
import type { RoundOutcome, RoundRequest, Survey, TreeTerms } from '../thread/origin-interface.ts';
import type { JobProject } from './job-project.ts';
import { NODES_MAX, type ProjectRegistry } from './project-registry.ts';

/** How fast a node is assumed to copy files, until one of its copies was measured. */
export const UNMEASURED_BYTES_PER_S = 50e6;
const LOCKFILES_MAX = 16;
const PRINT_CHARS = 12;

type Surveyed = Pick<JobProject, 'project' | 'survey'>;

export class SiblingCopies {
  readonly #registry: ProjectRegistry;
  readonly #keepDays: () => number;
  readonly #bytesPerS = new RecentMap<NodeId, number>(NODES_MAX);

  /** @param keepDays after how many days an unused tree counts as removed */
  constructor(registry: ProjectRegistry, keepDays: () => number) {
    this.#registry = registry;
    this.#keepDays = keepDays;
  }

  /** Notes which dependencies a round with these terms has put into the tree. */
  noteFilled({ project, survey }: Surveyed, terms: TreeTerms): void {
    const { node, tree, installed: sentNames = [], prepared } = terms;
    if (tree !== SHARED_TREE) return;

    const sent = survey.installed
      .map(({ folder }) => folder)
      .filter((folder) => sentNames.includes(nameOf(folder)) && !prepared.includes(folder));
    const prints = new Set(sent.flatMap((folder) => printOfInstall(survey, folder) ?? []));
    const installs = { day: today(), prints: [...prints].slice(0, LOCKFILES_MAX) };
    this.#registry.noteInstalls(project, node, installs);
  }

  /** A copy that is sent ahead rests while commands run, so it only shows the least rate. */
  noteRound({ node, isAhead }: RoundRequest, { copiedThere }: RoundOutcome): void {
    if (copiedThere === undefined || copiedThere.bytes < OFFERED_BYTES_MIN) return;
    const measured = (copiedThere.bytes * MS_PER_SECOND) / Math.max(1, copiedThere.ms);
    if (isAhead !== true || measured > this.bytesPerS(node)) this.#bytesPerS.set(node, measured);
  }

  bytesPerS(node: NodeId): number {
    return this.#bytesPerS.get(node) ?? UNMEASURED_BYTES_PER_S;
  }

  /**
   * How much of these dependencies the node would copy from its trees of other work trees.
   * @param lacked the folders that the node would be sent, with the bytes that it lacks of each
   */
  bytesOn(
    node: NodeId,
    { project, survey }: Surveyed,
    lacked: readonly (readonly [folder: string, bytes: number])[],
  ): number {
    if (lacked.length === 0) return 0;
    const printsThere = new Set(
      this.#registry
        .installsOfOthers(project, node)
        .flatMap(({ day, prints }) => (today() - day < this.#keepDays() ? prints : [])),
    );

    const copiedBytes = sumOf(lacked, ([folder, bytes]) => {
      // Only new files are copied. Those that replace an older install cross the link.
      const isWhollyNew = bytes === survey.costsWithoutTree.installedBytes.get(folder);
      return isWhollyNew && printsThere.has(printOfInstall(survey, folder) ?? '') ? bytes : 0;
    });
    return copiedBytes < OFFERED_BYTES_MIN ? 0 : copiedBytes;
  }
}

const today = (): number => Math.floor(Date.now() / DAY_MS);

/** Is the same in each work tree of a repository that installs the folder by the same lockfiles. */
function printOfInstall({ sharedGit, hashesByLockfile }: Survey, folder: string): string | null {
  const lockfiles = lockfilesOfFolder(folder, hashesByLockfile);
  if (sharedGit === undefined || lockfiles.length === 0) return null;

  const contents = lockfiles.map((path) => [path, hashesByLockfile.get(path)]);
  return hash('sha256', JSON.stringify([sharedGit.folder, contents])).slice(0, PRINT_CHARS);
}
