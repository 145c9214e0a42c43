import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { machinesOf } from '../../../src/jobs/cluster/slurm-answers.ts';
import { SlurmClient } from '../../../src/jobs/cluster/slurm-client.ts';
import { type JobNeeds, srunWords } from '../../../src/jobs/cluster/srun-words.ts';
import { slurmFinding } from '../../../src/daemon/doctor/commands.ts';
import type { Launchable } from '../../../src/processes/launcher-interface.ts';
import { temporaryFolders, writeScript } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();

/** @param srun what that program does; null if it is missing */
function clientWith(srun: string | null): SlurmClient {
  const bin = temporaryFolder();
  writeScript(join(bin, 'sinfo'), "echo 'c1|main*|4/0/0/4|4000|(null)|(null)'");
  if (srun !== null) writeScript(join(bin, 'srun'), srun);
  return new SlurmClient({ PATH: bin }, []);
}

const refusing = (why: string): SlurmClient =>
  clientWith(`echo 'srun: error: Unable to allocate resources: ${why}' >&2; exit 1`);

describe('a look at a cluster', () => {
  it('the check of a cluster finds no machines without srun', async () => {
    expect(await clientWith(null).machines()).toEqual({
      ok: false,
      error: expect.stringContaining('srun cannot be started'),
    });
  });

  it('the check of a cluster takes a rejected job for a fault', async () => {
    expect(await slurmFinding(refusing('Invalid account'), temporaryFolder())).toMatchObject({
      ok: false,
      found: expect.stringContaining('Invalid account'),
    });
  });

  it('the check of a cluster takes a full cluster for no fault', async () => {
    const full = refusing('Requested nodes are busy');
    expect(await slurmFinding(full, temporaryFolder())).toMatchObject({ ok: true });
  });

  it('a probe of a cluster without a time limit does not ask srun for an immediate start', async () => {
    const client = clientWith('case "$*" in *--immediate*) exit 1;; esac; echo seen');
    expect(await client.probe('/', null)).toMatchObject({ ok: true });
  });

  it('the check of a cluster finds a hidden partition of another cluster, which the login names', async () => {
    const bin = temporaryFolder();
    writeScript(
      join(bin, 'sinfo'),
      `case "$*" in --clusters=far*--all*) echo 'c1|hidden|0/4/0/4|4000|||30:00';; esac`,
    );
    writeScript(join(bin, 'srun'), ':');
    const client = new SlurmClient(
      { PATH: bin, SLURM_PARTITION: 'hidden', SLURM_CLUSTERS: 'far' },
      ['-A', 'lab'],
    );
    expect(await client.machines()).toMatchObject({
      ok: true,
      value: [{ cpus: 4, minutesMax: 30 }],
    });
    expect(client.options).toEqual(['--partition=hidden', '--clusters=far', '-A', 'lab']);
  });

  it.each([
    [['1:00:00'], 60],
    [['2-01:00:00', '15:00'], 2940],
    [['15:00', 'infinite'], Infinity],
  ])('the check of a cluster takes the longest of the limits %s', (limits, minutesMax) => {
    const sinfo = limits.map((limit) => `c1|a|0/4/0/4|4000|||${limit}`).join('\n');
    expect(machinesOf(sinfo, ['a'])).toMatchObject([{ minutesMax }]);
  });
});

it.each<[string, Partial<JobNeeds>, string]>([
  ['', { needsGpu: true }, '--gres=gpu:1'],
  ['--gres=gpu:a100:1', { needsGpu: true }, '--gres=gpu:a100:1'],
  ['-G a100:2', { needsGpu: true }, '-G a100:2'],
  ['--gres nvme:10', { needsGpu: true }, '--gres nvme:10 --gres=nvme:10,gpu:1'],
  ['--mem-per-cpu=1G', {}, '--mem-per-cpu=1G'],
  ['--mem-per-cpu 1G -A lab --mem-per-gpu=2G', { memoryBytes: 1 }, '-A lab --mem=1M'],
])('srun with the settings "%s" and the wishes %j gets %s', (settings, wishes, expected) => {
  const request = { job: 'j', timeout_ms: null, terminal: null } as Launchable;
  const all = { cpus: null, memoryBytes: null, needsGpu: false, features: [], ...wishes };
  const words = srunWords(
    request,
    all,
    { options: settings.split(' ').filter(Boolean), minutesMax: 60 },
    '/',
  );
  const wordsOfEveryJob = /.* srun| --nodes.*fd\/3/g;
  expect(words.join(' ').replace(wordsOfEveryJob, '')).toBe(` ${expected}`);
});
