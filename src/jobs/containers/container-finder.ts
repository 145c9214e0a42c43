// The executor's side of containers: asks the engines which containers belong to an attempt.
import type { ThisNode } from '../../mesh/index.ts';
import {
  arePlainVolumes,
  type Container,
  type EngineAccount,
  runningContainers,
} from '../../platform/container-engines.ts';
import { realPathOrNull } from '../../platform/files/user-files.ts';
import { withSession } from '../../platform/machine/login-variables.ts';
import {
  CONTAINER_NAME_CHARS_MAX,
  CONTAINERS_MAX,
  type ContainerSearch,
  type Engine,
  type FoundContainer,
} from '../../protocol/jobs/containers.ts';
import { PORTS_MAX } from '../../protocol/jobs/job-spec.ts';
import type { ExecutorFiles } from '../../sync/index.ts';
import { type AttemptKey, err, type NodeId, ok, type Result } from '../../util/index.ts';
import { type AttemptFacts, seesTree, tieOf } from '../rules/containers.ts';
import type { AttemptRecords } from '../rules/executor/attempt-records.ts';

export interface FindingNode extends Pick<ThisNode, 'home' | 'login' | 'user' | 'launcher'> {
  readonly attempts: { readonly records: Pick<AttemptRecords, 'get'> };
  readonly files: Pick<ExecutorFiles, 'sharedRoot'>;
}

export async function findContainers(
  node: FindingNode,
  origin: NodeId,
  key: AttemptKey,
  search: ContainerSearch,
): Promise<Result<FoundContainer[], string>> {
  // The containers of a cluster's commands run on other hosts.
  if (node.launcher.elsewhere !== null) return ok([]);

  const attempt = await attemptFactsOf(node, origin, key, search);
  if (attempt === null) return err('it has no record of that job');

  const account = { env: withSession(node.login), user: node.user };
  const isOwn = (one: Container): boolean =>
    search.ids?.includes(one.id) ?? tieOf(one, attempt) !== null;
  const ask = async (engine: Engine): Promise<Result<FoundContainer[], string>> => {
    const running = await runningContainers(engine, account);
    if (!running.ok) return running;

    const own = running.value.filter(isOwn);
    const apart = await apartFromTree(own, attempt, engine, account);
    return ok(
      own.map((one) => ({
        ...described(engine, one),
        is_of_tree: tieOf(one, attempt) === 'tree',
        may_see_tree: !apart.includes(one),
      })),
    );
  };
  const answers = await Promise.all(search.engines.map(ask));
  if (!answers.some((answer) => answer.ok)) return answers[0] ?? ok([]);

  // `docker` may be a script that runs podman, and both then list the same containers.
  const all = answers.flatMap((answer) => (answer.ok ? answer.value : []));
  const byId = new Map(all.map((container) => [container.id, container]));
  return ok([...byId.values()].slice(0, CONTAINERS_MAX));
}

const real = async (path: string): Promise<string> => (await realPathOrNull(path)) ?? path;

async function attemptFactsOf(
  { attempts, files, home }: FindingNode,
  origin: NodeId,
  key: AttemptKey,
  { project, start_words: startWords = [] }: ContainerSearch,
): Promise<AttemptFacts | null> {
  const attempt = attempts.records.get(key);
  if (attempt?.from !== origin) return null;

  const tree = project === undefined ? null : await files.sharedRoot(origin, project);
  return {
    startedAtMs: attempt.startedAtMs,
    cwd: await real(attempt.cwd),
    tree: tree === null ? null : await real(tree),
    allTrees: await real(home.trees),
    startWords,
  };
}

/**
 * Those that surely mount nothing of the tree. Older ones mostly have a follower, and are left out.
 * A mount whose path does not exist here is one of the engine's virtual machine, and may stand for
 * any folder. It counts as the tree, since a service would otherwise miss all edits without a word.
 */
async function apartFromTree(
  containers: readonly Container[],
  { tree, startedAtMs }: AttemptFacts,
  engine: Engine,
  account: EngineAccount,
): Promise<Container[]> {
  if (tree === null) return [];

  const apart: Container[] = [];
  for (const one of containers.filter((it) => it.startedAtMs >= startedAtMs)) {
    const mounts = await Promise.all(one.mounts.map(realPathOrNull));
    if (
      !seesTree(
        mounts.map((mount) => mount ?? tree),
        tree,
      )
    )
      apart.push(one);
  }
  const volumes = apart.flatMap((one) => one.volumes);
  return (await arePlainVolumes(engine, volumes, account)) ? apart : [];
}

const described = (engine: Engine, container: Container): Omit<FoundContainer, 'is_of_tree'> => ({
  engine,
  id: container.id,
  name: container.name.slice(0, CONTAINER_NAME_CHARS_MAX),
  age_ms: Date.now() - container.startedAtMs,
  is_detached: container.isDetached,
  ports: container.ports.slice(0, PORTS_MAX),
});
