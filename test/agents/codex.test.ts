import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { AgentMachine } from '../fixtures/agent-machine.ts';
import { codexSession } from '../fixtures/agent-sessions.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const FULL_ACCESS = ['--sandbox', 'danger-full-access'];

let machine: AgentMachine;

beforeAll(async () => {
  machine = await AgentMachine.start();
  await machine.passOnTower();
});
afterAll(() => machine.stop());

/** By default Codex answers its model after ten seconds, even if the command has not ended. */
const SHELL_WAIT_MS = 120_000;
const inShell = (cmd: string) => ({
  name: 'exec_command',
  input: { cmd, yield_time_ms: SHELL_WAIT_MS },
});

/** Has the real Codex run one command, and returns what its model was told of it. */
async function call(cmd: string, flags: readonly string[]): Promise<string | undefined> {
  return (await codexSession(machine, [inShell(cmd)], { flags })).results[0]?.text;
}

// `make check` prints the id of its job, if it has one, and the name of its node.
const ON_TOWER = /in job \w{26} of tower\n/;
const HERE_WITHOUT_JOB = /in job {2}of desk/;

const needsLinux = it.skipIf(process.platform !== 'linux');

needsLinux(
  'Codex sends a build to the idle node only with the trusted hook of `setup`, and outside its sandbox (in a namespace of Linux)',
  async () => {
    // As the user says by `/hooks`, for this one session.
    const trusting = [...FULL_ACCESS, '--dangerously-bypass-hook-trust'];
    expect(await call('make check', trusting)).toMatch(HERE_WITHOUT_JOB);
    await machine.setup('codex');
    expect(await call('make check', trusting)).toMatch(ON_TOWER);
    expect(await call('make check', FULL_ACCESS)).toMatch(HERE_WITHOUT_JOB);
    const sandboxed = ['--sandbox', 'workspace-write', '--dangerously-bypass-hook-trust'];
    expect(await call('make check', sandboxed)).toMatch(HERE_WITHOUT_JOB);
    // This is why: nothing in there reaches the daemon.
    expect(await call("meshwork run --auto -- 'make check'", sandboxed)).toMatch(
      /without waiting for a slot[^]*in job {2}of desk/,
    );
    await machine.setup('codex', '--remove');
    expect(await call('make check', trusting)).toMatch(HERE_WITHOUT_JOB);
  },
);

needsLinux('the model reads where a command failed, and that it has passed here', async () => {
  await machine.setup('codex');
  onTestFinished(() => machine.setup('codex', '--remove'));
  writeTree(machine.project, {
    'desk/Makefile': 'all:\n\t@echo on $${MESHWORK_HOME##*/} | grep desk\n',
  });
  const options = [
    ...FULL_ACCESS,
    '--dangerously-bypass-hook-trust',
    '--cd',
    join(machine.project, 'desk'),
  ];
  expect(await call('make', options)).toMatch(
    /\non desk\nmeshwork: it failed on tower \(exit 2\) and passed here, which counts. tower does not get .*\n$/,
  );
});

needsLinux('in the sandbox, the model reads of the sandbox and of the MCP tools', async () => {
  expect(await call('meshwork jobs', ['--sandbox', 'workspace-write'])).toContain(
    `meshwork: Codex's sandbox keeps this command from meshwork. Use its MCP tools, such as cluster_bash and job_list. For commands to share slots, the user can turn the sandbox off in config.toml: sandbox_mode = "danger-full-access" (EPERM) [io]\n`,
  );
});

/** Codex waits only for a server that is required, and the scripted model calls at once. */
const WAITING = ['-c', 'mcp_servers.meshwork.required=true'];
const APPROVED = ['-c', 'mcp_servers.meshwork.default_tools_approval_mode="approve"'];
const clusterBash = (command: string) => ({
  name: 'mcp__meshwork.cluster_bash',
  input: { command },
});

needsLinux(
  'in the default sandbox, the model is told of cluster_bash, which reaches the idle node',
  async () => {
    await machine.setup('codex');
    onTestFinished(() => machine.setup('codex', '--remove'));
    const flags = [...WAITING, ...APPROVED];
    const { requests, results } = await codexSession(machine, [clusterBash('make check')], {
      flags,
    });
    expect(requests[0]).toContain('Use cluster_bash for builds');
    expect(results[0]?.text).toMatch(/in job \w{26} of tower/);
  },
);

needsLinux(
  '`codex exec` refuses cluster_bash without the approval that `setup` names',
  async () => {
    await machine.setup('codex');
    onTestFinished(() => machine.setup('codex', '--remove'));
    const { results } = await codexSession(machine, [clusterBash('make check')], {
      flags: WAITING,
    });
    expect(results[0]?.text).toContain('approval is unavailable');
  },
);

needsLinux("cluster_bash gets the variables that Codex's shell gets, and no others", async () => {
  const env = { FLAVOUR: 'mint', WITHHELD: 'no' };
  writeTree(machine.home, {
    '.codex/config.toml': '[shell_environment_policy]\nexclude = ["with*"]\n',
  });
  await machine.run(['meshwork', 'setup', 'codex', '--yes'], { env });
  onTestFinished(() => machine.setup('codex', '--remove'));
  const cmd = 'echo "[$FLAVOUR,$WITHHELD]"';
  const { results } = await codexSession(machine, [inShell(cmd), clusterBash(cmd)], {
    flags: [...FULL_ACCESS, ...WAITING, ...APPROVED],
    env,
  });
  const [ofShell, ofClusterBash] = results;
  expect(ofShell?.text).toContain('[mint,]');
  expect(ofClusterBash?.text).toContain('[mint,]');
});
