import { formatSize, cliCommand, ID_CHARS_SHOWN } from '../../util/index.ts';
import { heldChangesTexts } from '../../protocol/sync/only-copies.ts';
import { uncheckedWork } from '../../client/home-paths.ts';
import type {
  ApiClient,
  Home,
  JobRecord,
  NodeReport,
  StatusReport,
  WorkspacesReport,
} from '../../client/types.ts';

const NO_MEMBER =
  'this node is no member of its mesh any more. On another node, `meshwork workspaces` shows whether copies are left';

export interface NodeFindings {
  /** The ids of the unfinished jobs that this node submitted or runs. */
  readonly jobs: readonly string[];
  /** The folders of the projects that this node has sent. */
  readonly roots: readonly string[];
  /** What goes with the node, as lines for people. */
  readonly removes: readonly string[];
  /** Work that may have no other copy, each with the way to save it. Only `--force` gives it up. */
  readonly losses: readonly string[];
  readonly notices: readonly string[];
}

/**
 * The findings from the node's files alone, without its daemon.
 * @param unfinished jobs that the caller reports itself
 */
export async function storedFindings(
  home: Home,
  unfinished: readonly string[] = [],
): Promise<NodeFindings> {
  const { projectRecords } = await import('../../client/project-records.ts');
  const { projects, pending } = projectRecords(home);

  const changesElsewhere = pending
    .filter(({ job }) => !unfinished.includes(job))
    .map(
      ({ job, terms }) =>
        `changes of job ${job} are still on ${terms.nodeName}: ${advice('apply', job)} brings them`,
    );
  // `products_at` is set if jobs left a project's newest products on another node.
  const productsElsewhere = projects.flatMap(({ root, products_at: products }) =>
    products === null
      ? []
      : `${root} lacks ${products.what}: ${advice('cp', 'NODE:PATH PATH')} fetches such files`,
  );

  const roots = projects.flatMap(({ root, repository }) => [root, repository ?? root]);
  return {
    jobs: [],
    roots,
    removes: [],
    losses: [...changesElsewhere, ...productsElsewhere],
    notices: [],
  };
}

export async function findingsWithoutKey(home: Home): Promise<NodeFindings> {
  const stored = await storedFindings(home);
  const unchecked = uncheckedWork(home);
  return unchecked === null ? stored : { ...stored, losses: [...stored.losses, unchecked] };
}

const advice = (command: string, words: string): string =>
  `\`${cliCommand(`${command} ${words}`)}\``;

export async function nodeFindings(api: ApiClient, home: Home): Promise<NodeFindings> {
  const status = await api.call('status', {});
  const { jobs: listedJobs } = await api.call('jobs', { all: false });
  const workspaces = await api.call('workspaces', { proves: true });

  const self = status.local_node;
  const unfinished = listedJobs.filter(
    (job) => job.state !== 'finished' && (job.origin_id === self || job.executed_on_id === self),
  );
  const jobs = unfinished.map(({ job }) => job);
  const stored = await storedFindings(home, jobs);

  const { projects, unfetched, losses = [] } = workspaces;
  return {
    jobs,
    roots: [...stored.roots, ...projects.map(({ root }) => root)],
    removes: [...removedInMesh(status), ...removedCopiesAndShelves(workspaces)],
    losses: [
      ...unfinished.map(unfinishedJobText),
      ...projects.flatMap(heldChangesTexts),
      ...unfetched.map(unfetchedResultText),
      ...stored.losses,
      ...losses,
    ],
    notices: meshNotices(status),
  };
}

/** A node has no roles once it was revoked or has left, as by an uninstall that was interrupted. */
const isMember = ({ nodes, local_node: self }: StatusReport): boolean =>
  nodes.some(({ id, roles }) => id === self && roles.length > 0);

function otherMembers(status: StatusReport): NodeReport[] {
  if (!isMember(status)) return [];
  return status.nodes.filter(({ id, state }) => id !== status.local_node && state !== 'left');
}

function removedInMesh(status: StatusReport): string[] {
  const others = otherMembers(status);
  if (others.length === 0) return [];

  const onOthers = others
    .filter(({ reachable }) => reachable)
    .map(
      ({ name }) => `on ${name}: the copies of this node's projects, and the output of its jobs`,
    );
  return ["this node's membership of its mesh", ...onOthers];
}

function removedCopiesAndShelves({ workspaces, projects }: WorkspacesReport): string[] {
  const copies = workspaces.map(({ root, origin, only_copies: paths = [] }) => {
    const onlyCopies = paths.length > 0 ? ', with files that jobs left only here' : '';
    return `the copy of ${origin}:${root}${onlyCopies}`;
  });
  const shelves = projects.map(
    ({ root, bytes }) =>
      `the undo data of ${root} (${formatSize(bytes)}): the versions that \`undo\` would bring back`,
  );
  return [...copies, ...shelves];
}

const unfinishedJobText = ({ job, command }: JobRecord): string =>
  `job ${job} (${command}) has not finished: ${advice('wait', job)} waits for it, and \`cancel\` ends it`;

const unfetchedResultText = (job: string): string =>
  `the node that submitted job ${job} has not fetched its result: start that node`;

function meshNotices(status: StatusReport): string[] {
  if (!isMember(status)) return [NO_MEMBER];
  const { nodes, local_node: self } = status;
  const others = otherMembers(status);

  const revoke = `meshwork revoke ${self.slice(0, ID_CHARS_SHOWN)}`;
  const notices = others
    .filter(({ reachable }) => !reachable)
    .map(
      ({ name }) =>
        `${name} cannot be reached, and keeps its copies of this node's projects: run \`meshwork workspaces rm\` there. An admin ends this node's membership by \`${revoke}\``,
    );

  const admins = nodes.filter(({ roles, state }) => roles.includes('admin') && state !== 'left');
  const isOnlyAdmin = admins.length === 1 && admins[0]?.id === self;
  if (isOnlyAdmin && others.length > 0)
    notices.push(
      `this is the only admin: the others can invite no node afterwards. ${advice('promote', 'NODE')} avoids that`,
    );
  return notices;
}
