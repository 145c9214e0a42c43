import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { AgentMachine } from '../fixtures/agent-machine.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/** The real Codex, installed by `scripts/test --agents`. */
const CODEX = process.env['MESHWORK_CODEX'] ?? '';
/** A user who is not root needs a namespace of users for one of the network. */
const ALONE = ['unshare', ...(process.getuid?.() === 0 ? [] : ['--map-root-user']), '--net'];
const FULL_ACCESS = ['--sandbox', 'danger-full-access'];

let machine: AgentMachine;

beforeAll(async () => {
  machine = await AgentMachine.start();
});
afterAll(() => machine.stop());

interface ReportedRecord {
  readonly output: string;
  readonly tools: readonly object[];
}

/**
 * Has Codex run one command.
 * @returns what its model was told of it, and the tools that it was offered
 */
async function runSession(command: string, options: readonly string[]): Promise<ReportedRecord> {
  const session = [
    process.execPath,
    resolve('test/fixtures/codex-session.mjs'),
    CODEX,
    command,
    ...options,
  ];
  const words = [...ALONE, 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', ...session];
  const { stdout, stderr } = await machine.run(words);
  const { output, tools } = JSON.parse(stdout.toString()) as {
    output: string | null;
    tools: object[];
  };
  if (output === null) throw new Error(`Codex ran nothing: ${stderr}`);
  return { output, tools };
}

const call = async (command: string, options: readonly string[]): Promise<string> =>
  (await runSession(command, options)).output;

const needsLinux = it.skipIf(process.platform !== 'linux');

needsLinux(
  '`meshwork setup codex` has builds wait for a slot, and can be undone (in a namespace of Linux)',
  async () => {
    // As the user says by `/hooks`, for this one session.
    const trusting = [...FULL_ACCESS, '--dangerously-bypass-hook-trust'];
    expect(await call('make check', trusting)).toMatch(/in job {2}of desk/);
    await machine.setup('codex');
    expect(await call('make check', trusting)).toMatch(/in job \w{26} of tower\n/);
    expect(await call('make check', FULL_ACCESS)).toMatch(/in job {2}of desk/);
    const sandboxed = ['--sandbox', 'workspace-write', '--dangerously-bypass-hook-trust'];
    expect(await call('make check', sandboxed)).toMatch(/in job {2}of desk/);
    // This is why: nothing in there reaches the daemon.
    expect(await call("meshwork run --auto -- 'make check'", sandboxed)).toMatch(
      /without waiting for a slot[^]*in job {2}of desk/,
    );
    await machine.setup('codex', '--remove');
    expect(await call('make check', trusting)).toMatch(/in job {2}of desk/);
  },
);

needsLinux(
  'the model reads where a command failed, and that it stays here once it has passed here',
  async () => {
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
      /Error 1\nmeshwork: this failed on tower, not on this machine; `MESHWORK=off make` runs it here\n$/,
    );
    expect(await call('MESHWORK=off make', options)).toMatch(
      /\non desk\nmeshwork: it failed on tower and passed here on the same files, so it stays here from now on\n$/,
    );
  },
);

needsLinux('in the sandbox, the model reads of the sandbox and of the MCP tools', async () => {
  expect(await call('meshwork jobs', ['--sandbox', 'workspace-write'])).toContain(
    `meshwork: Codex's sandbox keeps this command from meshwork. Use its MCP tools, such as cluster_bash and job_list. For commands to share slots, the user can turn the sandbox off in config.toml: sandbox_mode = "danger-full-access" (EPERM) [io]\n`,
  );
});

needsLinux(
  'Codex connects to the MCP server, and offers its tools (in a namespace of Linux)',
  async () => {
    await machine.setup('codex');
    onTestFinished(() => machine.setup('codex', '--remove'));
    // Codex waits only for a server that is required.
    const { tools } = await runSession('true', [
      ...FULL_ACCESS,
      '-c',
      'mcp_servers.meshwork.required=true',
    ]);
    expect(JSON.stringify(tools)).toContain('"name":"cluster_bash"');
  },
);
