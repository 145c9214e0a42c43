// Tells from a command's words whether it starts a test runner that `run --split` catches. A script
// may hide one, so this only serves offers to the user, and guesses such as whose ports are
// private.
import { operandsOf } from './operands.ts';
import type { Invocation } from './shell/command-walk.ts';

const TEST_RUNNERS: ReadonlySet<string> = new Set(['ctest', 'jest', 'mocha', 'pytest', 'vitest']);
const WITH_SUBCOMMAND: ReadonlySet<string> = new Set(['cargo', 'go', 'playwright']);

export function isTestRunner({ program, args }: Invocation): boolean {
  if (WITH_SUBCOMMAND.has(program)) return operandsOf(program, args).operands[0] === 'test';
  if (program === 'node' || program === 'tsx') return args.some(({ text }) => text === '--test');
  return TEST_RUNNERS.has(program);
}
