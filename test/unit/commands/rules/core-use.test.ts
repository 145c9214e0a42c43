import { expect, it } from 'vitest';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { CORES_MAX } from '../../../../src/protocol/mesh/facts.ts';

const scripts = (name: string) => (name === 'test' ? 'vitest run' : null);

it.each([
  { line: 'pytest tests/test_a.py', threads: 1 },
  { line: 'pytest tests/test_a.py::test_b -x 2>&1 | tail', threads: 1 },
  { line: 'npm test -- src/a.test.ts', threads: 1 },
  { line: 'npx jest a.spec.js b.spec.js', threads: 2 },
  { line: 'pytest -n 4', threads: 4 },
  { line: 'make -j8', threads: 8 },
  { line: 'pytest -n auto', threads: CORES_MAX },
  { line: 'make -j', threads: CORES_MAX },
  { line: 'make -j$(nproc) all', threads: CORES_MAX },
  { line: 'cmake --build build', threads: CORES_MAX },
  { line: 'pytest tests/test_*.py', threads: undefined },
  { line: 'vitest run --config vitest.config.ts', threads: undefined },
  { line: 'cargo build && pytest tests/test_a.py', threads: undefined },
  { line: 'make', threads: undefined },
])('the words of `$line` allow $threads threads', ({ line, threads }) => {
  const { coreUse } = classify({ kind: 'line', line }, { lists: defaultClassLists, scripts });
  expect(coreUse?.threadsMax).toBe(threads);
});
