// Ends a split call of Playwright Test: gathers what its parts have left in the output folder, as a
// whole run would leave it, and has Playwright replay their blob reports to the user's reporters.
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join, relative, sep } from 'node:path';
import { holdsPath, optionIn } from '../../../../util/index.ts';
import {
  CannotSplit,
  type EndedPart,
  type TestRunnerCall,
  type ThisMachine,
} from '../../test-runner.ts';
import { blobForMerge } from './blob.ts';
import { REPORTER, type Settings } from './call.ts';
import { parseReport, type PlaywrightReport, type ReportedTest } from './report.ts';

interface MergeInputs {
  readonly call: TestRunnerCall;
  readonly here: ThisMachine;
  readonly settings: Settings;
  readonly outputDir: string;
  /** When the call began, since 1970. */
  readonly beganMs: number;
}

interface Part {
  readonly files: EndedPart['files'];
  readonly report: PlaywrightReport;
  readonly counted: readonly ReportedTest[];
  readonly superseded: readonly ReportedTest[];
}

/** Where `merge-reports` unpacks attachments. */
const RESOURCES = 'resources';
const BLOB_OR_EVENTS_FILE = /^(?:part-\d+\.zip|report(?:-\d+)?\.jsonl)$/;

/** @returns the exit code of the call */
export async function mergeParts(
  inputs: MergeInputs,
  ended: readonly EndedPart[],
): Promise<number> {
  const { settings, outputDir } = inputs;
  const parts = ended.map(partOf).filter(({ counted }) => counted.length > 0);
  const namesBeforeMerge = await gatherOutput(inputs, parts);

  try {
    writeBlobs(parts, outputDir, settings.rootDir);
    const status = await replay(inputs);
    noteLastRun(outputDir, status, parts);
    return status === 'passed' ? 0 : 1;
  } finally {
    removeTracesOfMerge(outputDir, namesBeforeMerge);
  }
}

/** @returns the names that the output folder has then */
async function gatherOutput(inputs: MergeInputs, parts: readonly Part[]): Promise<Set<string>> {
  const { outputDir, beganMs } = inputs;
  // Playwright begins each run by emptying this folder. What tests have written there by its name
  // since then stays.
  removeOlderThan(beganMs, outputDir);
  mkdirSync(outputDir, { recursive: true });
  for (const part of parts) await unpackOutput(inputs, part);

  const names = readdirSync(outputDir);
  if (names.some((name) => name === RESOURCES || name.endsWith('.zip')))
    throw new CannotSplit(
      'its tests leave files in the output folder that Playwright would take for blob reports',
    );
  return new Set(names);
}

function writeBlobs(parts: readonly Part[], outputDir: string, rootDir: string): void {
  for (const [at, { files, report, counted }] of parts.entries()) {
    const blob = blobForMerge(fileOf(files, 'blob.zip'), { report, counted, rootDir });
    writeFileSync(join(outputDir, `part-${at}.zip`), blob);
  }
}

function removeOlderThan(sinceMs: number, path: string): void {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  const isOld = stats.ctimeMs < sinceMs;
  if (stats.isDirectory()) {
    for (const name of readdirSync(path)) removeOlderThan(sinceMs, join(path, name));
    if (isOld && readdirSync(path).length === 0) rmdirSync(path);
  } else if (isOld) rmSync(path);
}

function partOf({ files, superseded }: EndedPart): Part {
  const report = parseReport(files.report());
  const supersededFiles = new Set(superseded);
  const ranAgain = ({ file }: ReportedTest): boolean => supersededFiles.has(file);
  return {
    files,
    report,
    counted: report.tests.filter((test) => !ranAgain(test)),
    superseded: report.tests.filter(ranAgain),
  };
}

function fileOf(files: Part['files'], name: string): Buffer {
  const content = files.file(name);
  if (content === null) throw new CannotSplit(`a part has left no ${name}`);
  return content;
}

/**
 * A unit's second run is in a later part than its first, so it finds the folders of its tests free
 * again.
 */
async function unpackOutput(
  { here, outputDir }: MergeInputs,
  { files, report, superseded }: Part,
): Promise<void> {
  const archive = join(here.scratch, 'output.tar');
  writeFileSync(archive, fileOf(files, 'output.tar'));
  const { exitCode, stderr } = await here.ask(['tar', '-xf', archive, '-C', outputDir]);
  if (exitCode !== 0)
    throw new CannotSplit(`the files of a part can't be unpacked (${stderr.trim()})`);

  for (const path of superseded.flatMap(({ attachments }) => attachments)) {
    const [folder = ''] = relative(report.outputDir, path).split(sep);
    if (folder !== '' && holdsPath(report.outputDir, path))
      rmSync(join(outputDir, folder), { recursive: true, force: true });
  }
}

/**
 * `merge-reports` exits with 0 whatever the results are, so the status comes from a reporter that
 * follows the user's.
 */
async function replay({ call, here, settings, outputDir }: MergeInputs): Promise<string> {
  const reporter = REPORTER.placeHere(here, { task: 'merge' });
  const config = settings.configFile === null ? [] : [`--config=${settings.configFile}`];
  const mergeWith = (names: string | undefined): Promise<number> => {
    const chosen = names === undefined ? [] : [`--reporter=${names}`];
    const argv = [...call.program, 'merge-reports', outputDir, ...config, ...chosen];
    return here.show(argv, { env: { PW_TEST_REPORTER: reporter.path } });
  };

  const reporterOption = optionIn(call.args, '--reporter');
  const reporters =
    reporterOption?.split(',').map((name) => ({ name, hasFile: false })) ?? settings.reporters;
  // A run adds this reporter by itself if no other prints, but a merge does not.
  if (reporters.length > 0 && reporters.every((one) => printsNothing(one, call)))
    await mergeWith(call.env['CI'] ? 'dot' : 'line');

  const exitCode = await mergeWith(reporterOption);
  const status = reporter.result('status');
  if (status === null)
    throw new CannotSplit(`\`playwright merge-reports\` ended with exit ${exitCode}`);
  return exitCode === 0 ? status : 'failed';
}

function printsNothing(
  { name, hasFile }: Settings['reporters'][number],
  { env }: TestRunnerCall,
): boolean {
  if (name !== 'json' && name !== 'junit') return ['html', 'blob', 'null'].includes(name);

  const outputVariable = `PLAYWRIGHT_${name.toUpperCase()}_OUTPUT`;
  return hasFile || Object.keys(env).some((variable) => variable.startsWith(outputVariable));
}

/** `--last-failed` reads this file. */
function noteLastRun(outputDir: string, status: string, parts: readonly Part[]): void {
  const countsAsFailed = ({ outcome, isMeantToSkip }: ReportedTest): boolean =>
    outcome === 'unexpected' || (outcome === 'skipped' && !isMeantToSkip);
  const failedTests = parts.flatMap(({ counted }) =>
    counted.filter(countsAsFailed).map(({ id }) => id),
  );
  writeFileSync(
    join(outputDir, '.last-run.json'),
    JSON.stringify({ status, failedTests }, undefined, 2),
  );
}

/**
 * The user's reporters may have written into this folder, too, so only the blobs and their contents
 * are removed.
 */
function removeTracesOfMerge(outputDir: string, namesBeforeMerge: ReadonlySet<string>): void {
  if (!existsSync(outputDir)) return;
  const isOfMerge = (name: string): boolean =>
    !namesBeforeMerge.has(name) && (name === RESOURCES || BLOB_OR_EVENTS_FILE.test(name));
  for (const name of readdirSync(outputDir).filter(isOfMerge))
    rmSync(join(outputDir, name), { recursive: true });
}
