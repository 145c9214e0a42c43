// Chooses tests of the built product for changed files. Vitest can't, because these tests import
// nothing of src.
import { execFileSync } from 'node:child_process';

const FILES = [
  'test/mesh/workspace',
  'test/e2e/cli-workspaces',
  'test/e2e/one-folder',
  'test/e2e/rounds-',
  'test/e2e/preparation',
  'test/contract/hostile-workspaces',
];
const JOBS = ['test/mesh/jobs', 'test/mesh/restart', 'test/mesh/placement', 'test/e2e/cli-jobs'];
const LINKS = [
  'test/e2e/cli-pairing',
  'test/contract/hostile-strangers',
  'test/contract/security',
  'test/netns/mesh',
];
const PROCESSES = ['test/e2e/cli-ending', 'test/e2e/cli-fidelity', 'test/mesh/jobs-crash'];
const SMOKE = ['test/smoke', 'test/e2e/cli-fidelity', 'test/mesh/placement'];

const TOUCHED = [
  [/^src\/(cli|client)\//, ['test/e2e/cli-']],
  [/^src\/(mcp|client)\//, ['test/e2e/mcp-', 'test/contract/mcp-tools']],
  [/^src\/web\//, ['test/e2e/ui']],
  [/^src\/ports\//, ['test/netns/ports']],
  [/^src\/(sync\/|daemon\/(local-projects|project-|shelf-|secret-)|protocol\/sync)/, FILES],
  [/^src\/compat\//, ['test/mesh/old-']],
  [/^src\/(jobs|platform\/storage)\//, JOBS],
  [/^src\/mesh\/(?!discovery)/, LINKS],
  [/^src\/mesh\/discovery\//, ['test/netns/discovery']],
  [/^src\/processes\//, PROCESSES],
  [/^src\/commands\//, ['test/e2e/cli-placement', 'test/e2e/explain-rejections']],
  [/^src\/(util|protocol|platform|settings|daemon|main)/, SMOKE],
  [/^(package\.json|scripts\/build\.mjs)$/, ['test/e2e/package']],
];

/**
 * The files that changed since a commit.
 * @param since null: those that are not committed, or else those of the last commit
 */
export function changedFiles(since) {
  const git = (...words) =>
    execFileSync('git', words, { encoding: 'utf8' }).split('\n').filter(Boolean);
  const untracked = git('ls-files', '--others', '--exclude-standard');
  const isClean = untracked.length === 0 && git('diff', '--name-only', 'HEAD').length === 0;
  const base = since ?? (isClean ? 'HEAD~1' : 'HEAD');
  return { base, files: [...git('diff', '--name-only', base), ...untracked] };
}

/** @returns beginnings of paths, as vitest takes them */
export function suitesTouchedBy(files) {
  const own = files.filter((file) =>
    /^test\/(contract|e2e|mesh|netns|smoke)\/.*\.test\.ts$/.test(file),
  );
  const others = TOUCHED.filter(([pattern]) => files.some((file) => pattern.test(file))).flatMap(
    ([, suites]) => suites,
  );
  return [...new Set([...own, ...others])];
}
