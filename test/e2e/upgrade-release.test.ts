/**
 * Takes two nodes from an earlier release to this build by the steps of docs/upgrading.md, while jobs run
 * in both directions.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VERSION } from '../../src/util/index.ts';
import { lockHolder } from '../../src/platform/storage/instance-lock.ts';
import { CLI, PATIENT, type Ran, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import {
  buildAt,
  EIGHTH_RELEASE,
  ELEVENTH_RELEASE,
  hasCommit,
  NINTH_RELEASE,
  SEVENTH_RELEASE,
  SIXTH_RELEASE,
  TENTH_RELEASE,
  TWELFTH_RELEASE,
} from '../fixtures/other-builds.ts';
import { install, packageOf } from '../fixtures/packed-builds.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { someOf } from '../fixtures/soak.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const EARLIER = [
  { version: '1.2.0', commit: SIXTH_RELEASE },
  { version: '1.3.0', commit: SEVENTH_RELEASE },
  { version: '1.4.0', commit: EIGHTH_RELEASE },
  { version: '1.5.0', commit: NINTH_RELEASE },
  { version: '1.6.0', commit: TENTH_RELEASE },
  { version: '1.7.0', commit: ELEVENTH_RELEASE },
];
const PREVIOUS = { version: '1.8.0', commit: TWELFTH_RELEASE };
const RELEASES = [...someOf(EARLIER, 1), PREVIOUS].filter(({ commit }) => hasCommit(commit));

const DIRECTIONS = [
  { from: 'desk', to: 'tower' },
  { from: 'tower', to: 'desk' },
] as const;
type Direction = (typeof DIRECTIONS)[number];

const LONG_JOBS = DIRECTIONS.flatMap(
  (direction) =>
    [
      { ...direction, begun: 'before desk was upgraded' },
      { ...direction, begun: 'before tower was upgraded' },
    ] as const,
);
type LongJob = (typeof LONG_JOBS)[number];

const nameOf = ({ from, begun }: LongJob): string => `${from} ${begun}`.replaceAll(' ', '-');
const textAt = (project: string, name: string): string => readFileSync(join(project, name), 'utf8');
const shown = ({ code, stdout, stderr }: Ran) => ({
  code,
  stdout: stdout.toString(),
  stderr: stderr.toString(),
});

function makeProject(mesh: TestMesh, name: string): string {
  const project = mesh.folder(name);
  writeTree(project, { '.gitignore': 'build/\n', source: 'first\n', outdated: '' });
  const commit = 'git -c user.name=n -c user.email=e@e commit -qm first';
  execFileSync('sh', ['-ec', `git init -q; git add .; ${commit}`], { cwd: project });
  return project;
}

/** Counts on stdout, on stderr and in a file until the gate exists, so a gap anywhere would show. */
const countingLine = (gate: string): string =>
  [
    'mkdir build; cp source build/early; count=0',
    `until [ -e '${gate}' ]; do`,
    '  count=$((count + 1)); echo $count; echo "err $count" >&2; echo $count >> build/log; sleep 0.2',
    'done',
    'echo $count > build/count; echo second >> source; rm outdated',
  ].join('\n');

const countTo = (last: number, prefix = ''): string =>
  Array.from({ length: last }, (_, index) => `${prefix}${index + 1}\n`).join('');

async function startLongJob(mesh: TestMesh, job: LongJob, gate: string) {
  const project = makeProject(mesh, nameOf(job));
  const words = ['run', '--on', job.to, '--', countingLine(gate)];
  const { done, stdoutSoFar } = mesh.node(job.from).start(words, { cwd: project });
  await until(`the job of ${nameOf(job)} runs`, () => stdoutSoFar().length > 0);
  return { job, project, done };
}

/** Runs a command that reads a file of the project, and writes another. */
async function runShortJob(mesh: TestMesh, { from, to }: Direction, project: string) {
  writeFileSync(join(project, 'question'), 'edited\n');
  const line = 'cat source; tr a-z A-Z < question > answer';
  const ran = shown(await mesh.node(from).run(['run', '--on', to, '--', line], { cwd: project }));
  return { ...ran, answer: ran.code === 0 ? textAt(project, 'answer') : null };
}

