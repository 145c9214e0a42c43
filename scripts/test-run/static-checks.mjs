// The checks that read the code and run none of it.
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { noteSkipped } from './skipped.mjs';

/** Each further thread of the compiler checks much of the same types again. */
const TSC = [process.execPath, 'node_modules/typescript/bin/tsc', '--singleThreaded', '-p'];
const FOLDERS = ['src', 'test', 'scripts'];

const CHECKS = {
  types: [...TSC, 'tsconfig.json'],
  'types of the core': [...TSC, 'tsconfig.core.json'],
  'types of the page': [...TSC, 'src/web/page'],
  lint: ['node_modules/.bin/oxlint', '--deny-warnings', ...FOLDERS],
  'lost promises': ['npm', 'run', '--silent', 'lint:promises'],
  format: ['node_modules/.bin/oxfmt', '--check', ...FOLDERS],
  'unused code': ['node_modules/.bin/knip'],
  package: [process.execPath, 'scripts/check-package.ts'],
};

async function checkShellScripts(steps, skippedList) {
  if (spawnSync('shellcheck', ['--version']).status !== 0) {
    const remedy = 'install the package shellcheck';
    noteSkipped(skippedList, 'shellcheck', remedy, 'the check of shell scripts');
    return;
  }
  const ofSources = ['src', 'scripts', 'test/fixtures'].flatMap((folder) =>
    readdirSync(folder, { recursive: true })
      .filter((file) => file.endsWith('.sh'))
      .map((file) => join(folder, file)),
  );
  const ofScripts = ['scripts/test', 'scripts/demo'];
  await steps.check('shell scripts', ['shellcheck', ...ofScripts, ...ofSources]);
}

/**
 * No test may run meanwhile: before npm 11, the check of the package builds anew, which would take
 * dist away from it.
 */
export async function runStaticChecks(steps, skippedList) {
  await Promise.all([
    ...Object.entries(CHECKS).map(([title, words]) => steps.check(title, words)),
    checkShellScripts(steps, skippedList),
  ]);
}
