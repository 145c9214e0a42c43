// Writes the shell line by which a user repeats a caught call, or one of its tests, from the
// command's own folder.
import { relative } from 'node:path';
import { isSecretVariable } from '../../commands/rules/environment/secret-values.ts';
import { quoteWord } from '../../util/index.ts';
import { type SessionOrders, variableDigest } from '../session.ts';
import { shellWords } from '../shell-lines.ts';
import type { TestRunnerCall } from './test-runner.ts';

/**
 * Shells, package managers, make and tools for coverage set these. A test seldom needs them, and
 * there are dozens.
 */
const SET_BY_TOOLS =
  /^(?:npm_|pnpm_|PNPM_|YARN_|BERRY_|COREPACK_|TURBO_|NX_|UV|MESHWORK_|PYENV_|NYC_|PYTEST_VERSION$|MAKE|MFLAGS$|(?:_|PATH|PWD|OLDPWD|SHLVL|NODE|NODE_PATH|NODE_V8_COVERAGE|INIT_CWD|PROJECT_CWD|COLOR|EDITOR|VIRTUAL_ENV)$)/;
const VARIABLE_NAME = /^[A-Za-z_]\w*$/;

/**
 * @returns a function that puts the call's folder, and the variables that a script has set for it,
 *   before some words
 */
export function lineMakerOf(
  call: TestRunnerCall,
  orders: SessionOrders,
): (words: readonly string[]) => string {
  const digestsAtStart = new Set(orders.variableDigests);
  const assignments = Object.entries(call.env).flatMap(([name, value]) => {
    if (value === undefined || digestsAtStart.has(variableDigest(name, value))) return [];
    const isWanted =
      VARIABLE_NAME.test(name) && !SET_BY_TOOLS.test(name) && !isSecretVariable(name, value);
    return isWanted ? [`${name}=${quoteWord(value)} `] : [];
  });

  const folder = relative(orders.spec.cwd, call.cwd);
  const cdPrefix = folder === '' ? '' : `cd ${quoteWord(folder)} && `;
  return (words) => `${cdPrefix}${assignments.join('')}${shellWords(words)}`;
}
