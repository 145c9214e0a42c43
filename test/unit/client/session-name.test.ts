import { expect, test } from 'vitest';
import { sessionOf } from '../../../src/client/job-spec.ts';

test.each([
  [{ CLAUDE_CODE_SESSION_ID: 'c1' }, 'claude:c1'],
  [{ CLAUDE_CODE_SESSION_ID: 'c1', CODEX_THREAD_ID: 'x1' }, 'codex:x1'],
  [{ CLAUDE_CODE_SESSION_ID: 'x'.repeat(500) }, `claude:${'x'.repeat(121)}`],
])('an agent with %j is the session %s, whatever shell it starts', (env, session) => {
  expect(sessionOf(env, 'cli:1')).toBe(session);
});

test('without an agent the session is the terminal, or else the calling process', () => {
  expect(sessionOf({ CODEX_THREAD_ID: '' }, 'cli:1')).toMatch(/^(?:cli:1|pts\/\d+)$/);
});
