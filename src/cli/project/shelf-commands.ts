// The commands for the changes that jobs have made: `diff`, `undo` and `apply`.
import { resolve } from 'node:path';
import { MeshError, cliCommand, nothingChanged, pathWord } from '../../util/index.ts';
import { currentFolder, shownFolder } from '../../platform/files/current-folder.ts';
import type { ApplyReport, DiffFile, DiffReport, UndoQuestion } from '../../client/types.ts';
import {
  askDaemon,
  type CliCommand,
  type CliContext,
  givenJobId,
  withApi,
} from '../command-context.ts';
import {
  colourWanted,
  printError,
  printJson,
  printLine,
  printReport,
  terminalColumns,
} from '../output/print.ts';
import { canAsk, requireYes } from '../output/questions.ts';
import { painter } from '../output/text-table.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { type FileStat, statOf, statView } from './diff-stat.ts';
import { applyView, diffView, undoView } from './shelf-views.ts';

/**
 * The exit code if not all changes could be applied or undone. patch(1) and git merge use 1, too.
 */
const EXIT_CONFLICTS = 1;
/** Ids of jobs begin with a digit. A file with such a name is given as `./NAME`. */
const JOB_NAME = /^\d[0-9A-Za-z]*$/;

interface UndoOptions {
  readonly yes?: boolean;
}

export function addShelfCommands(program: CliCommand): void {
  const jobId = 'its id, or the beginning of it';
  const lastJob = `${jobId}; default: the last job or map that changed sources of this project`;
  program
    .subcommand('diff', 'show what a job on another node did to the project, as a unified diff')
    .argument('[job]', lastJob, givenJobId)
    .option('--stat', 'show only how many lines changed in each file, as `git diff --stat` does')
    .example('meshwork diff --stat', 'meshwork diff 01JD8Z3K | less')
    .runs(diffCommand);
  program
    .subcommand(
      'undo',
      'take back what a job on another node did to the project; what was changed since stays',
    )
    .argument('[job]', lastJob)
    .argument('[path...]', 'take back only these files or folders')
    .option(
      '-y, --yes',
      'do not ask if jobs that shared its tree may have made some of the changes',
    )
    .example('meshwork undo', 'meshwork undo 01JD8Z3K src/main.c')
    .runs((context, first: string | undefined, rest: string[], options: UndoOptions) =>
      undoCommand(context, first === undefined ? [] : [first, ...rest], options),
    );
  program
    .subcommand(
      'apply',
      'apply changes of a job that were held back or undone; what was changed since stays',
    )
    .argument('<job>', jobId, givenJobId)
    .argument(
      '[path...]',
      "apply only these files or folders, even where the job's version lost a conflict",
    )
    .example('meshwork apply 01JD8Z3K', 'meshwork apply 01JD8Z3K src/main.c')
    .runs(applyCommand);
}

/**
 * `apply`: applies a job's held or undone changes. For named `paths`, also its versions that lost a
 * conflict.
 */
export async function applyCommand(
  context: CliContext,
  job: string,
  paths: readonly string[],
): Promise<number> {
  requireJobName(job, `The job comes first: \`${cliCommand(`apply JOB ${pathWord(job)}`)}\``);
  const params = { job, ...pathsParamOf(paths), cwd: resolve('/', shownFolder()) };
  return printApplied(await askDaemon(context.connect, 'apply', params), applyView, context.json);
}

/** @param words paths, of which the first may name the job instead */
export async function undoCommand(
  { connect, json }: CliContext,
  words: readonly string[],
  { yes = false }: UndoOptions = {},
): Promise<number> {
  const [first = '', ...rest] = words;
  const selection = JOB_NAME.test(first)
    ? { job: first, ...pathsParamOf(rest) }
    : pathsParamOf(words);
  const cwd = currentFolder();
  // Without a job's name, the user means all the changes that were copied back last.
  const withOthers = yes || words.length === 0;
  let answer = await askDaemon(connect, 'undo', { ...selection, cwd, with_others: withOthers });

  // The daemon asks again if further jobs have brought changes while the user was thinking.
  while ('consent' in answer) {
    await agreeToOthers(answer, json);
    answer = await askDaemon(connect, 'undo', { job: answer.job, cwd, consent: answer.consent });
  }
  return printApplied(answer, undoView, json);
}

