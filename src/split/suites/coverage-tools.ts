// c8 and nyc stand around a test runner. By variables, they have each process leave its coverage in
// a folder, and they merge what they find there after the test runner's end. So a part counts only
// if it gets those variables, and its files come home.
import { resolve } from 'node:path';
import type { JobSpec } from '../../client/types.ts';
import { holdsPath, quoteWord } from '../../util/index.ts';
import { line } from '../shell-lines.ts';
import type { Variables } from '../variables.ts';
import { CannotSplit, type Suite, type TestRunnerCall } from './test-runner.ts';

/**
 * Returns the suite as it has to run under such a tool, or unchanged if there is none.
 * @throws CannotSplit
 */
export function underCoverageTool(
  suite: Suite,
  { env, cwd }: TestRunnerCall,
  root: string,
  { sync }: JobSpec,
): Suite {
  const names = measuringVariablesIn(env);
  if (names.length === 0) return suite;

  const coverageFolder = resolve(cwd, env['NODE_V8_COVERAGE'] ?? '.');
  const comesHome = sync !== null && holdsPath(root, coverageFolder);
  if (!comesHome)
    throw new CannotSplit("the coverage that parts write on other nodes can't be copied back");

  const checks = names.map((name) => unfitWithout(name, env[name] ?? ''));
  return {
    ...suite,
    needsOwnPath: true,
    // The files of coverage would look like those of parts that depend on each other.
    needsNodeAlone: true,
    partLine: (ids, isHere, ...terms) =>
      line(...(isHere === true ? [] : checks), suite.partLine(ids, isHere, ...terms)),
  };
}

function measuringVariablesIn(env: Variables): string[] {
  const ofNyc = env['NYC_CONFIG'] === undefined ? [] : ['NYC_CONFIG', 'NODE_OPTIONS'];
  return ['NODE_V8_COVERAGE', ...ofNyc].filter((name) => env[name] !== undefined);
}

/**
 * A variable is not sent if it names a path outside the project, as those of a globally installed
 * nyc do.
 */
function unfitWithout(name: string, value: string): string {
  const why = `it can't measure coverage, since ${name} was not sent to it`;
  return `case "$${name}" in *${quoteWord(value)}*) ;; *) echo ${quoteWord(why)} >"$mw/out/unfit"; exit 1 ;; esac;`;
}
