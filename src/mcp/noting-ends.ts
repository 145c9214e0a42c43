import { isTable } from '../util/index.ts';
import type { SeenEnds } from '../client/seen-ends.ts';
import type { Tool, ToolResult } from './tool.ts';

/** Makes a tool note the ends of jobs that it shows to the model, so that no hook reports them as news. */
export function notingEnds(tool: Tool, seen: SeenEnds): Tool {
  const noted = (result: ToolResult): ToolResult => {
    const jobs = result.document['jobs'] ?? result.document['results'];
    for (const job of Array.isArray(jobs) ? jobs.filter(isTable) : [result.document])
      if (job['state'] === 'finished' && typeof job['job_id'] === 'string') seen.mark(job['job_id']);
    return result;
  };
  return { ...tool, run: (args, context) => seen.whileReading(() => tool.run(args, context).then(noted)) };
}
