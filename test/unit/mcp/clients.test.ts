import { expect, it } from 'vitest';
import { Callers } from '../../../src/mcp/callers/callers.ts';
import { clientNamed } from '../../../src/mcp/callers/clients.ts';
import { waitOf } from '../../../src/mcp/tools/run-arguments.ts';
import { formForModels } from '../../../src/mcp/results/short-forms.ts';
import { WithheldVariables } from '../../../src/mcp/callers/withheld-variables.ts';
import { outcomeOf } from './fixtures.ts';

// A call ends 20 s before its client would give it up: Codex after 300 s, Gemini CLI after 600 s.
it.each([
  { name: 'codex-mcp-client', env: { CODEX_HOME: '/dev/null/never' }, waitS: 280 },
  { name: 'gemini-cli-mcp-client', env: {}, waitS: 580 },
  { name: 'claude-code', env: { MCP_TOOL_TIMEOUT: '60000' }, waitS: 40 },
  { name: 'claude-code', env: {}, waitS: 3000 },
  { name: 'a program', env: {}, waitS: 3000 },
])('a call of $name with $env that asks for 3000 s waits $waitS s', ({ name, env, waitS }) => {
  const { waitMs } = waitOf({ wait_s: 3000 }, { wait_s: 0 }, clientNamed(name, env));
  expect(waitMs).toBe(waitS * 1000);
});

it('a model reads the error and the notices of a result first', () => {
  const error = { code: 'lost', message: 'tower has gone' };
  const { run } = outcomeOf({ error, notices: ['it may have run'], reason: 'lost' });
  expect(Object.keys(formForModels({ ...run })).slice(0, 2)).toEqual(['error', 'notices']);
});

it('a model reads that a command which exited with 0 was no success', () => {
  expect(formForModels({ ...outcomeOf({ success: false }).run })).toMatchObject({ success: false });
});

it('a model reads on which system a command has failed', () => {
  const { run } = outcomeOf({ os: 'darwin', return_code: 1, success: false });
  expect(formForModels({ ...run })).toMatchObject({ os: 'darwin' });
});

it('a placeholder that Claude Code has not filled names no subagent', () => {
  const callers = new Callers({});
  // oxlint-disable-next-line no-template-curly-in-string -- the placeholder of Claude Code's hooks
  callers.announce({ tool_use_id: 't', cwd: '/work', session_id: 's', agent_id: '${agent_id}' });
  expect(callers.callerOf({ 'claudecode/toolUseId': 't' }).session).toBe('claude:s');
});

it('the place of a call of Codex with several workspaces is not known', () => {
  const meta = { threadId: 't', 'x-codex-turn-metadata': { workspaces: { '/a': {}, '/b': {} } } };
  expect(new Callers({}).callerOf(meta)).toEqual({ session: 'codex:t', place: null });
});

const CODEX = { clientName: 'Codex', remedy: 'setup adds them' };
/** @param entries the variables of the server's parent, or of each ancestor; '' if unreadable */
const noticeOf = (entries: string | string[], { hasFailed = false } = {}): Promise<string | null> =>
  new WithheldVariables({ PATH: '/bin' }, () => Promise.resolve([entries].flat())).noticeFor(
    CODEX,
    {
      lines: ['make'],
      given: { GIVEN: '1' },
      hasFailed,
    },
  );

it('a notice names the variables of a client that has started the server through a launcher', async () => {
  const ofLauncher = '\0PATH=/bin\0';
  const ofClient = '\0APP_MODE=1\0';
  expect(await noticeOf([ofLauncher, ofClient])).toContain('variables APP_MODE, so');
});

it.each([
  { what: 'the server has', entries: '\0PATH=/bin\0' },
  { what: 'the call has given', entries: '\0GIVEN=1\0' },
  { what: 'describes a terminal', entries: '\0TMUX=1\0' },
  { what: 'is a secret', entries: '\0NPM_TOKEN=abc\0' },
])('a passing command gets no notice of a variable that $what', async ({ entries }) => {
  expect(await noticeOf(entries)).toBeNull();
});

it("a failed command gets the name of a withheld secret, but not that of the agent's own key", async () => {
  expect(await noticeOf('\0NPM_TOKEN=abc\0OPENAI_API_KEY=k\0', { hasFailed: true })).toContain(
    'variables NPM_TOKEN, so',
  );
});

it("a command gets a general notice if the client's variables can't be read", async () => {
  expect(await noticeOf('')).toContain('may lack some');
});
