/** Only checks and builds leave unasked. `desk` is overloaded, so all that may leave does. */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

/** Only a job has an id, and it has the MESHWORK_HOME of its node. */
const WHERE = '#!/bin/sh\necho "${MESHWORK_JOB_ID:+job on }${MESHWORK_HOME##*/}"\n';
const STAND_INS = ['psql', 'docker', 'sudo', 'where'];
const MAKEFILE = `migrate:\n\t@bin/psql app -f schema.sql
test-services:\n\t@bin/docker compose up -d
hosts:\n\t@bin/sudo true
report:\n\t@bin/where
test-any test-shim test-tool:\n\t@bin/where
`;

let mesh: TestMesh;
let cwd: string;
let shims: string;
let session: McpSession;
const desk = () => mesh.node('desk');

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], { facts: { desk: { cpu_percent: 99 } } });
  cwd = mesh.folder('app');
  const programs = Object.fromEntries(STAND_INS.map((name) => [`bin/${name}`, WHERE]));
  writeTree(cwd, { '.meshwork.toml': '', Makefile: MAKEFILE, ...programs });
  for (const path of Object.keys(programs)) chmodSync(join(cwd, path), 0o755);
  shims = await desk().must(['shims', 'bash']);
  session = await McpSession.start(desk().home, cwd);
  await until('the other node is the best', async () =>
    (await desk().must(['explain', '--', 'make test-any'], { cwd })).includes('> tower'),
  );
});
afterAll(async () => {
  await session.close();
  await mesh.stop();
});

async function typed(line: string) {
  const code = `meshwork() { '${process.execPath}' '${CLI}' "$@"; }\n${shims}\n${line}`;
  const env = { MESHWORK_HOME: desk().home };
  const { stdout, stderr } = await startProgram('bash', ['-c', code], { cwd, env }).done;
  return { out: stdout.toString(), said: stderr.toString() };
}

// A shim sends only checks and builds. `run` sends other commands too, but `hosts` calls sudo.
it.each(['make migrate', 'make report', 'meshwork run -- make hosts'])(
  '`%s` runs as a job on this machine, although that is overloaded',
  async (line) => {
    expect(await typed(line)).toEqual({ out: 'job on desk\n', said: '' });
  },
);

it.each(['meshwork run -- make -s report', 'meshwork run --on tower -- make -s migrate'])(
  '`%s` leaves, and its streams hold only the bytes of the command',
  async (line) => {
    expect(await typed(line)).toEqual({ out: 'job on tower\n', said: '' });
  },
);

it('a check that has left by a shim says where it ran, even to a pipe', async () => {
  expect(await typed('make test-shim')).toEqual({
    out: 'job on tower\n',
    said: 'meshwork: ran on tower\n',
  });
});

it.each([
  { command: 'make test-tool', node: 'tower', why: 'the local machine is overloaded' },
  { command: 'make test-services', node: 'desk', why: "`docker` uses this machine's engine" },
  { command: 'make -k report', node: 'desk', why: '`make report` might change something' },
])('cluster_bash runs `$command` on $node, and says why', async ({ command, node, why }) => {
  const explained = (await session.call('explain_route', { command })).document;
  expect(explained).toMatchObject({ would_run_on: node, route: expect.stringContaining(why) });

  const { document } = await session.call('cluster_bash', { command });
  expect(document).toMatchObject({ executed_on: node, stdout: `job on ${node}\n` });
});
