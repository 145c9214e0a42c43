import { afterAll, beforeAll, expect, it } from 'vitest';
import { AgentMachine } from '../fixtures/agent-machine.ts';
import { GEMINI_SETTINGS, geminiSession, opencodeSession } from '../fixtures/agent-sessions.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

// The real Gemini CLI and opencode, for a user who has done what `meshwork setup` prints.

let machine: AgentMachine;

beforeAll(async () => {
  machine = await AgentMachine.start();
  await machine.passOnTower();
});
afterAll(() => machine.stop());

/**
 * Writes the settings that `meshwork setup` prints, beside the user's other ones.
 * @returns the PATH of a terminal that has read the printed line
 */
async function followSteps(agent: string, otherSettings: object): Promise<string> {
  const steps = (await machine.run(['meshwork', 'setup', agent])).stdout.toString();
  const [, file = '', settings = ''] = /add this to ~\/(\S+):\n(.*)/.exec(steps) ?? [];
  writeTree(machine.home, {
    [file]: JSON.stringify({ ...otherSettings, ...JSON.parse(settings) }),
  });

  const [, line = ''] = /from a new terminal:\n(.*)/.exec(steps) ?? [];
  return (await machine.run(['bash', '-c', `${line}; printf %s "$PATH"`])).stdout.toString();
}

const AGENTS = [
  {
    agent: 'gemini',
    session: geminiSession,
    otherSettings: GEMINI_SETTINGS,
    shell: 'run_shell_command',
    clusterBash: 'mcp_meshwork_cluster_bash',
  },
  {
    agent: 'opencode',
    session: opencodeSession,
    otherSettings: {},
    shell: 'bash',
    clusterBash: 'meshwork_cluster_bash',
  },
];

it.skipIf(process.platform !== 'linux').each(AGENTS)(
  'after the steps of `setup` for $agent, its shell and cluster_bash reach the idle node (in a namespace of Linux)',
  async ({ agent, session, otherSettings, shell, clusterBash }) => {
    const PATH = await followSteps(agent, otherSettings);
    const command = 'make check';
    const calls = [
      { name: shell, input: { command, description: 'As asked' } },
      { name: clusterBash, input: { command } },
    ];
    const { results } = await session(machine, calls, { env: { PATH } });
    expect(results).toHaveLength(calls.length);
    for (const { text } of results) expect(text).toMatch(/in job \w{26} of tower/);
  },
);
