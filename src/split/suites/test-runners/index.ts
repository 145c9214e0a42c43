// The test runners whose calls are split, by the names under which the catchers report them.
import type { Runner } from '../test-runner.ts';
import { cargo } from './cargo/cargo.ts';
import { ctest } from './ctest/ctest.ts';
import { go } from './go/go.ts';
import { jest } from './jest.ts';
import { mocha } from './mocha.ts';
import { nodeTest } from './node-test.ts';
import { playwright } from './playwright.ts';
import { pytest } from './pytest.ts';
import { vitest } from './vitest.ts';

export const RUNNERS: ReadonlyMap<string, Runner> = new Map(
  Object.entries({ cargo, ctest, go, jest, mocha, node: nodeTest, playwright, pytest, vitest }),
);
