import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { FollowedContainers } from '../../../src/jobs/containers/followed-containers.ts';
import type { JobSpec } from '../../../src/protocol/jobs/job-spec.ts';
import { type JobId, makeJobId, type NodeId } from '../../../src/util/index.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { fakeNode } from '../../fixtures/this-node.ts';

const BUILDER = 'b'.repeat(52) as NodeId;
const ID = 'a'.repeat(64);
const AN_HOUR_MS = 3_600_000;
const folder = temporaryFolders();

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** An origin's daemon, whose followers stay open until the test ends them. */
function daemonAt(jobs: string, { isNewCopy = false, isLinked = true } = {}) {
  const submitted: { job: JobId; spec: JobSpec }[] = [];
  const followed = new FollowedContainers({
    ...fakeNode({
      home: { jobs },
      link: () => (isLinked ? {} : null),
      mesh: () => ({ trust: { members: new Map([[BUILDER, {}]]) } }),
    }),
    isNewCopy,
    isOpen: (job) => submitted.some((one) => one.job === job),
    submit: (spec) => {
      const job = makeJobId(Date.now(), new Uint8Array(16).fill(submitted.length));
      submitted.push({ job, spec });
      return job;
    },
  });
  followed.start();
  const last = (): JobId => submitted.at(-1)?.job as JobId;
  return { followed, last, commands: () => submitted.map(({ spec }) => spec.serves) };
}

function following() {
  const jobs = folder();
  const daemon = daemonAt(jobs);
  const containers = [{ id: ID, name: 'web' }];
  daemon.followed.add({ node: BUILDER, engine: 'docker', containers, project: null });
  return { ...daemon, jobs };
}

it('a follower that ends before its container is replaced', () => {
  const { followed, last, commands } = following();
  followed.replace(last(), [ID], AN_HOUR_MS);
  expect(commands()).toEqual(['containers: web', 'containers: web']);
});

it('the next daemon follows nothing once the containers are gone', () => {
  const { followed, last, jobs } = following();
  followed.replace(last(), [], AN_HOUR_MS);
  expect(daemonAt(jobs).commands()).toEqual([]);
});

it('the next daemon stops the containers of a follower that was cancelled', () => {
  const { followed, last, jobs } = following();
  followed.noteCancelled(last());
  expect(daemonAt(jobs).commands()).toEqual(['docker stop web']);
});

it.each([
  { where: 'in a copied home', options: { isNewCopy: true } },
  { where: 'without a link to their node', options: { isLinked: false } },
])('a daemon $where submits no follower for containers', ({ options }) => {
  expect(daemonAt(following().jobs, options).commands()).toEqual([]);
});

describe('once an engine that was away answers', () => {
  function paused() {
    const daemon = following();
    daemon.followed.replace(daemon.last(), null, 0);
    daemon.followed.replace(daemon.last(), null, 0);
    return daemon;
  }

  it('a container that a command has found can be followed anew', () => {
    const { followed } = paused();
    followed.noteAnswer(BUILDER, [ID]);
    expect(followed.has(ID)).toBe(false);
  });

  it('the other containers get their follower without a pause', () => {
    const { followed, commands } = paused();
    followed.noteAnswer(BUILDER, []);
    expect(commands()).toHaveLength(3);
  });
});

it('followers whose engine never answers come ever more rarely, and then no more', () => {
  const { followed, last, commands } = following();
  const beganMs = Date.now();

  for (let round = 0; round < 100 && followed.all.length > 0; round++) {
    followed.replace(last(), null, 0);
    vi.runAllTimers();
  }

  expect(commands()).toHaveLength(22);
  expect(Date.now() - beganMs).toBeGreaterThan(AN_HOUR_MS);
});