/** Runs a short job from each node, in a new project. */
async function runShortJobs(mesh: TestMesh, label: string) {
  const runFrom = (direction: Direction) =>
    runShortJob(mesh, direction, makeProject(mesh, `${direction.from}-${label}`));
  return { desk: await runFrom(DIRECTIONS[0]), tower: await runFrom(DIRECTIONS[1]) };
}

/** Waits for the end of a long job, and then goes on in its project. */
async function followUp(mesh: TestMesh, started: Awaited<ReturnType<typeof startLongJob>>) {
  const { job, project, done } = started;
  const ended = shown(await done);
  expect(ended.code, `${nameOf(job)}: ${ended.stderr}`).toBe(0);

  const count = Number(textAt(project, 'build/count'));
  const files = {
    early: textAt(project, 'build/early'),
    log: textAt(project, 'build/log'),
    source: textAt(project, 'source'),
    status: execFileSync('git', ['status', '--short'], { cwd: project, encoding: 'utf8' }),
  };

  const next = await runShortJob(mesh, job, project);
  const check = shown(await mesh.node(job.from).run(['workspaces', 'check'], { cwd: project }));
  return { ended, count, files, next, check };
}

async function versionsSeenBy(node: TestNode): Promise<Record<string, unknown>> {
  const { nodes } = await node.status();
  return Object.fromEntries(nodes.map((one) => [one.name, one['version']]));
}

const runnerOf = (node: TestNode): number | null => lockHolder(join(node.home, 'runner.lock'));

async function upgradeMeshOf(commit: string) {
  const prefixes = realpathSync(folderOfRun('prefixes-'));
  const release = packageOf(buildAt(commit).cli);
  const builds = {
    desk: install(release, join(prefixes, 'desk')),
    tower: install(release, join(prefixes, 'tower')),
  };
  const env = { desk: PATIENT, tower: PATIENT };
  const mesh = await TestMesh.start(['desk', 'tower'], { builds, env });
  onTestFinished(() => mesh.stop());
  const desk = mesh.node('desk');
  const tower = mesh.node('tower');

  const runnersOfRelease = [desk, tower].map(runnerOf);
  const gate = join(mesh.root, 'gate');
  const startLongJobs = (begun: LongJob['begun']) =>
    Promise.all(
      LONG_JOBS.filter((job) => job.begun === begun).map((job) => startLongJob(mesh, job, gate)),
    );
  const earlyJobs = await startLongJobs('before desk was upgraded');

  install(packageOf(CLI), join(prefixes, 'desk'));
  await desk.must(['restart']);
  await mesh.linked();
  const inMixedMesh = await runShortJobs(mesh, 'mixed');
  const { notices } = await desk.status();
  const lateJobs = await startLongJobs('before tower was upgraded');

  const upgrade = shown(await desk.run(['upgrade']));
  await mesh.linked();
  const besideLongJobs = await runShortJobs(mesh, 'beside');

  const runnersUnderJobs = [desk, tower].map(runnerOf);
  writeFileSync(gate, '');
  const longJobs = new Map<string, Awaited<ReturnType<typeof followUp>>>();
  for (const started of [...earlyJobs, ...lateJobs])
    longJobs.set(nameOf(started.job), await followUp(mesh, started));

  const runners = { runnersOfRelease, runnersUnderJobs, runnersAtEnd: [desk, tower].map(runnerOf) };
  const versions = {
    seenByDesk: await versionsSeenBy(desk),
    seenByTower: await versionsSeenBy(tower),
  };
  const commandOfTower = await tower.must(['--version']);
  return {
    inMixedMesh,
    notices,
    upgrade,
    besideLongJobs,
    longJobs,
    runners,
    versions,
    commandOfTower,
  };
}

