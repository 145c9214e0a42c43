// At the end of a command that may have used containers, its origin asks which of them still run,
// has them followed, and says so in the command's result.
import { nowMs } from '../../platform/machine-loop.ts';
import { waitUntil } from '../../platform/pause.ts';
import {
  CONTAINER_NAME_CHARS_MAX,
  type ContainerSearch,
  ENGINES,
  type FoundContainer,
  START_WORDS_MAX,
} from '../../protocol/jobs/containers.ts';
import { endedByItself } from '../../protocol/jobs/jobs.ts';
import {
  type AttemptKey,
  cliCommand,
  escapeControls,
  type JobId,
  messageOf,
  type NodeId,
} from '../../util/index.ts';
import type { Followed } from '../containers/followed-containers.ts';
import { mayRunInForegroundOf, namesOfContainers, runOnNotice } from '../rules/containers.ts';
import { explainMissingGroups } from '../rules/missing-groups.ts';
import { hasFailedByItself } from '../rules/tries/first-try.ts';
import { type ActiveJob, connectedAttemptOf } from './active-job.ts';
import type { EndedResult } from './groups.ts';
import type { SharedState } from './shared-state.ts';

/** No engine starts a container faster. */
const CONTAINER_START_MS_MIN = 100;
/** How long a result waits for the follower and its ports, which the next command may need. */
const FOLLOWER_START_MS_MAX = 5000;
/** Engines give a container ten seconds to stop, unless it asks for more. */
const STOP_MS_MAX = 30_000;
const LOOK_EVERY_MS = 25;
const LATER_LOOKS_MS = [3000, 30_000];

/** How a node finds the containers of a job; null if it is not to look for any. */
export function containerSearchOf(
  { followed, projects, factsOfNode, link, self }: SharedState,
  { job, prepared }: ActiveJob,
  node: NodeId,
): ContainerSearch | null {
  if (node !== self() && link(node) === null) return null;

  const record = followed.of(job);
  if (record !== undefined)
    return { engines: [record.engine], ids: record.containers.map(({ id }) => id) };

  const { containers, placement } = prepared ?? {};
  // Any program of a project that has used containers on this node may call the engine unseen.
  if (containers === undefined && placement?.workspace?.imagesAt !== node) return null;

  const installed = ENGINES.filter((engine) => engine in (factsOfNode(node)?.tools ?? {}));
  const called = ENGINES.filter((engine) => containers?.tools.some((it) => it.startsWith(engine)));
  const engines = called.length > 0 ? called : installed;
  if (engines.length === 0) return null;

  const words = containers?.startWords.filter((word) => word.length <= CONTAINER_NAME_CHARS_MAX);
  const project = projects.projectOf(job)?.key;
  return { engines, project, start_words: words?.slice(0, START_WORDS_MAX) };
}

/**
 * Looks for the containers that an attempt has left, and has them followed. Never rejects.
 * @returns notices for its result; null if there is nothing to look for
 */
export function followContainers(
  shared: SharedState,
  active: ActiveJob,
  result: EndedResult,
): Promise<string[]> | null {
  const { place, ended } = result;
  const isSeenToUseThem = active.prepared?.containers !== undefined;
  const mayHaveUsedThem = ended.duration_ms >= CONTAINER_START_MS_MIN && !active.spec.batch;
  const record = shared.followed.of(active.job);
  if (!isSeenToUseThem && !mayHaveUsedThem && record === undefined) return null;

  const search = containerSearchOf(shared, active, place.node);
  if (search === null) return null;
  // Containers of this machine need no follower, so they matter only if their command was ended.
  if (place.node === shared.self() && endedByItself(ended.outcome)) {
    const mayBeRefused = isSeenToUseThem && hasFailedByItself(ended.outcome);
    return mayBeRefused ? noticesOnOwnEngine(shared, result, search) : null;
  }
  if (record !== undefined) return replaceFollower(shared, record, result, search);
  return followNew(shared, active, result, search);
}

async function noticesOnOwnEngine(
  shared: SharedState,
  result: EndedResult,
  search: ContainerSearch,
): Promise<string[]> {
  const found = await shared.askForContainers(result.place.node, result.ended, search);
  return found.ok ? [] : noticesOnGroups(shared, result);
}

/** For a command whose engine does not answer meshwork either, which a missing group can explain. */
async function noticesOnGroups(
  { askForUpkeep, self, log }: SharedState,
  { place, ended }: EndedResult,
): Promise<string[]> {
  if (!hasFailedByItself(ended.outcome)) return [];
  try {
    const restart = place.node === self() ? cliCommand('restart') : 'meshwork restart';
    const lack = explainMissingGroups(await askForUpkeep(place.node), restart);
    return lack === null
      ? []
      : [escapeControls(`on ${place.name}, ${lack.text}: \`${lack.remedy}\``)];
  } catch (error) {
    log.debug('a node does not tell its groups', { node: place.name, error: messageOf(error) });
    return [];
  }
}

