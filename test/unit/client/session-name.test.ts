import { expect, test } from 'vitest';
import { sessionOf } from '../../../src/client/job-spec.ts';

test.each([
  { env: { CLAUDE_CODE_SESSION_ID: 'c1' }, session: 'claude:c1' },
  { env: { CLAUDE_CODE_SESSION_ID: 'c1', CODEX_THREAD_ID: 'x1' }, session: 'codex:x1' },
  { env: { CLAUDE_CODE_SESSION_ID: 'x'.repeat(500) }, session: `claude:${'x'.repeat(121)}` },
])('an agent with $env is the session $session, whatever shell it starts', ({ env, session }) => {
  expect(sessionOf(env, 'cli:1')).toBe(session);
});

test('without an agent the session is the terminal, or else the calling process', () => {
  expect(sessionOf({ CODEX_THREAD_ID: '' }, 'cli:1')).toMatch(/^(?:cli:1|pts\/\d+)$/);
});
