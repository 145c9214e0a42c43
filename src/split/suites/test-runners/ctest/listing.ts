// Asks ctest which tests a call would run, where, and by which numbers it selects them. A unit is a
// name of a test: tests of different folders may have the same, and neither ctest's report nor
// DEPENDS tells them apart.
import { join } from 'node:path';
import { z } from 'zod';
import { textIn, UNREADABLE } from '../../../../platform/files/if-there.ts';
import { append } from '../../../../util/index.ts';
import { linesOf } from '../../../shell-lines.ts';
import { CannotSplit, type ThisMachine, type Unit } from '../../test-runner.ts';
import type { CtestArguments } from './arguments.ts';

const testSchema = z.object({
  name: z.string(),
  properties: z.array(z.object({ name: z.string(), value: z.unknown() })).default([]),
});
const listingSchema = z.object({ tests: z.array(testSchema) });
type ListedTest = z.infer<typeof testSchema>;

export interface Listing {
  /** The absolute path of the folder in which ctest runs. */
  readonly buildFolder: string;
  readonly units: readonly Unit[];
  /**
   * The numbers by which `-I` selects a unit. One that ctest only adds for a fixture has none, and
   * is added again.
   */
  readonly numbers: ReadonlyMap<string, readonly number[]>;
}

/** @throws CannotSplit */
export async function listTests(args: CtestArguments, here: ThisMachine): Promise<Listing> {
  const buildFolder = /^Test project (.+)$/m.exec(await askCtest(args, here, ['-N']))?.[1];
  if (buildFolder === undefined)
    throw new CannotSplit('ctest does not say in which folder it runs');
  checkCustomSteps(buildFolder);

  const tests = await askForTests(args, here, []);
  checkTests(tests);

  // `-I` counts the tests that the filters on names and labels leave, before any is added for a
  // fixture.
  const allWithoutFixtures = ['-I', '1,,1', '-FA', '.*'];
  const numbers = numbersOf(await askForTests(args, here, allWithoutFixtures));
  const units = unitsOf(tests);
  const partlyChosen = units.find(
    ({ id, tests: count = 0 }) => (numbers.get(id)?.length ?? 0) > count,
  );
  if (partlyChosen !== undefined)
    throw new CannotSplit(`it runs only some of the tests named ${partlyChosen.id}`);

  return { buildFolder, units, numbers };
}

/** @returns what the call prints with these further options */
async function askCtest(
  args: CtestArguments,
  here: ThisMachine,
  options: readonly string[],
): Promise<string> {
  // A listing writes a report, too, which must not replace the user's.
  const words = args
    .without({ flags: ['-Q', '--quiet'] })
    .with(...options, '--output-junit', join(here.scratch, 'none'));

  const { exitCode, stdout, stderr } = await here.ask(words);
  if (exitCode === 0) return stdout;
  throw new CannotSplit([`ctest can't list its tests`, ...linesOf(stderr).slice(0, 1)].join(': '));
}

async function askForTests(
  args: CtestArguments,
  here: ThisMachine,
  options: readonly string[],
): Promise<ListedTest[]> {
  const printed = await askCtest(args, here, ['--show-only=json-v1', ...options]);
  // Scripts that discover tests may print their own lines first.
  return listingSchema.parse(JSON.parse(printed.slice(printed.search(/^\{/m)))).tests;
}

/** ctest runs these steps around every call, and has no way to ask for them. */
function checkCustomSteps(buildFolder: string): void {
  for (const name of ['CTestCustom.cmake', 'CTestCustom.ctest']) {
    const text = textIn(join(buildFolder, name), UNREADABLE) ?? '';
    if (/CTEST_CUSTOM_(?:PRE|POST)_TEST/.test(text))
      throw new CannotSplit(`${name} has commands that run once, before or after all tests`);
  }
}

function checkTests(tests: readonly ListedTest[]): void {
  if (tests.some((test) => valuesOf(test, 'RESOURCE_GROUPS').length > 0))
    throw new CannotSplit(
      "its tests have RESOURCE_GROUPS, which stand for this machine's hardware",
    );
  if (tests.length > 0 && tests.every((test) => valuesOf(test, 'DISABLED').includes(true)))
    throw new CannotSplit('all its tests are disabled');
}

function numbersOf(tests: readonly ListedTest[]): Map<string, number[]> {
  const numbers = new Map<string, number[]>();
  for (const [at, { name }] of tests.entries()) append(numbers, name, at + 1);
  return numbers;
}

const valuesOf = ({ properties }: ListedTest, property: string): unknown[] =>
  properties.filter(({ name }) => name === property).flatMap(({ value }) => value);

/**
 * Ties the tests that are connected by DEPENDS, a fixture or a RESOURCE_LOCK, whose resource may be
 * one for all machines. RUN_SERIAL ties nothing: it keeps a machine free for a test, and each
 * part's ctest still does that.
 */
function unitsOf(tests: readonly ListedTest[]): Unit[] {
  const numbersByName = numbersOf(tests);
  const groups = new Groups();
  for (const test of tests)
    for (const key of connectionsOf(test, numbersByName)) groups.join(`test ${test.name}`, key);

  return [...numbersByName].map(([id, { length }]) => ({
    id,
    tests: length,
    tie: groups.nameOf(`test ${id}`),
  }));
}

/** A key for each listed test that this one waits for, and for each of its fixtures and locks. */
function connectionsOf(test: ListedTest, listed: ReadonlyMap<string, unknown>): string[] {
  const namesIn = (...properties: readonly string[]): string[] =>
    properties.flatMap((property) => valuesOf(test, property)).map(String);

  const awaited = namesIn('DEPENDS').filter((name) => listed.has(name));
  const fixtures = namesIn('FIXTURES_SETUP', 'FIXTURES_REQUIRED', 'FIXTURES_CLEANUP');
  return [
    ...awaited.map((name) => `test ${name}`),
    ...fixtures.map((name) => `fixture ${name}`),
    ...namesIn('RESOURCE_LOCK').map((name) => `lock ${name}`),
  ];
}

/**
 * Disjoint sets of keys. The smaller set moves into the larger, so that long chains take little
 * time.
 */
class Groups {
  readonly #members = new Map<string, string[]>();

  join(one: string, other: string): void {
    const [smaller = [], larger = []] = [this.#groupOf(one), this.#groupOf(other)].toSorted(
      (a, b) => a.length - b.length,
    );
    if (smaller === larger) return;
    for (const key of smaller) {
      larger.push(key);
      this.#members.set(key, larger);
    }
  }

  nameOf(key: string): string {
    return this.#groupOf(key)[0] ?? key;
  }

  #groupOf(key: string): string[] {
    const group = this.#members.get(key) ?? [key];
    this.#members.set(key, group);
    return group;
  }
}
