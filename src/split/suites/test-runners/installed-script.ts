// Names the script of a test runner that was caught within Node.js, whose program is `node`, its
// options and that script.
import { relative } from 'node:path';
import { holdsPath } from '../../../util/index.ts';
import type { TestRunnerCall } from '../test-runner.ts';

/**
 * Whether the script lies in the `node_modules` of the call's folder or of one above it, where npx
 * would find it.
 */
function isInstalledAround(script: string, cwd: string): boolean {
  const at = script.indexOf('/node_modules/');
  return at >= 0 && holdsPath(script.slice(0, at) || '/', cwd);
}

/**
 * A script of the project is named by a relative path, since another node may have the project
 * elsewhere.
 */
export function installedScriptOf({ program, cwd }: TestRunnerCall): {
  node: readonly string[];
  script: string;
} {
  const script = program.at(-1) ?? '';
  return {
    node: program.slice(0, -1),
    script: isInstalledAround(script, cwd) ? relative(cwd, script) : script,
  };
}

/** The words by which a user starts this very test runner: `npx NAME`, if that does the same. */
export function typedScriptOf(call: TestRunnerCall, name: string): string[] {
  const { node, script } = installedScriptOf(call);
  const hasNoNodeOptions = node.length === 1;
  const isUsual = hasNoNodeOptions && isInstalledAround(call.program.at(-1) ?? '', call.cwd);
  return isUsual ? ['npx', name] : [...node, script];
}
