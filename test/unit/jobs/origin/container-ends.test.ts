// What an origin makes of an executor's answer about the containers that a command has left.
import { expect, it } from 'vitest';
import type { Followed } from '../../../../src/jobs/containers/followed-containers.ts';
import type { ActiveJob } from '../../../../src/jobs/origin/active-job.ts';
import { followContainers } from '../../../../src/jobs/origin/container-ends.ts';
import type { EndedResult } from '../../../../src/jobs/origin/groups.ts';
import type { SharedState } from '../../../../src/jobs/origin/shared-state.ts';
import { err, ok, type Result } from '../../../../src/util/index.ts';
import { silentLogger } from '../../../../src/util/log.ts';

const DOCKER_JOB = {
  spec: { sync: { returns: true, clean: false } },
  prepared: { containers: { tools: ['docker'], startWords: [] } },
} as unknown as ActiveJob;

/** Ends a command of docker on the builder, whose jobs lack the group docker. */
async function end(code: number, answer: Result<object[], string>) {
  const followed: Followed[] = [];
  const shared = {
    log: silentLogger,
    jobs: new Map(),
    self: () => 'desk',
    link: () => ({}),
    factsOfNode: () => undefined,
    isDaemonEnding: () => false,
    projects: { projectOf: () => ({ root: '/app' }) },
    followed: {
      of: () => undefined,
      has: () => false,
      noteDoubt: () => undefined,
      noteAnswer: () => undefined,
      add: (one: Followed) => {
        followed.push(one);
        return null;
      },
    },
    askForContainers: async () => answer,
    askForUpkeep: async () => ({ missing_groups: ['docker'], outdated_manager: null }),
  } as unknown as SharedState;
  const result = {
    place: { node: 'builder', name: 'builder' },
    ended: { outcome: { kind: 'exited', code } },
  } as unknown as EndedResult;
  return { notices: await followContainers(shared, DOCKER_JOB, result), followed };
}

it('a failed command whose engine refuses meshwork, too, is told of the missing group', async () => {
  expect((await end(1, err('permission denied'))).notices).toEqual([
    expect.stringMatching(/^on builder, jobs lack the group docker.*`meshwork restart`$/),
  ]);
});

it.each([
  { what: 'has passed', code: 0, answer: err('permission denied') },
  { what: 'has failed although its engine answers', code: 1, answer: ok([]) },
])('a command that $what is told of no group', async ({ code, answer }) => {
  expect((await end(code, answer)).notices).toEqual([]);
});

it.each([
  { what: 'none of which sees the tree', sees: [false, false], root: undefined },
  { what: 'one of which sees the tree', sees: [false, true], root: '/app' },
  { what: 'whose executor does not tell what they see', sees: [undefined], root: '/app' },
])('the follower of containers $what moves the files of $root', async ({ sees, root }) => {
  const containers = sees.map((one) => ({ engine: 'docker', name: 'db', may_see_tree: one }));

  const { followed } = await end(0, ok(containers));

  expect(followed.map(({ project }) => project?.root)).toEqual([root]);
});
