// The test runners whose calls are split, by the names under which the catchers report them.
import type { TestRunner } from '../test-runner.ts';
import { cargo } from './cargo/cargo.ts';
import { ctest } from './ctest/ctest.ts';
import { go } from './go/go.ts';
import { jest } from './jest/jest.ts';
import { mocha } from './mocha/mocha.ts';
import { nodeTest } from './node-test/node-test.ts';
import { playwright } from './playwright/playwright.ts';
import { pytest } from './pytest/pytest.ts';
import { vitest } from './vitest/vitest.ts';

export const TEST_RUNNERS: ReadonlyMap<string, TestRunner> = new Map(
  Object.entries({ cargo, ctest, go, jest, mocha, node: nodeTest, playwright, pytest, vitest }),
);
