import { expect, it } from 'vitest';
import { missingEnginesOf } from '../../../../src/jobs/origin/missing-engines.ts';
import { candidate, self } from '../rules/scheduling/nodes.ts';

const builder = candidate('builder', { facts: { tools: { docker: '27.0', podman: '5.0' } } });

function noticesAfter(output: string, nodes = [builder]): string[] | undefined {
  const missing = missingEnginesOf(nodes);
  missing?.read(Buffer.from(output));
  return missing?.notices();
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
  const desk = self({ facts: { tools: { 'docker-client': '27.0' } } });

  expect(noticesAfter('connect ENOENT /var/run/docker.sock', [desk, builder])).toEqual([
    expect.stringContaining('this machine has no running engine for docker, but builder has'),
  ]);
});

it('a failure that only mentions docker is told nothing', () => {
  expect(noticesAfter('FAIL test/docker.test.ts')).toEqual([]);
});
