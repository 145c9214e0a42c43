// The two causes to send a project ahead: a command has stayed here only for want of a copy, or an
// agent's session has begun. This file chooses the node, and `FirstCopies` sends the files.
import { waitUntil } from '../../platform/pause.ts';
import type { ClientEnvironment, JobSpec } from '../../protocol/jobs/job-spec.ts';
import { type JobId, messageOf, type NodeId } from '../../util/index.ts';
import type { CopyRequest } from '../rules/scheduling/origin-job.ts';
import { copyRequestOf } from '../rules/scheduling/reserve-message.ts';
import { type LastChoice, lastChoiceFor } from './history/last-choice.ts';
import type { SharedState } from './shared-state.ts';

/** A session may just have started this daemon, whose links take a moment. */
const LINK_WAIT_MS_MAX = 10_000;
const LINK_CHECK_MS = 200;

/** @param copies for the nodes that would be faster, the best first */
export function sendAheadOfJob(
  shared: SharedState,
  job: JobId,
  copies: readonly CopyRequest[],
): void {
  const spec = shared.jobs.get(job)?.spec;
  if (spec === undefined) return;

  const chosen = lastChoiceAround(shared, spec.cwd)?.node;
  const allowed = copies.filter(({ node }) => !isCluster(shared, node));
  const toChosen = allowed.filter(({ node }) => node === chosen);
  sendToOneOf(shared, job, spec, toChosen.length > 0 ? toChosen : allowed);
}

/**
 * Examines the repository's last offloaded command as if it were given in the session's work tree.
 * So whatever would keep that command from the node also keeps the files here. Never rejects.
 * @param job an id under which nothing runs
 * @param template the history must have loaded the project of its folder
 */
export async function sendAheadOfSession(
  shared: SharedState,
  job: JobId,
  template: Omit<JobSpec, 'command'>,
  environment: ClientEnvironment | null,
): Promise<void> {
  const choice = lastChoiceAround(shared, template.cwd);
  if (choice === null || !shared.config.sync.send_ahead) return;

  const { node, line, cwd } = choice;
  const giveUp = (why: string): void =>
    shared.log.info('project not sent ahead', { project: template.cwd, why });
  if (shared.facts().on_battery) return giveUp('this machine is on battery');
  const isInReach = (): boolean => candidateOf(shared, node)?.reachable === true;
  if (!(await waitUntil(isInReach, LINK_CHECK_MS, LINK_WAIT_MS_MAX)))
    return giveUp('the link is down');
  if (isCluster(shared, node)) return giveUp('its node is a cluster');

  const spec: JobSpec = { ...template, cwd, command: { kind: 'line', line } };
  shared.projects.noteOnlyAhead(job);
  try {
    const prepared = await shared.prepare(job, spec, environment);
    const placement = shared.origin.placementOf(prepared);
    const eligible = placement.kind === 'candidates' ? placement.ordered : [];
    const ranked = eligible.find(({ id }) => id === node);
    if (ranked === undefined) giveUp('its last command would not go there now');
    else if (prepared.placement.workspace?.lacksCopy(node) === true)
      sendToOneOf(shared, job, spec, [copyRequestOf(prepared, ranked)]);
  } catch (error) {
    giveUp(messageOf(error));
  } finally {
    shared.projects.finished(job, null);
  }
}

function sendToOneOf(
  shared: SharedState,
  job: JobId,
  spec: JobSpec,
  copies: readonly CopyRequest[],
): void {
  const targets = copies.map(({ node, name, reserve }) => ({
    node,
    name,
    requestLease: (signal: AbortSignal) => shared.copyLeases.request(node, reserve, signal),
  }));
  void shared.projects.firstCopies.send(job, spec, targets);
}

/** A cluster's daemon runs on a login node, whose disk and processors many people share. */
const isCluster = (shared: SharedState, node: NodeId): boolean =>
  candidateOf(shared, node)?.load?.cluster !== undefined;

const lastChoiceAround = ({ history, store }: SharedState, cwd: string): LastChoice | null =>
  lastChoiceFor(history.placeOf(cwd), [...store.finished.values()], Date.now());

const candidateOf = ({ origin }: SharedState, node: NodeId) =>
  origin.candidates().find(({ id }) => id === node);
