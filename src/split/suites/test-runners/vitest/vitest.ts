// Splits a call of vitest by its test files. Parts write blob reports, which vitest replays here as
// if it had run them.
import { dirname, relative, resolve } from 'node:path';
import { z } from 'zod';
import { holdsPath } from '../../../../util/index.ts';
import { asOperand } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type Suite,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
  type Unit,
} from '../../test-runner.ts';
import { localDriver, partLineOf } from './driver.ts';
import { replay } from './replay.ts';
import { parseRun, reportOfPart, reportOfWhole } from './report.ts';

const COMMANDS_WITHOUT_TESTS: ReadonlySet<string> = new Set([
  'bench',
  'complete',
  'doctor',
  'init',
  'list',
]);
const OPTIONS_WITHOUT_TESTS: ReadonlySet<string> = new Set(['-h', '--help', '-v', '--version']);

const listingSchema = z.object({
  settings: z.string(),
  hasCoverage: z.boolean(),
  workers: z.number().nullable(),
  /** The root folders of its projects, from the call's folder. */
  roots: z.array(z.string()),
  /** A file is listed once for each project that includes it. */
  files: z.array(z.object({ id: z.string(), isTied: z.boolean() })),
});
const answerSchema = z.union([z.object({ obstacle: z.string() }), listingSchema]);
type Listing = z.infer<typeof listingSchema>;

/** `npx` would lose the options that Node.js was given. */
function starterOf({ program }: TestRunnerCall): readonly string[] {
  const hasNodeOptions = program.length > 2;
  return hasNodeOptions ? program : ['npx', 'vitest'];
}

export const vitest: TestRunner = {
  runsTests: ({ args }) =>
    !COMMANDS_WITHOUT_TESTS.has(args[0] ?? '') &&
    !args.some((word) => OPTIONS_WITHOUT_TESTS.has(word)),

  typedAs: (call) => [...starterOf(call), ...call.args],

  wordsToRunAlone: (call, { unit, selector = [] }) => [
    ...starterOf(call),
    'run',
    asOperand(unit),
    ...selector,
  ],

  async resolve(call, here): Promise<Suite> {
    const listing = await listingOf(call, here);
    const top = topFolderOf(call.cwd, listing);
    return {
      noun: 'file',
      units: unitsOf(listing),
      workers: listing.workers ?? Infinity,
      settings: listing.settings,
      // Coverage may name any file of the project, also one that lies above `top`.
      needsOwnPath: listing.hasCoverage,
      partLine: (ids, _, workers, schedule) => partLineOf(call, ids, workers, schedule),
      read: (files) => reportOfPart(parseRun(files.report())),
      merge: {
        name: listing.hasCoverage ? 'coverage' : 'reporters',
        run: (parts) => replay(call, here, top, parts),
      },
    };
  },

  async runWhole(call, here) {
    const driver = localDriver(call, here, { step: 'whole' });
    const exitCode = await here.show(driver.argv);
    const report = driver.result('report');
    return { exitCode, report: report === null ? null : reportOfWhole(parseRun(report)) };
  },
};

async function listingOf(call: TestRunnerCall, here: ThisMachine): Promise<Listing> {
  const driver = localDriver(call, here, { step: 'list' });
  const { exitCode } = await here.ask(driver.argv);
  const text = driver.result('listing');
  if (text === null)
    throw new CannotSplit(`vitest ended with exit ${exitCode} before it had listed its files`);
  const answer = answerSchema.parse(JSON.parse(text));
  if ('obstacle' in answer) throw new CannotSplit(answer.obstacle);
  return answer;
}

function unitsOf({ files }: Listing): Unit[] {
  const tied = new Set(files.filter(({ isTied }) => isTied).map(({ id }) => id));
  return [...new Set(files.map(({ id }) => id))].map((id) =>
    tied.has(id) ? { id, tie: 'one at a time' } : { id },
  );
}

/** The way from the call's folder up to the nearest one that holds all projects and test files. */
function topFolderOf(cwd: string, { roots, files }: Listing): string {
  let top = cwd;
  for (const path of [...roots, ...files.map(({ id }) => id)])
    while (!holdsPath(top, resolve(cwd, path))) top = dirname(top);
  return relative(cwd, top);
}