describe.each(RELEASES)('the upgrade of a mesh of $version', ({ version, commit }) => {
  const upgradeOfMesh = sharedRun(() => upgradeMeshOf(commit));

  async function outcomeOf(job: LongJob) {
    const outcome = (await upgradeOfMesh()).longJobs.get(nameOf(job));
    if (outcome === undefined) throw new Error(`no job ${nameOf(job)} has run`);
    return outcome;
  }

  it.each(DIRECTIONS)(
    '$from runs a command with files on $to while only desk is upgraded',
    async ({ from }) => {
      const { inMixedMesh } = await upgradeOfMesh();
      expect(inMixedMesh[from]).toMatchObject({ code: 0, stdout: 'first\n', answer: 'EDITED\n' });
    },
  );

  // Until the next release, this build has the version of the last one.
  it.runIf(version !== VERSION)(
    '`status` advises the upgrade of a node of an earlier release',
    async () => {
      expect((await upgradeOfMesh()).notices).toContainEqual(
        expect.stringMatching(`tower has the older version ${version}.*\`meshwork .*upgrade tower`),
      );
    },
  );

  it('`upgrade` takes a node of an earlier release to this version while its jobs run', async () => {
    expect((await upgradeOfMesh()).upgrade).toMatchObject({
      code: 0,
      stdout: `tower went from version ${version} to ${VERSION}; ${LONG_JOBS.length} jobs ran on\n`,
    });
  });

  it('a runner of an earlier release stays for as long as it has jobs', async () => {
    const { runnersOfRelease, runnersUnderJobs } = (await upgradeOfMesh()).runners;
    expect(runnersUnderJobs).toEqual(runnersOfRelease);
  });

  it('a runner of an earlier release is replaced once it is idle', async () => {
    const { runnersOfRelease, runnersAtEnd } = (await upgradeOfMesh()).runners;
    for (const pid of runnersAtEnd) expect([null, ...runnersOfRelease]).not.toContain(pid);
  });

  it('both nodes see this version everywhere after the upgrade', async () => {
    const upgraded = { desk: VERSION, tower: VERSION };
    const { versions } = await upgradeOfMesh();
    expect(versions).toEqual({ seenByDesk: upgraded, seenByTower: upgraded });
  });

  it('the command that npm has installed for an earlier release has this version after `upgrade`', async () => {
    expect((await upgradeOfMesh()).commandOfTower.split('\n')[0]).toBe(VERSION);
  });

  it.each(DIRECTIONS)(
    '$from runs a new command on $to beside the jobs that have outlived the upgrade',
    async ({ from }) => {
      const ran = (await upgradeOfMesh()).besideLongJobs[from];
      expect(ran).toMatchObject({ code: 0, stdout: 'first\n', answer: 'EDITED\n' });
    },
  );

  it.each(LONG_JOBS)(
    'a job from $from on $to that began $begun succeeds with its whole output',
    async (job) => {
      const { ended, count } = await outcomeOf(job);
      // A notice says that the gate lies outside of the project.
      const ownStderr = ended.stderr.replaceAll(/^meshwork: .*\n/gm, '');
      expect({ ...ended, stderr: ownStderr }).toEqual({
        code: 0,
        stdout: countTo(count),
        stderr: countTo(count, 'err '),
      });
    },
  );

  it.each(LONG_JOBS)(
    'a job from $from on $to that began $begun brings all its changes back',
    async (job) => {
      const { files, count } = await outcomeOf(job);
      expect(files).toEqual({
        early: 'first\n',
        log: countTo(count),
        source: 'first\nsecond\n',
        status: ' D outdated\n M source\n',
      });
    },
  );

  it.each(LONG_JOBS)(
    'the next command works in the project of a job from $from on $to that began $begun',
    async (job) => {
      const { next } = await outcomeOf(job);
      expect(next).toMatchObject({ code: 0, stdout: 'first\nsecond\n', answer: 'EDITED\n' });
    },
  );

  it.each(LONG_JOBS)(
    '`workspaces check` finds no fault after a job from $from on $to that began $begun',
    async (job) => {
      expect((await outcomeOf(job)).check).toMatchObject({ code: 0 });
    },
  );
});