async function replaceFollower(
  shared: SharedState,
  record: Followed,
  { ended, place }: EndedResult,
  search: ContainerSearch,
): Promise<string[]> {
  const running = await shared.askForContainers(place.node, ended, search);
  if (shared.isDaemonEnding()) return [];

  const ids = running.ok ? running.value.map(({ id }) => id) : null;
  if (record.verb === 'wait' && ids?.length === 0)
    void followIfBack(shared, { ...record }, ended, search);
  const next = shared.followed.replace(ended.job, ids, ended.duration_ms);
  const wasCancelled = record.verb === 'stop' && ended.outcome.kind === 'cancelled';
  if (!wasCancelled) return [];

  if (next !== null) await waitUntil(() => !shared.jobs.has(next), LOOK_EVERY_MS, STOP_MS_MAX);
  if (!shared.followed.all.includes(record)) return [];
  const names = namesOfContainers(record.containers);
  return [`${names} may still run on ${place.name}: meshwork goes on trying to stop that`];
}

/** Containers that are restarted on their node, or with their engine, are gone for a moment. */
async function followIfBack(
  shared: SharedState,
  record: Followed,
  follower: AttemptKey,
  search: ContainerSearch,
): Promise<void> {
  for (const pauseMs of LATER_LOOKS_MS) {
    await new Promise((resolve) => setTimeout(resolve, pauseMs).unref());
    if (shared.isDaemonEnding()) return;

    const running = await shared.askForContainers(record.node, follower, search);
    const containers = running.ok ? running.value.filter(({ id }) => !shared.followed.has(id)) : [];
    if (containers.length > 0) return void shared.followed.add({ ...record, containers });
  }
}

async function followNew(
  shared: SharedState,
  active: ActiveJob,
  result: EndedResult,
  search: ContainerSearch,
): Promise<string[]> {
  const { node, name } = result.place;
  const root = shared.projects.projectOf(active.job)?.root ?? '';
  shared.followed.noteDoubt(node, root, true);
  const found = await shared.askForContainers(node, result.ended, search);
  if (shared.isDaemonEnding()) return [];
  if (!found.ok) {
    const why = `${name} can't tell whether a container runs on: ${escapeControls(found.error)}`;
    shared.log.warn(why, { job: active.job });
    return endedByItself(result.ended.outcome) ? noticesOnGroups(shared, result) : [why];
  }

  shared.followed.noteDoubt(node, root, false);
  shared.followed.noteAnswer(
    node,
    found.value.map(({ id }) => id),
  );
  const left = found.value.filter((container) => isLeftBy(shared, active, result, container));

  const byEngine = ENGINES.map((engine) => left.filter((one) => one.engine === engine));
  const notices = byEngine.map(async (containers) => {
    const [first] = containers;
    if (first === undefined) return [];
    if (node === shared.self()) return [runOnNotice(containers, name, null)];

    const { project, ports } = filesAndPortsOf(shared, active, containers);
    const follower = shared.followed.add({
      node,
      engine: first.engine,
      containers,
      project,
      ports,
    });
    const ofPorts =
      follower === null ? [] : await whenFollowed(shared, active, follower, node, containers);
    return [runOnNotice(containers, name, follower, project !== null), ...ofPorts];
  });
  return (await Promise.all(notices)).flat();
}

function isLeftBy(
  { followed, jobs, projects }: SharedState,
  { job }: ActiveJob,
  { place, ended }: EndedResult,
  container: FoundContainer,
): boolean {
  if (followed.has(container.id)) return false;
  // The result of a command that meshwork has ended must not hide what may be its own container.
  if (!endedByItself(ended.outcome)) return true;

  return !jobs.values().some((other) => {
    const runsBeside = other.job !== job && connectedAttemptOf(other)?.node === place.node;
    if (!runsBeside || !other.prepared?.containers?.startWords.length) return false;
    const ageMs = Date.now() - other.entry.submitted_ms;
    const hasSameProject = projects.projectOf(other.job)?.key === projects.projectOf(job)?.key;
    return mayRunInForegroundOf({ ageMs, hasSameProject }, container);
  });
}

/** A follower gets the files that the command got, such as those of its `--include`, if a container may see them. */
function filesAndPortsOf(
  { projects }: SharedState,
  { job, spec: { sync, ports } }: ActiveJob,
  containers: readonly FoundContainer[],
): Pick<Followed, 'project' | 'ports'> {
  const root = projects.projectOf(job)?.root;
  const hasSharedTree = root !== undefined && sync?.returns === true && !sync.clean;
  const maySeeIt = containers.some((one) => one.may_see_tree !== false);
  return { project: hasSharedTree && maySeeIt ? { root, sync } : null, ports };
}

/** @returns the notices on the containers' ports */
async function whenFollowed(
  { jobs, origin, ports }: SharedState,
  { spec }: ActiveJob,
  follower: JobId,
  node: NodeId,
  containers: readonly FoundContainer[],
): Promise<string[]> {
  const published = spec.ports === undefined ? containers.flatMap((one) => one.ports) : [];
  const notices = (): string[] => published.flatMap((it) => ports.origin.noticeOn(node, it) ?? []);
  const isReady = (): boolean =>
    origin.statusOf(follower, nowMs())?.state === 'running' &&
    notices().length === published.length;

  await waitUntil(() => isReady() || !jobs.has(follower), LOOK_EVERY_MS, FOLLOWER_START_MS_MAX);
  return notices();
}
