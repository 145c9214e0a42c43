// With MESHWORK=off a command runs here without a job. If it has just failed on another node, its end tells the daemon
// whether it needs this machine.
import { MeshError } from '../../util/index.ts';
import type { JobSpec } from '../../client/types.ts';
import { type Connect, withApi } from '../connect.ts';
import { printError } from '../output.ts';

/** Calls `run`, and tells the daemon before and after. The command runs whether or not a daemon listens. */
export async function watchedByDaemon(connect: Connect, spec: JobSpec, run: () => Promise<number>): Promise<number> {
  const tell = (code: number | null) =>
    withApi(connect, (api) => api.call('run_in_place', { spec, exit_code: code })).catch((error: unknown) => {
      if (error instanceof MeshError) return null;
      throw error;
    });
  if (process.env['MESHWORK'] !== 'off' || (await tell(null)) === null) return run();
  const code = await run();
  for (const notice of (await tell(code))?.notices ?? []) printError(notice);
  return code;
}