/** @throws MeshError unless the person at the terminal says yes */
async function agreeToOthers({ text }: UndoQuestion, json: boolean): Promise<void> {
  if (!canAsk(json))
    throw nothingChanged('shared_changes', text, 'Name the paths to take back, or add --yes');
  printError(text);
  await requireYes('Take these changes back?');
}

/**
 * People type a path where a job belongs, as they would for git.
 * @throws MeshError `job_unknown`
 */
function requireJobName(word: string, remedy: string): void {
  if (JOB_NAME.test(word)) return;
  const text = `${word} is no id of a job`;
  throw nothingChanged('job_unknown', text, `${remedy}. \`${cliCommand('jobs')}\` lists the ids`);
}

function pathsParamOf(words: readonly string[]): { readonly paths?: string[] } {
  // An empty word would mean the whole folder, and mostly comes from a variable that is not set.
  if (words.includes('')) throw nothingChanged('bad_argument', 'a path is empty: name a file');
  return words.length === 0 ? {} : { paths: words.map((word) => resolve(currentFolder(), word)) };
}

/** @returns the exit code */
function printApplied(
  report: ApplyReport,
  view: (report: ApplyReport) => string,
  json: boolean,
): number {
  const { job, ...facts } = report;
  printReport({ json }, { job_id: job, ...facts }, () => view(report));
  return report.changes.conflicts.length > 0 ? EXIT_CONFLICTS : 0;
}

/** `diff`: prints the patches alone on stdout, so that other tools can read them. */
export async function diffCommand(
  { connect, json }: CliContext,
  name: string | undefined,
  { stat = false }: { readonly stat?: boolean } = {},
): Promise<void> {
  if (name !== undefined) {
    const withoutName = cliCommand(stat ? 'diff --stat' : 'diff');
    const remedy = `diff takes no paths: \`${withoutName}\` shows all that the last job changed`;
    requireJobName(name, remedy);
  }

  return withApi(connect, async (api) => {
    const named = name === undefined ? {} : { job: name };
    const firstPage = await api.call('diff', { ...named, cwd: currentFolder() });
    const files = filesOf(api, firstPage);
    if (json) return printDiffAsJson(firstPage, files, stat);

    const hasReader = stat ? await printStat(files) : await printPatches(firstPage.job, files);
    if (hasReader) printRemarks(firstPage);
  });
}

async function printDiffAsJson(
  { job, notices, git }: DiffReport,
  allFiles: AsyncIterable<DiffFile>,
  countsOnly: boolean,
): Promise<void> {
  const files: (DiffFile | FileStat)[] = [];
  for await (const file of allFiles) files.push(countsOnly ? statOf(file) : file);
  printJson({ job_id: job, notices, git, files });
}

/** Prints on stderr what no patch shows. */
function printRemarks({ job, files, git, notices }: DiffReport): void {
  const remarks = [...git, ...notices];
  if (files.length + remarks.length === 0) printError(`job ${job} changed no sources`);
  for (const remark of remarks) printError(remark);
}

/** @returns false if the reader of stdout has gone */
async function printPatches(job: string, files: AsyncIterable<DiffFile>): Promise<boolean> {
  const paint = process.stdout.isTTY ? painter(colourWanted()) : null;
  for await (const file of files) if (!printLine(diffView(job, file, paint))) return false;
  return true;
}

/** @returns false if the reader of stdout has gone */
async function printStat(files: AsyncIterable<DiffFile>): Promise<boolean> {
  const stats: FileStat[] = [];
  for await (const file of files) stats.push(statOf(file));
  return (
    stats.length === 0 || printLine(statView(stats, terminalColumns(), painter(colourWanted())))
  );
}

/**
 * Yields a diff's files, page by page. Later requests name the job, since the project's last job
 * may change.
 */
async function* filesOf(api: ApiClient, first: DiffReport): AsyncGenerator<DiffFile> {
  let page = first;
  let offset = 0;
  for (;;) {
    yield* page.files;
    if (page.more === 0) return;
    if (page.files.length === 0) {
      throw new MeshError(
        'limit',
        `the daemon gave none of the last ${page.more} files, so the diff is not whole`,
      );
    }
    offset += page.files.length;
    page = await api.call('diff', { job: first.job, cwd: currentFolder(), offset });
  }
}
