import { expect, it } from 'vitest';
import { endLine, failedThereText, inOneLine } from '../../../../src/cli/run/one-line.ts';
import type { RunObject } from '../../../../src/client/types.ts';

const JOB = '0'.repeat(26);
const WHERE_ALL = `\`meshwork wait ${JOB}\` says more`;
const LONG = 'long '.repeat(100);

const ended = ({
  conflicts = [],
  held = [],
}: { conflicts?: string[]; held?: string[] } = {}): RunObject =>
  ({
    job_id: JOB,
    changes: { returned: ['a'], deleted: [], conflicts, held_back: held, left_there: [] },
  }) as unknown as RunObject;

it('the one line of a shim keeps the lock of a command when it advises to run that here', () => {
  expect(failedThereText('tower', { kind: 'line', line: 'make check' }, ['db'])).toBe(
    "this failed on tower, not on this machine; `meshwork run --local --lock db -- 'make check'` runs it here",
  );
});

it('the one line of a shim says nothing of files that came back', () => {
  expect(endLine(ended(), [])).toBeNull();
});

it('the one line of a shim has short remarks in full', () => {
  expect(endLine(ended(), ['one\n  thing', 'another'])).toBe('one thing; another');
});

it.each([
  { result: ended(), start: 'long long' },
  {
    result: ended({ conflicts: [`a\n${LONG}`, 'b'], held: ['c'] }),
    start: '2 conflicts and 1 change held back (a long',
  },
])(
  'the one line of a shim that begins with $start is cut to 150 characters, which end with where to read all',
  ({ result, start }) => {
    const line = endLine(result, [LONG]) ?? '';
    expect(line.slice(0, start.length)).toBe(start);
    expect(line.slice(-WHERE_ALL.length)).toBe(WHERE_ALL);
    expect(line).toMatch(/^.{1,150}$/);
  },
);

it.each([
  {
    remark: '.env was not sent: `meshwork secrets send .env, a` sends it',
    line: '.env was not sent… more',
  },
  {
    remark: 'it was made by `npm ci; npm run generate --all` over there',
    line: 'it was made by… more',
  },
])(
  'the one line of a shim cuts at the end of a clause, and never within a command: $remark',
  ({ remark, line }) => {
    const charsMax = 40;
    expect(inOneLine([remark], 'more', charsMax)).toBe(line);
  },
);

it('the one line of a shim keeps the start of a long reason, not only the words before it', () => {
  expect(endLine(ended(), [`ran here: ${LONG}`])).toMatch(/^ran here: long long .*says more$/);
});
