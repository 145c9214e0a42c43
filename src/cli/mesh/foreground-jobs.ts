// A job in the foreground ends if its origin or its node gets another protocol: the program that
// waits for it can't go on with the new daemon. `upgrade` and `restart` name such jobs first.
import { countOf } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import { PROTOCOL } from '../../protocol/version.ts';
import type { ApiClient, JobRecord, NodeReport } from '../../client/types.ts';
import { printError } from '../output/print.ts';
import { canAsk, saysYesByDefault } from '../output/questions.ts';

const RECHECK_MS = 500;

/**
 * Names the jobs that end when these nodes get this program. At a terminal, offers to wait for them.
 * @param ids the nodes that are about to be restarted or upgraded
 * @returns the lines on the jobs that were not waited for
 */
export async function warnOfForegroundJobs(
  api: ApiClient,
  ids: readonly string[],
  json: boolean,
): Promise<string[]> {
  const losses = await lossesAt(api, ids);
  for (const line of losses) printError(line);
  if (losses.length === 0 || !canAsk(json)) return losses;
  if (!(await saysYesByDefault('Wait until these jobs have finished?'))) return losses;

  printError('waits for them; Ctrl-C leaves, and changes nothing');
  while ((await lossesAt(api, ids)).length > 0) await pause(RECHECK_MS);
  return [];
}

async function lossesAt(api: ApiClient, ids: readonly string[]): Promise<string[]> {
  const { nodes, local_node: ownId } = await api.call('status', {});
  const protocolOf = ({ id, protocol }: NodeReport): number | undefined =>
    id === ownId ? api.daemon.protocol : protocol;
  const changing = nodes.filter((node) => ids.includes(node.id) && protocolOf(node) !== PROTOCOL);
  if (changing.length === 0) return [];

  const { jobs } = await api.call('jobs', { all: false });
  const unfinished = jobs.filter(({ state }) => state !== 'finished');
  const isLost = ({ background, origin_id: origin, executed_on_id: executor }: JobRecord) =>
    !background && changing.some(({ id }) => id === origin || id === executor);
  const listed = unfinished
    .filter(isLost)
    .map(
      ({ job, command, origin }) =>
        `the upgrade ends job ${job} (\`${command}\`), since it runs in the foreground of ${origin}`,
    );
  // An old origin gives up a queued job if the only nodes that could take it are upgraded first.
  const queued = unfinished
    .filter((job) => job.state === 'queued' && job.origin_id !== ownId && job.background)
    .map(
      ({ job, command, origin }) =>
        `the upgrade may end job ${job} (\`${command}\`), since it waits in the queue of ${origin}`,
    );

  // Once this node has the new protocol, the others tell it only how many jobs they run.
  const silentNodes = api.daemon.protocol === PROTOCOL ? changing : [];
  return [...listed, ...queued, ...silentNodes.flatMap((node) => unlistedJobs(node, unfinished))];
}

function unlistedJobs({ id, name, jobs_running: running }: NodeReport, listed: JobRecord[]) {
  const count = (running ?? 0) - listed.filter((job) => job.executed_on_id === id).length;
  if (count <= 0) return [];
  return [
    `${name} runs ${countOf(count, 'job')} that only \`meshwork jobs\` there lists: the upgrade ends any in the foreground`,
  ];
}
