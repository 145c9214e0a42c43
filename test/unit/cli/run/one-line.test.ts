import { expect, it } from 'vitest';
import { endLine, failedThereText } from '../../../../src/cli/run/one-line.ts';
import type { RunObject } from '../../../../src/client/types.ts';

const JOB = '0'.repeat(26);
const WHERE_ALL = `\`meshwork wait ${JOB}\` says more`;
const ENDED = { job_id: JOB } as RunObject;

it('the one line of a shim keeps the lock of a command when it advises to run that here', () => {
  expect(failedThereText('tower', { kind: 'line', line: 'make check' }, ['db'])).toBe(
    "this ran on tower; `meshwork run --local --lock db -- 'make check'` runs it here",
  );
});

it('a shim adds no line if there is nothing to remark', () => {
  expect(endLine(ENDED, [])).toBeNull();
});

it('the one line of a shim joins its remarks', () => {
  expect(endLine(ENDED, ['one\n  thing', 'another'])).toBe('one thing; another');
});

it('the one line of a shim has the remedy of each remark, however long that is', () => {
  const remarks = ['a', 'b'].map((name) => `${'long '.repeat(100)}: \`fix ${name}\` mends it`);
  expect(endLine(ENDED, remarks)).toBe(remarks.join('; '));
});

it('the one line of a shim says where to read the remarks beyond the fifth', () => {
  expect(endLine(ENDED, [...'abcdef'])).toBe(`a; b; c; d; e; ${WHERE_ALL}`);
});

it('the one line of a shim says that a flag which it advises is one of meshwork run', () => {
  expect(endLine(ENDED, ['Build with --local'])).toBe(
    'Build with `meshwork run --local -- COMMAND`',
  );
});
