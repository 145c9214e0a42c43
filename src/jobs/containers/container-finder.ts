// The executor's side of containers: asks the engines which containers belong to an attempt.
import type { ThisNode } from '../../mesh/index.ts';
import { type Container, runningContainers } from '../../platform/container-engines.ts';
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
import { tieOf } from '../rules/containers.ts';
import type { AttemptRecords } from '../rules/executor/attempt-records.ts';

export interface FindingNode extends Pick<ThisNode, 'home' | 'login' | 'user' | 'launcher'> {
  readonly attempts: { readonly records: Pick<AttemptRecords, 'get'> };
  readonly files: Pick<ExecutorFiles, 'sharedRoot'>;
}

type Tie = (container: Container) => ReturnType<typeof tieOf>;

/** @returns the running containers of an origin's attempt, or why they are unknown */
export async function findContainers(
  node: FindingNode,
  origin: NodeId,
  key: AttemptKey,
  search: ContainerSearch,
): Promise<Result<FoundContainer[], string>> {
  // The containers of a cluster's commands run on other hosts.
  if (node.launcher.elsewhere !== null) return ok([]);

  const tie = await tieFor(node, origin, key, search);
  if (tie === null) return err('it has no record of that job');

  const ask = async (engine: Engine): Promise<Result<FoundContainer[], string>> => {
    const running = await runningContainers(engine, {
      env: withSession(node.login),
      user: node.user,
    });
    if (!running.ok) return running;
    const own = running.value.filter((container) => tie(container) !== null);
    return ok(own.map((container) => described(engine, container, tie(container) === 'tree')));
  };
  const answers = await Promise.all(search.engines.map(ask));
  if (!answers.some((answer) => answer.ok)) return answers[0] ?? ok([]);

  // `docker` may be a script that runs podman, and both then list the same containers.
  const all = answers.flatMap((answer) => (answer.ok ? answer.value : []));
  const byId = new Map(all.map((container) => [container.id, container]));
  return ok([...byId.values()].slice(0, CONTAINERS_MAX));
}

async function tieFor(
  { attempts, files, home }: FindingNode,
  origin: NodeId,
  key: AttemptKey,
  { ids, project, start_words: startWords = [] }: ContainerSearch,
): Promise<Tie | null> {
  const attempt = attempts.records.get(key);
  if (attempt?.from !== origin) return null;
  if (ids !== undefined) return ({ id }) => (ids.includes(id) ? 'words' : null);

  const real = async (path: string): Promise<string> => (await realPathOrNull(path)) ?? path;
  const tree = project === undefined ? null : await files.sharedRoot(origin, project);
  const places = {
    startedAtMs: attempt.startedAtMs,
    cwd: await real(attempt.cwd),
    tree: tree === null ? null : await real(tree),
    allTrees: await real(home.trees),
    startWords,
  };
  return (container) => tieOf(container, places);
}

const described = (engine: Engine, container: Container, isOfTree: boolean): FoundContainer => ({
  engine,
  id: container.id,
  name: container.name.slice(0, CONTAINER_NAME_CHARS_MAX),
  age_ms: Date.now() - container.startedAtMs,
  is_detached: container.isDetached,
  is_of_tree: isOfTree,
  ports: container.ports.slice(0, PORTS_MAX),
});
