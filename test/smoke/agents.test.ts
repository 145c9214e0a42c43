/** What the models of coding agents read of the built MCP server, with their clients imitated. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type AgentName, ImitatedAgent, metaOfCodex } from '../fixtures/imitated-agent.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const MODELS = ['Claude Code', 'Codex', 'Gemini CLI', 'opencode'] as const;
const CAUSE = 'main.c:7: error: expected ;';
/** Writes 300 KB, with a warning in the middle and the cause of its failure last, on stderr. */
const BUILD = `seq 1 25000; echo 'warning: unused x'; seq 25001 50000; sleep 0.2; echo '${CAUSE}' >&2; exit 2`;

/** The last 60 lines of that build. */
const END_OF_BUILD = new RegExp(`^49942\n[^]*50000\n${CAUSE}\n$`);
/** Codex and Gemini CLI cut a result at this length. */
const CUT_AT_CHARS = 40_000;

let mesh: TestMesh;
let desk: TestNode;
let project: string;
let linked: string;
let failedBuild: string;
const agents = new Map<AgentName, ImitatedAgent>();

function agent(name: AgentName): ImitatedAgent {
  const found = agents.get(name);
  if (found === undefined) throw new Error(`${name} was not started`);
  return found;
}

/** Runs a command here, in the project. */
const bash = (name: AgentName, command: string, more: Record<string, unknown> = {}) =>
  agent(name).call('cluster_bash', { command, cwd: project, auto_route: false, ...more });

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower']);
  desk = mesh.node('desk');
  project = mesh.folder('project');
  linked = join(mesh.folder('trees'), 'linked');
  const git = (...words: string[]): unknown =>
    execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.org', ...words], {
      cwd: project,
    });
  git('init', '-q');
  git('commit', '-q', '--allow-empty', '-m', 'first');
  git('worktree', 'add', '-q', linked);

  const codexHome = mesh.folder('codex');
  writeTree(codexHome, { 'config.toml': '[mcp_servers.meshwork]\ntool_timeout_sec = 100\n' });
  const start = { env: { APP_MODE: 'strict', CODEX_HOME: codexHome }, withholds: 'APP_MODE' };
  const started = [...MODELS, 'a program' as const].map(async (name) =>
    agents.set(name, await ImitatedAgent.start(name, desk.home, project, start)),
  );
  await Promise.all(started);
  failedBuild = String((await bash('a program', BUILD)).document['job_id']);
});

afterAll(async () => {
  await Promise.all([...agents.values()].map((one) => one.close()));
  await mesh.stop();
});

describe('the end of a job', () => {
  it.each(['Claude Code', 'a program'] as const)(
    '%s learns the exit code and the cause from the one call that `next` names',
    async (name) => {
      const { document } = await bash(name, BUILD, { background: true });
      const advice = /job_id "(\w+)", until "(\w+)", tail (\d+) and wait_s (\d+)/;
      const [, job_id, until, tail, wait] = advice.exec(String(document['next'])) ?? [];

      const asked = { job_id, until, tail: Number(tail), wait_s: Number(wait) };
      expect((await agent(name).call('job_output', asked)).document).toMatchObject({
        return_code: 2,
        output: expect.stringMatching(END_OF_BUILD),
      });
    },
  );

  it('a model that only waits for the end gets the end of the output', async () => {
    const { document } = await agent('Codex').call('job_output', {
      job_id: failedBuild,
      until: 'end',
    });
    expect(document['output']).toMatch(END_OF_BUILD);
  });

  it('a program that waits for the end reads from its offset, and gets the last lines beside', async () => {
    const asked = { job_id: failedBuild, until: 'end' };
    expect((await agent('a program').call('job_output', asked)).document).toMatchObject({
      offset: 0,
      output: expect.stringMatching(/^1\n2\n/),
      last_lines: expect.stringContaining(CAUSE),
    });
  });

  it('`grep` finds a line in the middle, with its offset and the lines around it', async () => {
    const asked = { job_id: failedBuild, grep: 'warn', context: 1 };
    expect((await agent('Claude Code').call('job_output', asked)).document).toMatchObject({
      output: '138888-25000\n138894:warning: unused x\n138912-25001\n',
      at_end: true,
    });
  });

  it('`meshwork logs --grep` prints the same lines', async () => {
    expect(await desk.must(['logs', failedBuild, '--grep', 'warn', '-C', '1'])).toBe(
      '138888-25000\n138894:warning: unused x\n138912-25001\n',
    );
  });

  it('`meshwork logs --grep` exits with 1 if no line matches', async () => {
    expect(await desk.run(['logs', failedBuild, '--grep', 'absent'])).toMatchObject({ code: 1 });
  });
});

