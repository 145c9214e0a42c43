/** What the worlds of jobs and of batches say of their machines and jobs. */
import type { JobId } from '../../src/util/ids.ts';
import type { Submission } from '../../src/jobs/rules/scheduling/origin-job.ts';
import { NEUTRAL_TERMS } from '../../src/commands/rules/placement-request.ts';
import type { Facts, Load } from '../../src/protocol/mesh/facts.ts';
import type { JobSpec } from '../../src/protocol/jobs/job-spec.ts';
import type { JobMessage } from '../../src/protocol/jobs/jobs.ts';

export interface MachineSetup {
  readonly slots: number;
  readonly cores: number;
}

interface Machine {
  readonly index: number;
  readonly setup: MachineSetup;
}

export const isForExecutor = (message: JobMessage): boolean =>
  [
    'job.reserve',
    'job.release',
    'job.start',
    'job.cancel',
    'job.attach',
    'job.detach',
    'job.ack',
    'job.resize',
  ].includes(message.t);

export function submissionOf(
  job: JobId,
  { command, target, requires, sync, terminal, locks }: JobSpec,
): Submission {
  const where = { path: '/work', home_relative: null, boot_id: null, device: '1', inode: '1' };
  const cwd = { ...where, clean_commit: null, git_prefix: null };
  const known = {
    jobClass: 'heavy',
    classReason: 'make',
    tools: ['make'],
    toolsHere: ['make'],
    pins: {},
  } as const;
  const placement = {
    ...known,
    target,
    requires,
    ...(locks && { locks }),
    ...(sync === null ? {} : { workspace: NEUTRAL_TERMS }),
  };
  return {
    job,
    command,
    cwd,
    placement: terminal !== null ? { ...placement, slotless: true } : placement,
  };
}

export function factsOf({ index, setup }: Machine): Facts {
  const platform = { os: 'linux', arch: 'x64', version: '0.1.0' } as const;
  const more = {
    tools: { make: '4.3' },
    labels: {},
    gpus: [],
    on_battery: false,
    overridden: false,
  };
  return { name: `n${index}`, ...platform, ...setup, memory_bytes: 2 ** 34, ...more };
}

export function loadOf({ setup }: Machine): Load {
  return {
    cpu_percent: 5,
    memory_percent: 20,
    memory_available_bytes: 2 ** 33,
    load_1m: 0.1,
    psi_cpu_some_avg10: null,
    jobs_running: 0,
    jobs_queued: 0,
    slots_free: setup.slots,
    overloaded: false,
  };
}
