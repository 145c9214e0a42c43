import { knowsContext, settingsForOlder } from '../../commands/index.ts';
import { namedFunctions } from '../../commands/rules/environment/shell-functions.ts';
import type { JobContext } from '../../protocol/job-spec.ts';
import { type JobMessage, type JobMessageOf, TOOL_CHARS_MAX, TOOLS_WANTED_MAX } from '../../protocol/jobs.ts';
import { isBeforeProtocol4 } from '../../protocol/version.ts';
import type { JobLink } from '../executor/executor-streams.ts';

/** Adapts a `job.reserve` request to the protocol version of the node at the other end of `link`. */
export function fittedReserve(
  reserve: JobMessageOf<'job.reserve'>,
  link: JobLink | null,
  context: JobContext | undefined,
): JobMessage {
  const { command, settings } = reserve;
  // An older node can't receive shell functions. Requiring them as programs makes that node refuse the job.
  const named = knowsContext(link) ? [] : Object.keys(namedFunctions(command, context?.functions ?? {}));
  return {
    ...reserve,
    tools: [...reserve.tools, ...named.map((name) => name.slice(0, TOOL_CHARS_MAX))].slice(0, TOOLS_WANTED_MAX),
    ...(context && { context }),
    ...(settings && isBeforeProtocol4(link) && { settings: settings.map(settingsForOlder) }),
  };
}
