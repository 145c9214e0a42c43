/**
 * Takes a Mac and its builder from the last release to this build by the steps of
 * docs/upgrading.md, while a background job and a detached container of the real docker run.
 */
import { readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VERSION } from '../../src/util/index.ts';
import { findEngines, IMAGE } from '../fixtures/container-builder.ts';
import { ContainerRig } from '../fixtures/container-rig.ts';
import { CLI } from '../fixtures/nodes.ts';
import { buildAt, hasCommit, LAST_RELEASE } from '../fixtures/other-builds.ts';
import { install, packageOf } from '../fixtures/packed-builds.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const PORT = 8080;
const SERVER = `docker run -d --name web -p ${PORT}:80 -v "$PWD":/app --stop-signal KILL ${IMAGE} httpd -f -p 80 -h /app`;
const FOLLOWER = 'containers: web';
const STARTED_AT = "docker inspect --format '{{.State.Running}} {{.State.StartedAt}}' web";
const LONG_JOB = 'echo begun; until [ -e gate ]; do sleep 0.1; done; echo made > made; echo ended';

const engines = findEngines();

const textAt = (project: string, name: string): string => readFileSync(join(project, name), 'utf8');

/** @returns the `cli.js` of the package that npm has installed for the user of that home */
const installIn = (home: string, packed: string): string =>
  realpathSync(install(packed, join(home, '.local')));

async function startOldMesh(): Promise<ContainerRig> {
  if (engines === null) throw new Error('this machine has no container engines');
  const rig = new ContainerRig();
  onTestFinished(() => rig.stop());
  const release = packageOf(buildAt(LAST_RELEASE).cli);
  await rig.start(engines, (home) => installIn(home, release));
  return rig;
}

async function upgradeBoth(rig: ContainerRig) {
  installIn(rig.parts.mac.env.HOME, packageOf(CLI));
  const upgrade = await rig.meshwork('/', 'upgrade');
  // For a daemon that runs, this only learns its new process.
  await rig.desk.up();
  await rig.linked();
  return upgrade;
}

/**
 * The follower is replaced with the builder's runner, which may happen at any moment. A `cancel` that
 * meets it as it is lost fails, and yet stops the container, so that no further follower comes.
 */
async function cancelFollower(rig: ContainerRig): Promise<boolean> {
  const { jobs } = (await rig.desk.json(['jobs'])) as { jobs: Record<string, string>[] };
  const follower = jobs.find((job) => job['state'] === 'running' && job['command'] === FOLLOWER);
  if (follower === undefined) return (await rig.onBuilder('docker ps --quiet')) === '';
  return (await rig.meshwork('/', 'cancel', follower['job_id'] ?? '')).code === 0;
}

async function upgradeUnderWork() {
  const rig = await startOldMesh();
  const site = rig.project({ 'index.html': 'hello\n', notes: 'first\n', '.gitignore': '*.db\n' });
  const edit = ['run', '--on', 'builder', '--', 'echo second > notes'];
  const edited = (await rig.desk.json(edit, { cwd: site })) as { job_id: string };
  await rig.desk.must(['run', '--', SERVER], { cwd: site });
  const containerBefore = await rig.onBuilder(STARTED_AT);
  await rig.onBuilder("docker exec web sh -c 'echo data > /app/app.db'");

  const work = rig.project({ source: 'first\n' });
  const words = ['run', '--background', '--on', 'builder', '--', LONG_JOB];
  const { job_id: job } = (await rig.desk.json(words, { cwd: work })) as { job_id: string };
  await until('the job runs', async () => (await rig.desk.must(['logs', job])).includes('begun'));

  const upgrade = await upgradeBoth(rig);

  await rig.desk.must(['run', '--on', 'builder', '--', 'touch gate'], { cwd: work });
  const { code } = await rig.desk.run(['wait', job]);
  const longJob = { code, stdout: await rig.desk.must(['logs', job]), made: textAt(work, 'made') };

  const notesBeforeUndo = textAt(site, 'notes');
  await rig.desk.must(['undo', '--yes', edited.job_id], { cwd: site });
  const notes = [notesBeforeUndo, textAt(site, 'notes')];

  const written = await rig.onBuilder('docker exec web cat /app/app.db');
  writeFileSync(join(site, 'index.html'), 'edited\n');
  await until('the container serves the edit', async () => (await rig.fetch(PORT)) === 'edited\n');
  const containerAfter = await rig.onBuilder(STARTED_AT);

  await until('the follower is cancelled', () => cancelFollower(rig));
  const runningAtEnd = await rig.onBuilder('docker ps --quiet');
  return { upgrade, longJob, notes, written, containerBefore, containerAfter, runningAtEnd };
}

describe.runIf(engines !== null && hasCommit(LAST_RELEASE))('an upgrade with containers', () => {
  const upgraded = sharedRun(upgradeUnderWork);

  it('`upgrade` takes a builder with a container from the last release to this version', async () => {
    expect((await upgraded()).upgrade).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(
        `builder went from version 2.1.0 to ${VERSION}; 2 jobs ran on`,
      ),
    });
  });

  it('a job that began under the last release ends with its output and its file', async () => {
    const { longJob } = await upgraded();
    expect(longJob).toEqual({ code: 0, stdout: 'begun\nended\n', made: 'made\n' });
  });

  it('`undo` takes back a job of the last release', async () => {
    expect((await upgraded()).notes).toEqual(['second\n', 'first\n']);
  });

  it('a container that the last release has started runs through the upgrade', async () => {
    const { containerBefore, containerAfter } = await upgraded();
    expect(containerAfter).toBe(containerBefore);
  });

  it('a container of the last release keeps the file that it wrote before the upgrade', async () => {
    expect((await upgraded()).written).toBe('data\n');
  });

  it('`cancel` stops a container of the last release', async () => {
    expect((await upgraded()).runningAtEnd).toBe('');
  });
});
