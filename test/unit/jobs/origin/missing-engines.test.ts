import { expect, it } from 'vitest';
import { missingEnginesOf } from '../../../../src/jobs/origin/watchers/missing-engines.ts';
import { candidate, self } from '../rules/scheduling/nodes.ts';

const builder = candidate('builder', { facts: { tools: { docker: '27.0', podman: '5.0' } } });
const closedDesk = self({ facts: { tools: { 'docker-client': '27.0' } } });
const CALLS_DOCKER = { tools: ['docker'], engineUse: 'any' } as const;

function noticesAfter(output: string, nodes = [builder]): string[] | undefined {
  const missing = missingEnginesOf(nodes);
  missing?.read(Buffer.from(output));
  return missing?.causesOfFailure();
}

it.each([
  'Error: Could not find a working container runtime strategy',
  'java.lang.IllegalStateException: Could not find a valid Docker environment.',
  'docker.errors.DockerException: Error while fetching server API version',
  'panic: rootless Docker not found',
  'Error: connect ENOENT /var/run/docker.sock',
])('a failure with "%s" is told to require docker', (output) => {
  expect(noticesAfter(output)).toEqual([
    expect.stringMatching(/builder has: .*--need tool:docker.*requires/),
  ]);
});

it('a machine whose engine is closed is not told that it has no docker', () => {
  expect(noticesAfter('connect ENOENT /var/run/docker.sock', [closedDesk, builder])).toEqual([
    expect.stringContaining('this machine has no running engine for docker, but builder has'),
  ]);
});

it('a failure that only mentions docker is told nothing', () => {
  expect(noticesAfter('FAIL test/docker.test.ts')).toEqual([]);
});

it('a command that calls docker is told of the node, although it has printed nothing', () => {
  expect(missingEnginesOf([builder], CALLS_DOCKER)?.causesOfFailure()).toEqual([
    expect.stringContaining('this machine has no docker, but builder has'),
  ]);
});

it("a closed engine of the shell counts, although that of this machine's login runs", () => {
  const desk = self({ facts: { tools: { docker: '27.0' } } });

  expect(missingEnginesOf([desk, builder], CALLS_DOCKER, ['docker'])?.causesOfFailure()).toEqual([
    expect.stringContaining('no running engine for docker, but builder has'),
  ]);
});

it('a script that could choose the podman of this machine is told nothing', () => {
  const desk = self({ facts: { tools: { podman: '5.0' } } });
  const calls = { ...CALLS_DOCKER, tools: ['docker', 'podman'] };

  expect(missingEnginesOf([desk, builder], calls)?.causesOfFailure()).toEqual([]);
});

it.each(['none', 'own'] as const)(
  'a client that needs the engine "%s" is not sent to another node',
  (engineUse) => {
    const calls = { ...CALLS_DOCKER, engineUse };

    expect(missingEnginesOf([closedDesk, builder], calls)?.causesOfFailure()).toEqual([]);
  },
);

it('a clean-up is told whose things it would remove there', () => {
  const calls = { ...CALLS_DOCKER, engineUse: 'sweeps' } as const;

  expect(missingEnginesOf([closedDesk, builder], calls)?.causesOfFailure()).toEqual([
    expect.stringMatching(/builder has: .*remove builder's own.*--on builder/),
  ]);
});
