import { realpath } from 'node:fs/promises';
import { captureLoginEnvironment, resolveExecUser } from '../../platform/machine/login-environment.ts';
import { lookUpCommand } from '../../processes/program-search.ts';
import { notShared, SlurmClient } from '../../jobs/cluster/slurm-client.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { Home } from '../../settings/home-paths.ts';
import { advice, commandIn, fault, type Finding, well } from './check.ts';

const NAME = 'cluster';
const PROBE_WAIT_S = 10;
/** What srun prints if Slurm accepted a job, but no machine became free in time. */
const BUSY = /nodes are busy/;

/** Whether `exec.launcher` can start commands. With Slurm, a tiny job looks for MESHWORK_HOME. Null without a launcher. */
export async function clusterFinding(home: Home, exec: Config['exec']): Promise<Finding | null> {
  const { launcher, launcher_options: options } = exec;
  if (launcher === '') return null;
  const user = await resolveExecUser(exec.user, process.env);
  const { env } = await captureLoginEnvironment({ user, daemonEnv: process.env });
  if (launcher !== 'slurm') {
    const found = await lookUpCommand(launcher[0] ?? '', env['PATH'], '/');
    return found.kind === 'found' ? well(NAME, `${found.file} starts commands`) : fault(NAME, found.message);
  }
  return slurmFinding(new SlurmClient(env, options), home.path);
}

export async function slurmFinding(slurm: SlurmClient, home: string): Promise<Finding> {
  const machines = await slurm.machines();
  if (!machines.ok) return fault(NAME, machines.error);
  const seen = await slurm.probe(await realpath(home), PROBE_WAIT_S);
  if (!seen.ok && BUSY.test(seen.error)) {
    const found = `Slurm takes jobs, but had no free machine within ${PROBE_WAIT_S} s, so the shared disk was not checked`;
    return advice(NAME, found, 'run this check again when the cluster has room');
  }
  if (!seen.ok) return fault(NAME, `a tiny job did not run: ${seen.error}`);
  if (!seen.value.isSeen) return fault(NAME, notShared(home), commandIn(notShared(home)));
  const cpus = machines.value.reduce((sum, machine) => sum + machine.cpus, 0);
  const { whyNoViews } = seen.value;
  const paths = whyNoViews === null ? 'projects at their own paths' : `projects at other paths (${whyNoViews})`;
  return well(NAME, `Slurm offers ${cpus} CPUs, and a job there sees ${home}, and ${paths}`);
}
