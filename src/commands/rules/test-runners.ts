// Tells from a command's words whether it starts a test runner that `run --split` catches. A script
// may hide one, so this only serves offers to the user, and guesses such as whose ports are
// private.
import { canonicalName } from '../../settings/rules/command-pattern.ts';
import { operandsOf } from './operands.ts';
import type { Invocation } from './shell/command-walk.ts';

const TEST_RUNNERS: ReadonlySet<string> = new Set(['ctest', 'jest', 'mocha', 'pytest', 'vitest']);
const WITH_SUBCOMMAND: ReadonlySet<string> = new Set(['cargo', 'go', 'playwright']);

export function isTestRunner({ name, args }: Invocation): boolean {
  const tool = canonicalName(name);
  if (WITH_SUBCOMMAND.has(tool)) return operandsOf(tool, args).operands[0] === 'test';
  if (tool === 'node' || tool === 'tsx') return args.some(({ text }) => text === '--test');
  return TEST_RUNNERS.has(tool);
}
