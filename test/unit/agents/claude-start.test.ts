import { join } from 'node:path';
import { expect, it } from 'vitest';
import { answerClaudeStart } from '../../../src/agents/claude-start.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

const OF_USER = '.claude/settings.json';
const OF_PROJECT = 'app/.claude/settings.local.json';
const sandbox = (enabled: boolean): string =>
  JSON.stringify({ sandbox: { enabled, excludedCommands: ['make *'] } });

const ROUTED = /"meshwork already routes your shell's commands/;
const ADVISED = /"meshwork can't route .* cluster_bash/;
const NOTHING = /^$/;

it.each<{ where: string; files?: Record<string, string>; env?: object; told: RegExp }>([
  { where: 'without settings', told: ROUTED },
  { where: "in the user's sandbox", files: { [OF_USER]: sandbox(true) }, told: ADVISED },
  { where: "in a project's sandbox", files: { [OF_PROJECT]: sandbox(true) }, told: ADVISED },
  {
    where: 'in a project that switches the sandbox off',
    files: { [OF_USER]: sandbox(true), [OF_PROJECT]: sandbox(false) },
    told: ROUTED,
  },
  { where: 'with malformed settings', files: { [OF_USER]: '{' }, told: NOTHING },
  { where: 'with MESHWORK=off', env: { MESHWORK: 'off' }, told: NOTHING },
  { where: 'within a job', env: { MESHWORK_JOB_ID: '1' }, told: NOTHING },
])('a session $where is told $told', ({ files = {}, env, told }) => {
  const HOME = folder();
  writeTree(HOME, files);
  const event = { hook_event_name: 'SessionStart', cwd: join(HOME, 'app') } as const;
  expect(answerClaudeStart(event, { HOME, ...env }, process.pid)).toMatch(told);
});
