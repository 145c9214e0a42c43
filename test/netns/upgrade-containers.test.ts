/**
 * Takes a Mac and its builder from release 1.3.0 to this build by the steps of docs/upgrading.md,
 * while a job and a detached container of the real docker run. 1.3.0 follows no container.
 */
import { readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VERSION } from '../../src/util/index.ts';
import { findEngines, IMAGE } from '../fixtures/container-builder.ts';
import { ContainerRig } from '../fixtures/container-rig.ts';
import { CLI } from '../fixtures/nodes.ts';
import { buildAt, hasCommit, SEVENTH_RELEASE } from '../fixtures/other-builds.ts';
import { install, packageOf } from '../fixtures/packed-builds.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const PORT = 8080;
const SERVER = `docker run -d --name web -p ${PORT}:80 -v "$PWD":/app --stop-signal KILL ${IMAGE} httpd -f -p 80 -h /app`;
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
  const release = packageOf(buildAt(SEVENTH_RELEASE).cli);
  await rig.start(engines, (home) => installIn(home, release));
  return rig;
}

async function upgradeBoth(rig: ContainerRig) {
  installIn(rig.parts.mac.env.HOME, packageOf(CLI));
  await rig.restart(rig.desk);
  const upgrade = await rig.meshwork('/', 'upgrade');
  await rig.linked();
  return upgrade;
}

const upgradeUnderWork = sharedRun(async () => {
  const rig = await startOldMesh();
  const site = rig.project({ 'index.html': 'hello\n', notes: 'first\n', '.gitignore': '*.db\n' });
  const edit = ['run', '--on', 'builder', '--', 'echo second > notes'];
  const edited = (await rig.desk.json(edit, { cwd: site })) as { job_id: string };
  await rig.desk.must(['run', '--', SERVER], { cwd: site });
  const containerBefore = await rig.onBuilder(STARTED_AT);
  await rig.onBuilder("docker exec web sh -c 'echo data > /app/app.db'");

  const work = rig.project({ source: 'first\n' });
  const job = rig.desk.start(['run', '--on', 'builder', '--', LONG_JOB], { cwd: work });
  await until('the job runs', () => job.stdoutSoFar().length > 0);

  const upgrade = await upgradeBoth(rig);

  writeFileSync(join(work, 'gate'), '');
  const { code, stdout } = await job.done;
  const longJob = { code, stdout: stdout.toString(), made: textAt(work, 'made') };

  const notesBeforeUndo = textAt(site, 'notes');
  await rig.desk.must(['undo', edited.job_id], { cwd: site });
  const notes = [notesBeforeUndo, textAt(site, 'notes')];

  const next = await rig.meshwork(site, 'run', '--', 'docker ps');
  const written = await rig.onBuilder('docker exec web cat /app/app.db');
  writeFileSync(join(site, 'index.html'), 'edited\n');
  await until('the container serves the edit', async () => (await rig.fetch(PORT)) === 'edited\n');
  const containerAfter = await rig.onBuilder(STARTED_AT);

  await rig.desk.must(['cancel', /cancel (\w+)/.exec(next.stderr)?.[1] ?? '']);
  const runningAtEnd = await rig.onBuilder('docker ps --quiet');
  return { upgrade, longJob, notes, written, containerBefore, containerAfter, runningAtEnd };
});

describe.runIf(engines !== null && hasCommit(SEVENTH_RELEASE))('an upgrade from 1.3.0', () => {
  it('`upgrade` takes a builder with a container from 1.3.0 to this version', async () => {
    expect((await upgradeUnderWork()).upgrade).toMatchObject({
      code: 0,
      stdout: `builder went from version 1.3.0 to ${VERSION}; 1 job ran on\n`,
    });
  });

  it('a job that began under 1.3.0 ends with its output and its file', async () => {
    const { longJob } = await upgradeUnderWork();
    expect(longJob).toEqual({ code: 0, stdout: 'begun\nended\n', made: 'made\n' });
  });

  it('`undo` takes back a job of 1.3.0', async () => {
    expect((await upgradeUnderWork()).notes).toEqual(['second\n', 'first\n']);
  });

  it('a container that 1.3.0 has started runs through the upgrade', async () => {
    const { containerBefore, containerAfter } = await upgradeUnderWork();
    expect(containerAfter).toBe(containerBefore);
  });

  it('a container of 1.3.0 keeps the file that it wrote before the upgrade', async () => {
    expect((await upgradeUnderWork()).written).toBe('data\n');
  });

  it('`cancel` stops a container of 1.3.0 once a command has found it', async () => {
    expect((await upgradeUnderWork()).runningAtEnd).toBe('');
  });
});
