import { expect, test } from 'vitest';
import { sessionOf } from '../../../src/client/job-spec.ts';
import { SUBMITTER_CHARS_MAX } from '../../../src/protocol/limits.ts';

test.each([
  { env: { CLAUDE_CODE_SESSION_ID: 'c1' }, session: 'claude:c1' },
  { env: { CLAUDE_CODE_SESSION_ID: 'c1', CODEX_THREAD_ID: 'x1' }, session: 'codex:x1' },
])('an agent with $env is the session $session', ({ env, session }) => {
  expect(sessionOf(env, 'cli:1')).toBe(session);
});

test("an agent's long id is cut to the length that a session's name may have", () => {
  const id = 'x'.repeat(500);
  expect(sessionOf({ CLAUDE_CODE_SESSION_ID: id }, 'cli:1')).toBe(
    `claude:${id}`.slice(0, SUBMITTER_CHARS_MAX),
  );
});

test('without an agent the session is the terminal, or else the calling process', () => {
  expect(sessionOf({ CODEX_THREAD_ID: '' }, 'cli:1')).toMatch(/^(?:cli:1|pts\/\d+)$/);
});
