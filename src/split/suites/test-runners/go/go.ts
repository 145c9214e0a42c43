// The adapter for `go test`. Its units are the packages that `go list` names. Parts run with
// `-json`, and their events are turned back into go's usual text.
import { writeFileSync } from 'node:fs';
import { join, posix, resolve } from 'node:path';
import { z } from 'zod';
import { literalPattern } from '../../../../util/index.ts';
import { line, linesOf, REPORT, shellWords } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type EndedPart,
  type Merge,
  type Report,
  type ResultFiles,
  type Suite,
  type TestCase,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
} from '../../test-runner.ts';
import {
  defaultFlagsOf,
  type Flag,
  type GoArguments,
  goArgumentsOf,
  isOn,
  valueOf,
  wordsWithout,
} from './arguments.ts';
import { casesOf, eventsOf, packageRunsOf } from './events.ts';
import { plainTextOf } from './plain-text.ts';

const FLAGS_THAT_RUN_NO_TEST = ['c', 'h', 'help', 'list', 'n'];
/** These measure the machine, or write files that can't be merged. */
const FLAGS_FOR_ONE_RUN = [
  'artifacts',
  'bench',
  'blockprofile',
  'cpuprofile',
  'fuzz',
  'memprofile',
  'mutexprofile',
  'o',
  'outputdir',
  'trace',
];
/** These decide which packages and files there are, so `go list` gets them, too. */
const FLAGS_THAT_SELECT_FILES = [
  'asan',
  'compiler',
  'mod',
  'modfile',
  'msan',
  'overlay',
  'race',
  'tags',
];
/**
 * A part sets these itself. `-v` would turn off the marks by which go tells a test's output from
 * its result.
 */
const FLAGS_OF_REPORTS = ['coverprofile', 'json', 'v'];
/** Go gives this name to a package that is named by its files. */
const PACKAGE_OF_FILES = 'command-line-arguments';

const fileNames = z.array(z.string()).default([]);
const packageSchema = z.object({
  ImportPath: z.string(),
  Dir: z.string().default(''),
  GoFiles: fileNames,
  CgoFiles: fileNames,
  TestGoFiles: fileNames,
  XTestGoFiles: fileNames,
});
type Package = z.infer<typeof packageSchema>;

interface ResolvedCall {
  readonly call: TestRunnerCall;
  readonly typed: GoArguments;
  /** The flags in effect: those of GOFLAGS, then the typed ones. */
  readonly flags: readonly Flag[];
  readonly packages: readonly Package[];
}

export const go: TestRunner = {
  runsTests({ args }) {
    const typed = goArgumentsOf(args);
    return typed !== null && !FLAGS_THAT_RUN_NO_TEST.some((name) => isOn(typed.flags, name));
  },
  typedAs: ({ program, args }) => [...program, ...args],
  wordsToRunAlone,
  resolve: resolveSuite,
};

function wordsToRunAlone(call: TestRunnerCall, { unit, name }: TestCase): string[] {
  const typed = argumentsOf(call);
  const packages = unit === PACKAGE_OF_FILES ? typed.packages : [unit];
  const start = [...call.program, 'test', ...typed.folderWords, ...packages];
  if (name === '') return [...start, ...wordsWithout(typed.flags, ['coverprofile', 'json'])];

  const levels = name.split('/').map((level) => `^${literalPattern(level)}$`);
  const flags = wordsWithout(typed.flags, ['coverprofile', 'json', 'run']);
  return [...start, '-run', levels.join('/'), ...flags];
}

async function resolveSuite(call: TestRunnerCall, here: ThisMachine): Promise<Suite> {
  const typed = argumentsOf(call);
  const [settings, listing] = await Promise.all([
    answerOf(here, [...call.program, 'env', ...typed.folderWords, 'GOVERSION', 'GOFLAGS']),
    answerOf(here, listingWords(call, typed, typed.packages)),
  ]);

  const [, goflags = ''] = settings.split('\n');
  const flags = [...defaultFlagsOf(goflags), ...typed.flags];
  const forOneRun = flagForOneRun(flags);
  if (forOneRun !== undefined) throw new CannotSplit(`\`-${forOneRun}\` can't hold for parts`);

  const packages = packagesIn(listing);
  if (packages.some(({ ImportPath }) => ImportPath.startsWith('_/')))
    throw new CannotSplit(
      'its packages lie in no module, so they have no names that hold on other nodes',
    );
  return suiteOf({ call, typed, flags, packages }, settings, here);
}

export const flagForOneRun = (flags: readonly Flag[]): string | undefined =>
  [...FLAGS_FOR_ONE_RUN, ...FLAGS_THAT_RUN_NO_TEST].find((name) => isOn(flags, name));

function argumentsOf({ args }: TestRunnerCall): GoArguments {
  const typed = goArgumentsOf(args);
  if (typed === null) throw new CannotSplit('it is no call of `go test`');
  return typed;
}

async function answerOf(here: ThisMachine, words: readonly string[]): Promise<string> {
  const { exitCode, stdout } = await here.ask(words);
  if (exitCode !== 0)
    throw new CannotSplit(`\`${words.slice(0, 2).join(' ')}\` ended with exit ${exitCode}`);
  return stdout;
}

function listingWords(
  { program }: TestRunnerCall,
  typed: GoArguments,
  packages: readonly string[],
): string[] {
  const flags = typed.flags
    .filter(({ name }) => FLAGS_THAT_SELECT_FILES.includes(name))
    .flatMap(({ words }) => words);
  const fields = `-json=${Object.keys(packageSchema.shape).join(',')}`;
  return [...program, 'list', ...typed.folderWords, '-e', '-find', fields, ...flags, ...packages];
}

