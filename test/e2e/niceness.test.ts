/** A job inherits the niceness of its caller. */
import { getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, cleanEnv, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

const OWN = getPriority();
const NICE = Math.min(19, OWN + 7);
let mesh: TestMesh;
let project: string;

function useMesh(): void {
  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'tower']);
    project = mesh.folder('app');
    writeScript(join(mesh.folder('bin'), 'mw'), `exec '${process.execPath}' '${CLI}' "$@"`);
    writeTree(project, {
      Makefile: 'all:\n\t@test "$$MESHWORK_JOB_ID" && nice\n',
      '.meshwork.toml': '[split]\nlist = "seq 4"\nrun = "sh unit.sh {}"\n',
      'unit.sh': 'nice\n',
    });
  });
  afterAll(() => mesh.stop());
}

async function typed(line: string) {
  const env = {
    MESHWORK_HOME: mesh.node('desk').home,
    PATH: `${mesh.folder('bin')}:${cleanEnv()['PATH']}`,
  };
  const { stdout, stderr } = await startProgram('bash', ['-c', line], { cwd: project, env }).done;
  return { printed: stdout.toString().trim().split('\n').map(Number), said: stderr.toString() };
}

describe("a job has its caller's niceness", () => {
  useMesh();

  it.each([
    { where: 'here', line: 'mw run --local -- nice', answers: 1 },
    { where: 'on another node', line: 'mw run --on tower -- nice', answers: 1 },
    {
      where: 'along with limits',
      line: `sh -c 'ulimit -s 4096; mw run --on tower -- "nice; nice"'`,
      answers: 2,
    },
    { where: 'behind a shim', line: `bash -c 'eval "$(mw shims bash)"; make'`, answers: 1 },
    {
      where: 'in the items of map',
      line: `mw map --on tower -- ': {}; nice' ::: 1 2 3`,
      answers: 3,
    },
    { where: 'in the parts of a split run', line: 'mw run --split -- sh unit.sh', answers: 4 },
  ])("a job has its caller's niceness: $where", async ({ line, answers }) => {
    expect((await typed(`nice -n 7 ${line}`)).printed).toEqual(Array(answers).fill(NICE));
  });

  it("a job has its caller's niceness through the MCP server", async () => {
    const session = await McpSession.start(mesh.node('desk').home, project);
    setPriority(session.pid, NICE);
    const called = await session
      .call('offload_to', { node_id: 'tower', command: 'nice' })
      .finally(() => session.close());
    expect(called.document).toMatchObject({ stdout: `${NICE}\n` });
  });

  it('a job does not inherit the niceness of the one before', async () => {
    await typed('nice -n 7 mw run --on tower -- nice');
    expect(await typed('mw run --on tower -- nice')).toEqual({ printed: [OWN], said: '' });
  });
});
