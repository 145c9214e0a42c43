// What `meshwork uninstall` finds in a node: work that would be lost, and what other nodes keep of it.
import { formatSize, ownCommand } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import type { Home } from '../../client/daemon-control.ts';

/** Each list has lines for people, except `jobs` and `roots`. */
export interface NodeFindings {
  /** The ids of the unfinished jobs that this node submitted or runs. */
  readonly jobs: readonly string[];
  /** The folders of the projects that this node has sent. */
  readonly roots: readonly string[];
  readonly removes: readonly string[];
  /** Work that may have no other copy, each with the way to save it. Only `--force` gives it up. */
  readonly losses: readonly string[];
  readonly notices: readonly string[];
}

/** What the node's files alone tell. @param running these jobs are named elsewhere */
export async function storedFindings(home: Home, running: readonly string[] = []): Promise<NodeFindings> {
  const { projectRecords } = await import('../../client/project-records.ts');
  const { projects, pending } = projectRecords(home);
  const changes = pending
    .filter(({ job }) => !running.includes(job))
    .map(
      ({ job, terms }) => `changes of job ${job} are still on ${terms.nodeName}: ${advice('apply', job)} brings them`,
    );
  const products = projects.flatMap(({ root, products_at: at }) =>
    at === null ? [] : `${root} lacks ${at.what}: ${advice('cp', 'NODE:PATH PATH')} fetches such files`,
  );
  const roots = projects.flatMap(({ root, repository }) => [root, repository ?? root]);
  return { jobs: [], roots, removes: [], losses: [...changes, ...products], notices: [] };
}

const advice = (command: string, words: string): string => `\`${ownCommand(`${command} ${words}`)}\``;

export async function nodeFindings(api: ApiClient, home: Home): Promise<NodeFindings> {
  const { nodes, local_node: self } = await api.call('status', {});
  const listed = await api.call('jobs', { all: false });
  const { workspaces, projects = [], unfetched = [] } = await api.call('workspaces', {});
  const running = listed.jobs.filter(
    (job) => job.state !== 'finished' && (job.origin_id === self || job.executed_on_id === self),
  );
  const jobs = running.map(({ job }) => job);
  const stored = await storedFindings(home, jobs);
  const others = nodes.filter(({ id, state }) => id !== self && state !== 'left');
  const reached = others.filter(({ reachable }) => reachable).map(({ name }) => name);
  const admins = nodes.filter(({ roles, state }) => roles.includes('admin') && state !== 'left');
  const isOnlyAdmin = others.length > 0 && admins.length === 1 && admins[0]?.id === self;
  return {
    jobs,
    roots: [...stored.roots, ...projects.map(({ root }) => root)],
    removes: [
      ...(others.length === 0 ? [] : ["this node's membership of its mesh"]),
      ...reached.map((name) => `on ${name}: the copies of this node's projects, and the output of its jobs`),
      ...workspaces.map(({ root, origin }) => `the copy of ${origin}:${root}, with files that jobs left only here`),
      ...projects.map(
        ({ root, bytes }) => `the shelf of ${root} (${formatSize(bytes)}): the versions that \`undo\` would bring back`,
      ),
    ],
    losses: [
      ...running.map(
        ({ job, command }) =>
          `job ${job} (${command}) has not finished: ${advice('wait', job)} waits for it, and \`cancel\` ends it`,
      ),
      ...projects.flatMap(({ root, waiting }) =>
        waiting.map(
          (job) => `changes of job ${job} to ${root} are held: ${advice('apply', job)} takes them, \`diff\` shows them`,
        ),
      ),
      ...unfetched.map((job) => `the node that submitted job ${job} has not fetched its result: start that node`),
      ...stored.losses,
    ],
    notices: [
      ...others
        .filter(({ reachable }) => !reachable)
        .map(
          ({ name }) =>
            `${name} cannot be reached, and keeps its copies of this node's projects: run \`meshwork workspaces rm\` there. An admin ends this node's membership by \`meshwork revoke ${self.slice(0, 8)}\``,
        ),
      ...(isOnlyAdmin
        ? [`this is the only admin: the others can invite no node afterwards. ${advice('promote', 'NODE')} avoids that`]
        : []),
    ],
  };
}
