/** A real runner of one build, under the host of a later daemon. */
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { RunnerHost } from '../../../../src/jobs/executor/runner-host.ts';
import { cgroupsProblem, ownGroup } from '../../../../src/processes/control-groups.ts';
import type { RunnerClient } from '../../../../src/processes/runner-client.ts';
import { DEFAULT_TIMINGS } from '../../../../src/protocol/timings.ts';
import { homeAt } from '../../../../src/settings/home-paths.ts';
import { BUILD } from '../../../../src/util/index.ts';
import { isLacking, lacks } from '../../../fixtures/needs.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';
import { makeRig, newJob, run } from '../../processes/runner/rig.ts';

/** Does something with the runner before the host finds it, and returns the id of its job. */
type Use = (old: RunnerClient) => Promise<string>;

async function hostAfter(
  build: string,
  { use, isUpgrading = false }: { use?: Use; isUpgrading?: boolean } = {},
) {
  const usual = await makeRig();
  await usual.runner.close();
  const runnerPath = join(usual.home, 'earlier.mjs');
  const code = readFileSync(usual.runnerPath, 'utf8');
  writeFileSync(runnerPath, code.replace(/\bBUILD = .*/, `BUILD = '${build}';`));

  const { home, runner: earlier } = await makeRig(usual.home, { runnerPath });
  const jobs = new Set(use === undefined ? [] : [await use(earlier)]);
  earlier.release();

  const host = new RunnerHost({
    ...fakeNode({ home: homeAt(home), timings: DEFAULT_TIMINGS }),
    runnerPath: usual.runnerPath,
    isUpgrading: () => isUpgrading,
    onLost: (message) => expect.fail(message),
  });
  onTestFinished(() => host.stop().finally(usual.close));
  await host.start();
  host.replaceIfOutdated(() => jobs);
  return { earlier, runner: await host.settledRunner(), notice: host.notice };
}

const lacksControlGroups = (): boolean =>
  isLacking('control groups', cgroupsProblem() === null ? null : 'run the tests as root');

const withAttempt: Use = async (old) => {
  const { job, started } = run(old, 'exec sleep 600');
  await started;
  return job;
};

/** From now on this process is a service of launchd, as far as its variables tell. */
function becomeServiceOfLaunchd(): void {
  vi.stubEnv('XPC_SERVICE_NAME', 'meshwork');
  onTestFinished(() => void vi.unstubAllEnvs());
}

const andThen =
  (change: (old: RunnerClient) => void, use?: Use): Use =>
  async (old) => {
    const job = (await use?.(old)) ?? newJob();
    change(old);
    return job;
  };

describe.skipIf(lacks('Linux'))('the runner of an earlier daemon', () => {
  it('an idle runner of another release is replaced by one with the same instance', async () => {
    const { earlier, runner } = await hostAfter('0.9.0+abc');
    expect(runner).toMatchObject({ instance: earlier.instance, isOutdated: false });
    expect(runner).not.toMatchObject({ pid: earlier.pid });
  });

  it('a runner of another release stays while it has an attempt', async () => {
    const { earlier, runner } = await hostAfter('0.9.0+abc', { use: withAttempt });
    expect(runner).toMatchObject({ pid: earlier.pid, isOutdated: true });
  });

  it('a runner of another release stays while a process lives that a job has left', async () => {
    const use: Use = async (old) => {
      const { job, result } = run(old, 'sleep 600 & echo $!', { keeps_leftovers: true });
      const { stdout } = await result;
      onTestFinished(() => void process.kill(Number(stdout)));
      old.acknowledge({ job, attempt: 1 });
      return job;
    };
    const { earlier, runner } = await hostAfter('0.9.0+abc', { use });
    expect(runner).toMatchObject({ pid: earlier.pid, isIdle: true });
  });

  it('a runner of another release stays while the upgrade may still go back', async () => {
    const { earlier, runner } = await hostAfter('0.9.0+abc', { isUpgrading: true });
    expect(runner).toMatchObject({ pid: earlier.pid });
  });

  it.skipIf(lacksControlGroups())(
    'an idle runner in another control group is replaced',
    async () => {
      const login = join(ownGroup() ?? '', `login-${process.pid}`);
      mkdirSync(login);
      onTestFinished(() => rmdirSync(login));
      const use = andThen(({ pid }) => writeFileSync(join(login, 'cgroup.procs'), String(pid)));
      const { earlier, runner } = await hostAfter(BUILD, { use });
      expect(runner).not.toMatchObject({ pid: earlier.pid });
    },
  );

  it.skipIf(lacks('root'))(
    'an idle runner that lacks a new group of the account is replaced',
    async () => {
      const groups = process.getgroups?.() ?? [];
      onTestFinished(() => process.setgroups?.(groups));
      const use = andThen(() => process.setgroups?.([...groups, 4711]));
      const { earlier, runner } = await hostAfter(BUILD, { use });
      expect(runner).not.toMatchObject({ pid: earlier.pid });
    },
  );

  it('an idle runner that was started outside of the service of launchd is replaced', async () => {
    const { earlier, runner } = await hostAfter(BUILD, { use: andThen(becomeServiceOfLaunchd) });
    expect(runner).not.toMatchObject({ pid: earlier.pid });
  });

  it('an idle runner of another Node.js is replaced', async () => {
    const { execPath } = process;
    onTestFinished(() => void (process.execPath = execPath));
    const use = andThen(() => void (process.execPath = `/.${execPath}`));
    const { earlier, runner } = await hostAfter(BUILD, { use });
    expect(runner).not.toMatchObject({ pid: earlier.pid });
  });

  it('the user is told of jobs that keep a runner outside of the service', async () => {
    const use = andThen(becomeServiceOfLaunchd, withAttempt);
    const { notice } = await hostAfter(BUILD, { use });
    expect(notice).toMatch(
      /^jobs still run in the runner of an earlier daemon.*until no job runs$/,
    );
  });

  it('an idle runner of this build stays', async () => {
    const { earlier, runner } = await hostAfter(BUILD);
    expect(runner).toMatchObject({ pid: earlier.pid });
  });
});
