import { expect, it } from 'vitest';
import { missingEnginesOf } from '../../../../src/jobs/origin/missing-engines.ts';
import { candidate } from '../rules/scheduling/nodes.ts';

const builder = candidate('builder', { facts: { tools: { docker: '27.0', podman: '5.0' } } });

function noticesAfter(output: string): string[] | undefined {
  const missing = missingEnginesOf([builder]);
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

it('a failure that only mentions docker is told nothing', () => {
  expect(noticesAfter('FAIL test/docker.test.ts')).toEqual([]);
});