/** `go list` prints one object after the other, and only their own braces begin a line. */
function packagesIn(listing: string): Package[] {
  return z.array(packageSchema).parse(JSON.parse(`[${listing.replaceAll(/^}\n{/gm, '},{')}]`));
}

const testFilesOf = (one: Package): string[] => [...one.TestGoFiles, ...one.XTestGoFiles];

/**
 * Build tags and cgo decide which files a node compiles. A package without tests can't lose any.
 */
const makeupOf = (one: Package): string =>
  testFilesOf(one).length === 0
    ? ''
    : [...one.GoFiles, ...one.CgoFiles, ...testFilesOf(one)].join(' ');

function suiteOf(resolved: ResolvedCall, settings: string, here: ThisMachine): Suite {
  const { flags, packages } = resolved;
  // `-p 1` is how a project says that its packages share something, such as a database. With
  // `-coverpkg`, the percentage of each package depends on which others are tested along with it.
  const isTied = valueOf(flags, 'p') === '1' || isOn(flags, 'coverpkg');
  return {
    noun: 'package',
    units: packages.map((one) => ({
      id: one.ImportPath,
      makeup: makeupOf(one),
      sources: testFilesOf(one).map((name) => join(one.Dir, name)),
      ...(isTied ? { tie: 'all' } : {}),
    })),
    workers: isTied ? 1 : Number(valueOf(flags, 'p')) || Infinity,
    settings,
    partLine: (ids, _, workers) => partLineOf(resolved, ids, workers),
    read: (files) => reportOf(resolved, files),
    merge: mergeOf(resolved, here),
  };
}

function partLineOf(
  { call, typed, flags, packages }: ResolvedCall,
  ids: readonly string[],
  workers: number | undefined,
): string {
  const replaced = workers === undefined ? FLAGS_OF_REPORTS : [...FLAGS_OF_REPORTS, 'p'];
  const hasAllPackages = ids.length === packages.length;
  const named = hasAllPackages ? typed.packages : ids;
  const listing = `${shellWords(listingWords(call, typed, named))} >"$mw/out/packages" 2>/dev/null;`;
  // Flags that go does not know belong to the tests, and must follow the packages.
  return line(
    listing,
    shellWords([...call.program, 'test', ...typed.folderWords, ...named, '-json']),
    isOn(flags, 'coverprofile') ? '-coverprofile="$mw/out/coverage"' : '',
    workers === undefined ? '' : `-p=${workers}`,
    shellWords(wordsWithout(typed.flags, replaced)),
    `>${REPORT}`,
  );
}

function reportOf({ typed, flags }: ResolvedCall, files: ResultFiles): Report {
  const events = eventsOf(files.report());
  const runs = packageRunsOf(events);

  const listedThere = packagesIn(files.file('packages')?.toString() ?? '');
  const makeupsThere = new Map(listedThere.map((one) => [one.ImportPath, makeupOf(one)]));
  const makeups = runs.map(({ id }) => [id, makeupsThere.get(id) ?? 'not listed'] as const);

  const textOptions = { isVerbose: isOn(flags, 'v'), namesPackages: typed.packages.length > 0 };
  return {
    ran: new Map(runs.map(({ id, ms }) => [id, ms])),
    cases: runs.flatMap(casesOf),
    makeups: new Map(makeups),
    hasStoppedEarly: isOn(flags, 'failfast') && runs.some(({ hasFailed }) => hasFailed),
    text: isOn(flags, 'json') ? '' : plainTextOf(events, runs, textOptions),
  };
}

function mergeOf({ call, typed, flags }: ResolvedCall, here: ThisMachine): Merge | undefined {
  const profile = valueOf(flags, 'coverprofile');
  const printsEvents = isOn(flags, 'json');
  if (profile === '' && !printsEvents) return undefined;
  return {
    name: 'coverage',
    async run(parts, exitCode) {
      const countedParts = parts.filter(({ counted }) => counted.length > 0);
      if (profile !== '')
        writeFileSync(resolve(call.cwd, typed.folder, profile), mergedProfileOf(countedParts));
      // A program such as gotestsum reads these, so they are printed once it is known which of them
      // count.
      if (printsEvents)
        await here.write('stdout', countedParts.flatMap(countedEventLinesOf).join(''));
      return exitCode;
    },
  };
}

/** A profile has one line with its mode, and then lines that begin with `PACKAGE/FILE:`. */
function mergedProfileOf(parts: readonly EndedPart[]): string {
  const lines = parts.flatMap(({ files, superseded }, at) => {
    const profile = files.file('coverage');
    if (profile === null) throw new CannotSplit('a part has left no coverage profile');
    const [mode = '', ...blocks] = linesOf(profile.toString());
    const dropped = new Set(superseded);
    const counted = blocks.filter((block) => !dropped.has(posix.dirname(block)));
    return at === 0 ? [mode, ...counted] : counted;
  });
  return `${lines.join('\n')}\n`;
}

function countedEventLinesOf({ files, counted }: EndedPart): string[] {
  const ids = new Set(counted);
  const events = eventsOf(files.report());
  const runs = packageRunsOf(events).filter(({ id }) => ids.has(id));
  const shown = new Set(runs.flatMap((run) => [...run.failedBuild, ...run.events]));
  return [...shown].map((event) => `${event.line}\n`);
}
