import { expect, test, vi } from 'vitest';
import { NEUTRAL_TERMS } from '../../../../src/commands/rules/placement-request.ts';
import type { AttemptPlace } from '../../../../src/jobs/rules/scheduling/origin-job.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import { IDLE_AT_ORIGIN } from '../../../fixtures/idle-services.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { LEASE, submissionOf } from '../rules/scheduling/origin-world.ts';
import { BETA, OriginRig, specOf } from './origin-rig.ts';

interface Scene {
  readonly spec?: Partial<JobSpec>;
  readonly stdout?: string;
  /** Otherwise the check has passed on its node before, so that its stdout flows at once. */
  readonly isFirstTry?: boolean;
  readonly sharesTree?: boolean;
  /** Its project has compiled sources, and their builds stay on the node, as between Macs. */
  readonly hasBuildThere?: boolean;
  readonly compiles?: boolean;
}

async function runningCheck(scene: Scene) {
  const { spec, stdout = '', isFirstTry = false, sharesTree = false } = scene;
  const { hasBuildThere = false, compiles = false } = scene;
  const placement = { ...submissionOf(1).placement };
  let hasLink = true;
  // Only its link tells that a node has the project at another path.
  const workspace = { ...NEUTRAL_TERMS, keepsOwnBuild: () => hasBuildThere && hasLink };
  const { projects, track } = IDLE_AT_ORIGIN;
  const rig = new OriginRig(new MemoryJournalFile(), {
    projects: { ...projects, returns: { ...projects.returns, sharesTree: () => sharesTree } },
    services: {
      track: { ...track, isRuleOn: true, hasPassedOn: () => !isFirstTry },
      prepare: async (job) => ({
        ...submissionOf(1),
        job,
        rerun: 'harmless',
        aim: 'verdict',
        isInCompiledProject: true,
        compiles,
        placement,
      }),
    },
  });
  vi.spyOn(rig.origin, 'canRunHere').mockReturnValue(true);

  const check = specOf({ target: { kind: 'any' }, ...spec });
  const { job } = rig.service.submit(check, rig.front().streams, () => undefined);
  await rig.settle();
  // The rig syncs no files, so the job gets its project only after it has asked for a slot.
  placement.workspace = workspace;
  const outputs = await rig.run(job);
  outputs.stdout?.write(Buffer.from(stdout));
  await rig.settle();
  hasLink = false;
  return { rig, job };
}

async function mayRunHereIfSilent(scene: Scene): Promise<boolean> {
  const { rig, job } = await runningCheck(scene);
  return rig.service.mayRunHereIfSilent(job, { node: BETA, lease: LEASE } as AttemptPlace, 1000);
}

test.each<Scene & { readonly when: string }>([
  { when: 'it has written nothing' },
  { when: 'its stdout still waits', stdout: '{', isFirstTry: true },
  { when: 'it writes to a terminal', stdout: '{', spec: { terminal: { columns: 80, rows: 24 } } },
  { when: 'its stdout and stderr go to one reader', stdout: '{', spec: { merge: true } },
  { when: 'it is a call of an MCP tool', stdout: '{', spec: { from_mcp: true } },
  { when: 'it builds what it tests', hasBuildThere: true, compiles: true },
])('a check on a silent node may run again here if $when', async (scene) => {
  expect(await mayRunHereIfSilent(scene)).toBe(true);
});

test.each<Scene & { readonly when: string }>([
  { when: 'a file or a program has got a part of its stdout', stdout: '{' },
  { when: 'another job works in its tree', sharesTree: true },
  { when: 'it may start a program that was built only there', hasBuildThere: true },
])('a check on a silent node waits as any job if $when', async (scene) => {
  expect(await mayRunHereIfSilent(scene)).toBe(false);
});

test('a check that was given up waits for no changes while its second try is prepared', async () => {
  const { rig, job } = await runningCheck({ spec: { target: { kind: 'bash' } } });
  rig.cut();
  rig.heal();
  rig.receive({ t: 'job.gone', job, attempt: 1, instance: 'j', kind: 'unknown', message: 'gone' });

  expect(rig.service.record(job)?.state).toBe('syncing');
  expect(rig.service.returningJobs).toEqual([]);
});
