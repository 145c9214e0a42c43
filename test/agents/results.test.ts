/** What the models of the real Claude Code and Codex read of the MCP tools' results. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { AgentMachine } from '../fixtures/agent-machine.ts';
import { claudeSession, codexSession } from '../fixtures/agent-sessions.ts';
import type { ScriptedCall, ToolResult } from '../fixtures/scripted-model.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const CAUSE = 'main.c:7: error: expected ;';
const BUILD = `seq 1 25000; echo 'warning: unused x'; seq 25001 50000; sleep 0.2; echo '${CAUSE}' >&2; exit 2`;
const CLAUDES_PREFIX = 'mcp__plugin_meshwork_meshwork__';
const CODEX_FLAGS = ['required=true', 'default_tools_approval_mode="approve"'].flatMap(
  (setting) => ['-c', `mcp_servers.meshwork.${setting}`],
);

let machine: AgentMachine;
let linked: string;

beforeAll(async () => {
  machine = await AgentMachine.start();
  linked = join(machine.home, 'linked');
  const git = (...words: string[]): unknown =>
    execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.org', ...words], {
      cwd: machine.project,
    });
  git('init', '-q');
  git('add', '.');
  git('commit', '-q', '-m', 'first');
  git('worktree', 'add', '-q', linked);

  const permissions = { allow: [`${CLAUDES_PREFIX}*`] };
  writeTree(machine.home, { '.claude/settings.json': JSON.stringify({ permissions }) });
  await machine.setup('codex');
});
afterAll(() => machine.stop());

const inClaude = (calls: readonly ScriptedCall[], cwd = machine.project) =>
  claudeSession(machine, calls, { flags: ['--plugin-dir', machine.plugin], cwd });
const inCodex = (calls: readonly ScriptedCall[], cwd = machine.project) =>
  codexSession(machine, calls, { flags: CODEX_FLAGS, cwd });

/** The document in what a model was told, which an agent may put between words of its own. */
function documentIn(result: ToolResult | undefined): Record<string, unknown> {
  return JSON.parse(/^\{.*\}$/m.exec(result?.text ?? '')?.[0] ?? 'null') as Record<string, unknown>;
}

describe.skipIf(process.platform !== 'linux').each([
  { agent: 'Claude Code', run: inClaude, prefix: CLAUDES_PREFIX, session: /^claude:[\w-]+$/ },
  { agent: 'Codex', run: inCodex, prefix: 'mcp__meshwork.', session: /^codex:[\w-]+$/ },
])('the model of $agent (on Linux)', ({ run, prefix, session }) => {
  const bash = (command: string, more = {}) => ({
    name: `${prefix}cluster_bash`,
    input: { command, auto_route: false, ...more },
  });
  const readBuild = (more: object) => (results: readonly ToolResult[]) => ({
    name: `${prefix}job_output`,
    input: { job_id: documentIn(results[0])['job_id'], ...more },
  });
  const steps = {
    start: bash(BUILD, { background: true }),
    end: readBuild({ until: 'end' }),
    search: readBuild({ grep: 'warning', context: 0 }),
    long: bash(BUILD),
    echo: bash('echo hello'),
    pwd: bash('pwd'),
    list: { name: `${prefix}job_list`, input: { limit: 1 } },
  };
  let results: readonly ToolResult[];
  const told = (step: keyof typeof steps) => results[Object.keys(steps).indexOf(step)];

  beforeAll(async () => {
    ({ results } = await run(Object.values(steps), linked));
  });

  it('learns from one call how a long build has failed', () => {
    expect(documentIn(told('end'))).toMatchObject({
      return_code: 2,
      output: expect.stringContaining(`50000\n${CAUSE}\n`),
    });
  });

  it('finds a line in the middle of the output', () => {
    const bytesBeforeLine = 138_894;
    expect(documentIn(told('search'))).toMatchObject({
      output: `${bytesBeforeLine}:warning: unused x\n`,
    });
  });

  it('gets the result of a long build as whole JSON, whose output meshwork has shortened', () => {
    expect(documentIn(told('long'))).toMatchObject({ stderr: `${CAUSE}\n`, truncated: true });
  });

  it('reads at most 300 characters for a passing echo', () => {
    expect(told('echo')?.text).toMatch(/^(?=[^]*hello)[^]{1,300}$/);
  });

  it('needs no `cwd` in one of several work trees', () => {
    expect(documentIn(told('pwd'))).toMatchObject({ stdout: `${linked}\n` });
  });

  it('finds its last job first, with directory and session', () => {
    expect(documentIn(told('list'))).toMatchObject({
      jobs: [{ command: 'pwd', cwd: linked, session: expect.stringMatching(session), own: true }],
    });
  });
});

it('a subagent of Claude Code runs commands in its own work tree, under its own name', async () => {
  const task = { description: 'Help', prompt: 'Be the helper.', run_in_background: false };
  // Parent and subagent follow the same script, and the parent takes its first step first.
  const firstSteps = [
    { name: 'Agent', input: { ...task, subagent_type: 'general-purpose', isolation: 'worktree' } },
    { name: `${CLAUDES_PREFIX}cluster_bash`, input: { command: 'echo helper' } },
  ];
  const first = () => (firstSteps.length > 1 ? firstSteps.shift() : firstSteps[0]) as never;
  await inClaude([first]);

  const { jobs } = await machine.mesh.node('desk').ask((api) => api.call('jobs', { all: true }));
  expect(jobs.find(({ command }) => command === 'echo helper')).toMatchObject({
    cwd: expect.stringContaining(join(machine.project, '.claude/worktrees/')),
    session: expect.stringMatching(/^claude:[\w-]+#\w+$/),
  });
});

it.skipIf(process.platform !== 'linux')(
  'a call of Codex returns before the limit in its settings, and the job goes on (on Linux)',
  async () => {
    const settings = join(machine.home, '.codex/config.toml');
    const limited = String.raw`s/^\[mcp_servers.meshwork\]$/&\ntool_timeout_sec = 30/`;
    execFileSync('sed', ['-i', limited, settings]);

    const input = { command: 'sleep 600', wait_s: 600, auto_route: false };
    const { results } = await inCodex([{ name: 'mcp__meshwork.cluster_bash', input }]);
    const job = String(documentIn(results[0])['job_id']);
    expect(await machine.mesh.node('desk').ask((api) => api.call('job', { job }))).toMatchObject({
      state: 'running',
    });
  },
);
