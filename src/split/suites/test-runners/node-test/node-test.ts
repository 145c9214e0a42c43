// `node --test`. Parts record what the processes of their files send to the test runner. The call
// itself then runs here on those recordings, so its output, report files and exit code are the
// test runner's own. See node-test.program.cjs. The catcher passes the options of Node.js as the
// call's program, and only the operands as its arguments.
import { z } from 'zod';
import { literalPattern, withoutOptions } from '../../../../util/index.ts';
import { asOperand, line, shellWords } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type EndedPart,
  type Report,
  type Suite,
  type TestCase,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
  type WholeRun,
} from '../../test-runner.ts';
import { askPreload, namesAbsolutePath, runSchema } from '../preload.ts';
import { type PlacedProgram, Program } from '../program-files.ts';
import PROGRAM from './node-test.program.cjs' with { type: 'text' };

const PRELOAD = new Program('preload.cjs', PROGRAM);
/** With these, the test runner waits for a person. */
const INTERACTIVE = /^--(?:watch|inspect(?:-brk|-wait)?)(?:=|$)/;
/**
 * These would select other tests than the one that is to run alone, or judge and report it as if it
 * were the suite.
 */
const FOR_WHOLE_SUITE =
  /^--test-(?:name-pattern|reporter|reporter-destination|shard|coverage-[a-z]+)$/;
const GLOB_CHARACTER = /[[*?({]/;

const listingSchema = z.object({
  files: z.array(z.string()),
  /** An option that holds only for the suite as a whole. */
  unsplittable: z.string().nullable(),
  workers: z.number().nullable(),
  hasGlobalSetup: z.boolean(),
  settings: z.string(),
});
const recordingsSchema = z.array(z.tuple([z.string(), z.unknown()]));

export const nodeTest: TestRunner = {
  runsTests: ({ program }) => !program.some((word) => INTERACTIVE.test(word)),
  typedAs: ({ program, args }) => [...program, ...args],
  wordsToRunAlone,
  resolve,
  runWhole: (call, here) => runHere(call, here, { mode: 'observe' }),
};

function wordsToRunAlone({ program }: TestRunnerCall, { unit, selector = [] }: TestCase): string[] {
  const programWords = withoutOptions(program, FOR_WHOLE_SUITE).filter(
    (word) => word !== '--experimental-test-coverage',
  );
  const filter = selector.map((name) => `--test-name-pattern=^${literalPattern(name)}$`);

  // Only some versions take the operands of --test for globs. Without that option, all of them run
  // the file as it is named.
  const words = GLOB_CHARACTER.test(unit)
    ? programWords.filter((word) => word !== '--test')
    : programWords;
  return [...words, ...filter, asOperand(unit)];
}

function wordsWith(
  { path }: PlacedProgram,
  { program: [node = '', ...options], args }: TestRunnerCall,
): string[] {
  return [node, '--expose-internals', `--require=${path}`, ...options, ...args];
}

async function resolve(call: TestRunnerCall, here: ThisMachine): Promise<Suite> {
  const beganMs = Date.now();
  const preload = PRELOAD.placeHere(here, { mode: 'list' });
  const listing = listingSchema.parse(await askPreload(here, preload, wordsWith(preload, call)));
  if (listing.unsplittable !== null)
    throw new CannotSplit(`${listing.unsplittable} can't hold for parts`);

  const [node = '', ...options] = call.program;
  const command = line(
    shellWords([node]),
    `--expose-internals --require="${PRELOAD.pathInPart}"`,
    shellWords(options),
  );
  const teardown = listing.hasGlobalSetup ? 'the module of --test-global-setup' : undefined;

  return {
    noun: 'file',
    units: listing.files.map((id) => ({ id })),
    workers: listing.workers ?? Infinity,
    settings: listing.settings,
    needsOwnPath: namesAbsolutePath(options),
    partLine: (files, _, workers) =>
      line(
        PRELOAD.placeInPart({ mode: 'record', files }),
        command,
        workers === undefined ? '' : `--test-concurrency=${workers}`,
      ),
    read: ({ report }) => ({ ...readReport(report()), teardown }),
    merge: { name: 'a reporter', run: (parts) => replay(call, here, parts, beganMs) },
  };
}

const readReport = (text: string): Report => runSchema.parse(JSON.parse(text));

async function replay(
  call: TestRunnerCall,
  here: ThisMachine,
  parts: readonly EndedPart[],
  beganMs: number,
): Promise<number> {
  const recordings = parts.flatMap(({ files, counted }) => {
    const wanted = new Set(counted);
    const recorded = recordingsSchema.parse(JSON.parse(String(files.file('recordings'))));
    return recorded.filter(([unit]) => wanted.has(unit));
  });

  const { exitCode, report } = await runHere(call, here, { mode: 'replay', recordings, beganMs });
  if (report?.ran.size !== recordings.length)
    throw new CannotSplit("the results of its parts can't be replayed");
  return exitCode;
}

async function runHere(call: TestRunnerCall, here: ThisMachine, orders: object): Promise<WholeRun> {
  const preload = PRELOAD.placeHere(here, orders);
  const exitCode = await here.show(wordsWith(preload, call));
  const report = preload.result('report');
  return { exitCode, report: report ? readReport(report) : null };
}
