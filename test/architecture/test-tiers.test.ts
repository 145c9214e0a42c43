/**
 * The tables by which `scripts/test --ci` and `--changed` choose tests are sound, and a test that
 * they don't list is run. This file imports plain JavaScript, so tsconfig.json leaves it out.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import {
  BUDGET_S,
  chooseWithinBudget,
  LAST_RELEASE,
  secondsOf,
} from '../../scripts/test-run/budget.mjs';
import { PACKAGES } from '../../scripts/test-run/system-packages.mjs';
import {
  builtTests,
  inProcessTests,
  matcherOf,
  needsOf,
  pathOf,
  pathsBelow,
  readTable,
} from '../../scripts/test-run/test-files.mjs';
import {
  CONDA_TOOLS,
  DEBIAN_13,
  DEBIAN_TOOLS,
  OLD_NODES,
  NPM_TOOLS,
} from '../../scripts/test-run/tools.mjs';
import { testsTouchedBy } from '../../scripts/test-run/touched-tests.mjs';
import { INSTALLED_IN } from '../fixtures/real-tools.ts';
import { drawSeed } from '../fixtures/seed.ts';

const BUILT = builtTests();
const ALL = [...inProcessTests(), ...BUILT];
const SOURCE = [
  ...['src', 'scripts', 'docs', 'integrations'].flatMap(pathsBelow),
  'README.md',
  'package.json',
];
const SUBJECTS = Object.values(readTable('subjects'));

const textOf = (name) => readFileSync(pathOf(name), 'utf8');
const matchingNothing = (patterns, texts) =>
  patterns.filter((pattern) => !texts.some(matcherOf([pattern])));

describe('test/subjects.json', () => {
  it.each(['src/web/server.ts', 'docs/ui.md'])(
    'a change of %s touches a test that no subject lists',
    (changed) => {
      // The text of a test is read, so this one has to exist.
      const unlisted = 'architecture/docs';
      expect(testsTouchedBy([changed], [...BUILT, unlisted])).toContain(unlisted);
    },
  );

  it('each pattern of a subject matches a file', () => {
    for (const { source, tests } of SUBJECTS)
      expect([...matchingNothing(source, SOURCE), ...matchingNothing(tests, BUILT)]).toEqual([]);
  });

  it.each([
    { changed: 'src/sync/round/round.ts', test: 'e2e/laws-merges' },
    { changed: 'src/split/suites/summary.ts', test: 'e2e/split-vitest' },
    { changed: 'src/agents/shims/shim.sh', test: 'e2e/shims' },
    { changed: 'src/sync/executor/compose/names.sh', test: 'netns/containers' },
    { changed: 'src/jobs/rules/scheduling/ranking.ts', test: 'e2e/cli-placement' },
    { changed: 'test/netns/containers/two-macs.ts', test: 'netns/containers' },
    { changed: 'test/fixtures/booted-machine.sh', test: 'netns/booted' },
    { changed: 'test/e2e/ui.test.ts', test: 'e2e/ui' },
  ])('a change of $changed touches $test', ({ changed, test }) => {
    expect(testsTouchedBy([changed])).toContain(test);
  });

  it('a change of the scheduler touches each test that asks for a route', () => {
    const touched = testsTouchedBy(['src/jobs/rules/scheduling/placement.ts']);
    const asking = BUILT.filter((name) => /\bexplain(_route)?['" ]|--auto\b/.test(textOf(name)));
    expect(asking.filter((name) => !touched.includes(name))).toEqual([]);
  });

  it('a change of one subject leaves the tests of others out', () => {
    const listed = BUILT.filter(matcherOf(SUBJECTS.flatMap(({ tests }) => tests)));
    const touched = testsTouchedBy(['src/web/server.ts'], listed);
    expect(touched.filter((name) => !name.startsWith('e2e/ui-'))).toEqual(['e2e/ui']);
  });

  it('source that no subject lists touches every test', () => {
    expect(testsTouchedBy(['src/a-new-folder/file.ts'])).toEqual(BUILT);
  });
});

describe('test/tools.json', () => {
  const table = readTable('tools');

  it('each tool that a run can install is listed with the tests that need it', () => {
    const tables = [PACKAGES, NPM_TOOLS, OLD_NODES, CONDA_TOOLS, DEBIAN_TOOLS, DEBIAN_13];
    const needs = ['earlier releases', 'basic tools, at length', ...tables.flatMap(Object.keys)];
    expect(new Set(Object.keys(table))).toEqual(new Set(needs));
  });

  it('each pattern of a tool matches a file', () => {
    expect(matchingNothing(Object.values(table).flat(), ALL)).toEqual([]);
  });

  it('a test that asks for a fetched tool is listed under it in test/tools.json', () => {
    const unlisted = ALL.flatMap((name) =>
      [...textOf(name).matchAll(/toolFolder\('([^']+)'\)/g)]
        .flatMap(([, program]) => INSTALLED_IN[program]?.split('/')[0] ?? [])
        .filter((tool) => !needsOf([name]).includes(tool))
        .map((tool) => `${name} needs ${tool}`),
    );
    expect(unlisted).toEqual([]);
  });

  it('a test that builds an earlier release is listed as costly in test/tools.json', () => {
    const building = BUILT.filter((name) => textOf(name).includes('buildAt('));
    expect(building.filter((name) => !needsOf([name]).includes('earlier releases'))).toEqual([]);
  });
});

describe('the run for each change', () => {
  const isPlain = (name) => needsOf([name]).length === 0;

  const TIMED = Object.keys(readTable('times'));

  it('each time of test/times.json is that of a file', () => {
    expect(TIMED.filter((name) => !BUILT.includes(name))).toEqual([]);
  });

  it('the run for each change takes a new file that no table lists', () => {
    const { chosen } = chooseWithinBudget(TIMED, String(drawSeed()), [...TIMED, 'e2e/a-new-file']);
    expect(chosen).toContain('e2e/a-new-file');
  });

  it('the run for each change keeps to its budget with any number of new files', () => {
    const added = Array.from({ length: 40 }, (_, at) => `e2e/a-new-file-${at}`);
    const { chosen } = chooseWithinBudget([], String(drawSeed()), [...TIMED, ...added]);
    expect(secondsOf(chosen)).toBeLessThanOrEqual(BUDGET_S);
  });

  it('the run for each change keeps to its budget after a change of every subject', () => {
    const { chosen } = chooseWithinBudget(BUILT, String(drawSeed()));
    expect(secondsOf(chosen)).toBeLessThanOrEqual(BUDGET_S);
  });

  it('the run for each change has all timed tests that are not listed as costly, and the upgrade', () => {
    const { leftOut } = chooseWithinBudget([], String(drawSeed()), TIMED);
    expect(leftOut.filter((name) => isPlain(name) || name === 'e2e/upgrade-release')).toEqual([]);
  });

  it('the run for each change has room for any one costly file that a change touches', () => {
    const seed = String(drawSeed());
    const isLeftOut = (name) => chooseWithinBudget([name], seed, TIMED).leftOut.includes(name);
    expect(TIMED.filter((name) => !isPlain(name) && isLeftOut(name))).toEqual([]);
  });

  it('the run for each change counts changes from the release that its test of upgrades starts with', () => {
    const builds = readFileSync('test/fixtures/other-builds.ts', 'utf8');
    expect([...builds.matchAll(/_RELEASE = '(\w+)'/g)].at(-1)?.[1]).toBe(LAST_RELEASE);
  });
});