describe('the size of a result', () => {
  it.each(MODELS)('a passing echo costs the model of %s at most 300 characters', async (name) => {
    const { text, document } = await bash(name, 'echo hello');
    expect(document).toMatchObject({ return_code: 0, stdout: 'hello\n' });
    expect(text.length).toBeLessThanOrEqual(300);
  });

  it('a program, unlike a model, also gets the fields that say nothing new', async () => {
    expect((await bash('a program', 'echo hello')).document).toMatchObject({
      notices: [],
      stderr: '',
      success: true,
      reason: 'exited',
      cwd: project,
      job_id: expect.stringMatching(/^\w{26}$/),
    });
  });

  it.each(['Codex', 'Gemini CLI'] as const)(
    'both forms of a long result together stay below the cut of %s',
    async (name) => {
      const { whole, document } = await bash(name, BUILD);
      expect(document['stderr']).toBe(`${CAUSE}\n`);
      expect(whole.length).toBeLessThanOrEqual(CUT_AT_CHARS);
    },
  );
});

describe('Codex', () => {
  it('a result names the variable that Codex has kept from the server', async () => {
    expect((await bash('Codex', 'echo "mode $APP_MODE"')).document).toMatchObject({
      stdout: 'mode \n',
      notices: [expect.stringContaining("Codex does not pass on the user's variables APP_MODE,")],
    });
  });

  it('under a short limit in the settings of Codex, a call that asks for a long wait returns while its job goes on', async () => {
    const codexHome = mesh.folder('hasty');
    writeTree(codexHome, { 'config.toml': '[mcp_servers.meshwork]\ntool_timeout_sec = 2\n' });
    const hasty = await ImitatedAgent.start('Codex', desk.home, project, {
      env: { CODEX_HOME: codexHome },
    });
    const asked = { command: 'sleep 600', cwd: project, wait_s: 600 };
    const { job_id } = (await hasty.call('cluster_bash', asked)).document;
    await hasty.close();

    const cancelled = await agent('a program').call('job_cancel', { job_id });
    expect(cancelled).toMatchObject({ isError: false, document: { reason: 'cancelled' } });
  });

  it('a command without `cwd` runs in the workspace that the call names', async () => {
    const meta = metaOfCodex('thread-1', linked);
    const { document } = await agent('Codex').call('cluster_bash', { command: 'pwd' }, meta);
    expect(document['stdout']).toBe(`${linked}\n`);
  });

  it('a job belongs to the thread that the call names', async () => {
    const meta = metaOfCodex('my-thread', project);
    await agent('Codex').call('cluster_bash', { command: 'echo mine' }, meta);
    expect((await agent('Codex').call('job_list', { limit: 1 }, meta)).document).toMatchObject({
      jobs: [{ command: 'echo mine', session: 'codex:my-thread', own: true }],
    });
  });
});

describe('several agents in the work trees of one repository', () => {
  it.each(['parent', 'subagent'] as const)(
    "a command without `cwd` runs where Claude Code's %s works",
    async (who) => {
      const caller = who === 'parent' ? { cwd: project } : { cwd: linked, agent_id: 'a1' };
      const ran = await agent('Claude Code').callFrom(caller, 'cluster_bash', { command: 'pwd' });
      expect(ran.document['stdout']).toBe(`${caller.cwd}\n`);
    },
  );

  it('a call without `cwd` is refused if nobody has said where its caller works', async () => {
    const { document } = await agent('Claude Code').call('cluster_bash', { command: 'pwd' });
    expect(document).toMatchObject({ error: { code: 'worktree_ambiguous' } });
  });

  describe('the list of jobs after two subagents have run one each', () => {
    let jobs: unknown;
    beforeAll(async () => {
      const claude = agent('Claude Code');
      const first = { cwd: linked, agent_id: 'first' };
      const second = { cwd: project, agent_id: 'second' };
      for (const caller of [first, second])
        await claude.callFrom(caller, 'cluster_bash', { command: 'true' });
      jobs = (await claude.callFrom(first, 'job_list', { limit: 2 })).document['jobs'];
    });

    it('a subagent sees its own job first', () => {
      expect(jobs).toMatchObject([
        { session: 'claude:one#first', own: true },
        { session: 'claude:one#second' },
      ]);
    });

    it('each listed job has the directory of its caller', () => {
      expect(jobs).toMatchObject([{ cwd: linked }, { cwd: project }]);
    });
  });
});

describe('the arguments of a command', () => {
  it('`sync: false` with `cwd: "~"` runs a command on a node without any files', async () => {
    const asked = { command: 'true', node_id: 'tower', sync: false, cwd: '~' };
    expect((await agent('a program').call('offload_to', asked)).document).toMatchObject({
      return_code: 0,
      executed_on: 'tower',
      sync_ms: 0,
    });
  });

  it.each([{ cpus: 100_000 }, { mem: '900T' }])(
    'a command that asks for %j is refused, since no node has that much',
    async (asked) => {
      expect((await bash('a program', 'true', asked)).document).toMatchObject({
        error: { code: 'no_capable_node' },
      });
    },
  );

  it('a line that would remove a home folder is refused', async () => {
    // Nothing would be removed even if the guard let this line pass.
    expect(await bash('Claude Code', 'false && rm -r /home/nobody-has-this-name')).toMatchObject({
      isError: true,
      document: { error: { message: expect.stringContaining('allow_destructive') } },
    });
  });
});
