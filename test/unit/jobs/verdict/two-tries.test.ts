import { expect, it } from 'vitest';
import type { DoubtKind } from '../../../../src/commands/rules/doubts.ts';
import type { AttemptEnd } from '../../../../src/jobs/verdict/facts.ts';
import { whatBothTriesTeach } from '../../../../src/jobs/verdict/two-tries.ts';
import type { NodeId } from '../../../../src/util/index.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';

const PASSED = { kind: 'exited', code: 0 } as const;
const madeAs = (hash: string) => ({
  root: '/app',
  tracked: ['version.h'],
  hashes: new Map([['version.h', hash]]),
});

it.each<{ doubt: DoubtKind; here: string; exitCode: number; lesson: string }>([
  { doubt: 'other locale', here: 'same', exitCode: 0, lesson: 'agreement' },
  { doubt: 'other locale', here: 'other', exitCode: 0, lesson: 'wrong failure' },
  { doubt: 'other locale', here: 'same', exitCode: 2, lesson: 'wrong failure' },
  { doubt: 'unfit build', here: 'same', exitCode: 0, lesson: 'wrong failure' },
])('after $doubt, a second try with $here sources and exit $exitCode teaches: $lesson', (row) => {
  const outcome = { ...PASSED, doubt: row.doubt };
  const failed = {
    attempt: 1,
    node: 'tower' as NodeId,
    name: 'tower',
    outcome,
    lockfiles: '',
    kept: null,
  };
  const { lessons } = whatBothTriesTeach(
    { spec: lineSpec('make'), exitCode: row.exitCode } as AttemptEnd,
    { failed, first: { made: madeAs('same'), output: undefined } },
    { output: null, made: madeAs(row.here) },
  );
  expect(lessons).toMatchObject([{ kind: row.lesson }]);
});
