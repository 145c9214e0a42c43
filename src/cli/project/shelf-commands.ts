// The commands for the changes that jobs have made: `diff`, `undo` and `apply`.
import { resolve } from 'node:path';
import { escapeControls, MeshError, cliCommand, pathWord, withShortIds } from '../../util/index.ts';
import { currentFolder, shownFolder } from '../../platform/current-folder.ts';
import type { ApplyReport, Changes, DiffFile, DiffReport } from '../../client/types.ts';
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
import { type Colour, type Paint, painter } from '../output/text-table.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { type FileStat, statOf, statView } from './diff-stat.ts';
import { leftText } from '../run/changes-view.ts';

/**
 * The exit code if not all changes could be applied or undone. patch(1) and git merge use 1, too.
 */
const EXIT_CONFLICTS = 1;
/** Ids of jobs begin with a digit. A file with such a name is given as `./NAME`. */
const JOB_NAME = /^\d[0-9A-Za-z]*$/;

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
    .example('meshwork undo', 'meshwork undo 01JD8Z3K src/main.c')
    .runs((context, first: string | undefined, rest: string[]) =>
      undoCommand(context, first === undefined ? [] : [first, ...rest]),
    );
  program
    .subcommand(
      'apply',
      'bring changes of a job that were held back or undone; what was changed since stays',
    )
    .argument('<job>', jobId, givenJobId)
    .argument(
      '[path...]',
      "bring only these files or folders, even where the job's version lost a conflict",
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
  const params = { job, ...pathsOf(paths), cwd: resolve('/', shownFolder()) };
  return printApplied(await askDaemon(context.connect, 'apply', params), applyView, context.json);
}

/**
 * `undo`: takes a job's changes back.
 * @param words paths, of which the first may name the job instead
 */
export async function undoCommand(
  { connect, json }: CliContext,
  words: readonly string[],
): Promise<number> {
  const [first = '', ...rest] = words;
  const named = JOB_NAME.test(first) ? { job: first, ...pathsOf(rest) } : pathsOf(words);
  const report = await withApi(connect, (api) =>
    api.call('undo', { ...named, cwd: currentFolder() }),
  );
  return printApplied(report, undoView, json);
}

/**
 * People type a path where a job belongs, as they would for git.
 * @throws MeshError `job_unknown`
 */
function requireJobName(word: string, remedy: string): void {
  if (JOB_NAME.test(word)) return;
  const text = `${word} is no id of a job; nothing was changed. ${remedy}. \`${cliCommand('jobs')}\` lists the ids`;
  throw new MeshError('job_unknown', text);
}

function pathsOf(words: readonly string[]): { readonly paths?: string[] } {
  // An empty word would mean the whole folder, and mostly comes from a variable that is not set.
  if (words.includes(''))
    throw new MeshError('bad_argument', 'a path is empty: name a file; nothing was changed');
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
  const whole = cliCommand(stat ? 'diff --stat' : 'diff');
  if (name !== undefined)
    requireJobName(name, `diff takes no paths: \`${whole}\` shows all that the last job changed`);
  return withApi(connect, async (api) => {
    const first = await api.call('diff', {
      ...(name === undefined ? {} : { job: name }),
      cwd: currentFolder(),
    });
    const { job, notices, git } = first;
    if (json) {
      const files: (DiffFile | FileStat)[] = [];
      for await (const file of filesOf(api, first)) files.push(stat ? statOf(file) : file);
      return void printJson({ job_id: job, notices, git, files });
    }
    const isRead = stat
      ? await printStat(filesOf(api, first))
      : await printPatches(job, filesOf(api, first));
    if (!isRead) return;
    const isEmpty = first.files.length + git.length + notices.length === 0;
    for (const line of isEmpty ? [`job ${job} changed no sources`] : [...git, ...notices])
      printError(line);
  });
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
  let part = first;
  let offset = 0;
  for (;;) {
    yield* part.files;
    if (part.more === 0) return;
    if (part.files.length === 0) {
      throw new MeshError(
        'limit',
        `the daemon gave none of the last ${part.more} files, so the diff is not whole`,
      );
    }
    offset += part.files.length;
    part = await api.call('diff', { job: first.job, cwd: currentFolder(), offset });
  }
}

const WORD_CHARS = 10;

export function applyView({ job, changes, notices }: ApplyReport): string {
  const lines = fileLines(changes, 'applied', 'deleted');
  return withNotices(lines, notices, `nothing was left to apply of ${job}`);
}

function undoView({ job, changes, notices }: ApplyReport): string {
  const lines = fileLines(changes, 'put back', 'removed');
  if (changes.returned.length + changes.deleted.length > 0) {
    lines.push(`\`${cliCommand(`apply ${job}`)}\` makes these changes again`);
  }
  return withNotices(lines, notices, `nothing was left to undo of ${job}`);
}

/** One line for each file, as git and rsync print them. */
function fileLines(changes: Changes, placed: string, removed: string): string[] {
  const { returned, deleted, conflicts, held_back: held, left_there: left, more } = changes;
  const list = (word: string, names: readonly string[], beyond = 0): string[] =>
    [
      ...names.map((name) => escapeControls(name)),
      ...(beyond > 0 ? [`and ${beyond} more`] : []),
    ].map((text) => `${word.padEnd(WORD_CHARS)}  ${text}`);
  return [
    ...list(placed, returned, more?.returned),
    ...list(removed, deleted, more?.deleted),
    ...list('conflict', conflicts, more?.conflicts),
    ...list('held back', held, more?.held_back),
    ...list('left there', left.map(leftText), more?.left_there),
  ];
}

/**
 * Joins the file lines and the notices, which explain why no file changed. If there are neither,
 * returns `nothing`.
 */
function withNotices(
  lines: readonly string[],
  notices: readonly string[],
  nothing: string,
): string {
  const all = [...lines, ...notices.map((notice) => `! ${escapeControls(notice)}`)];
  return all.length === 0 ? nothing : withShortIds(all.join('\n'));
}

/**
 * Comment lines printed above changes that are not applied to the project. `git apply` and patch(1)
 * skip them.
 */
const COMMENTS: Readonly<
  Record<DiffFile['state'], (job: string, path: string) => readonly string[]>
> = {
  applied: () => [],
  held: (job) => [`# held back: \`${cliCommand(`apply ${job}`)}\` brings this change`],
  conflict: (job, path) => [
    `# lost a conflict: \`${cliCommand(`apply ${job} ${escapeControls(pathWord(path))}`)}\` brings this version`,
  ],
  undone: (job) => [`# undone: \`${cliCommand(`apply ${job}`)}\` makes this change again`],
};

/**
 * A file's patch without its last newline.
 * @param paint null without a terminal: programs need the exact bytes
 */
export function diffView(
  job: string,
  { path, state, patch }: DiffFile,
  paint: Paint | null,
): string {
  const lines = [
    ...COMMENTS[state](job, path).map(withShortIds),
    ...patch.replace(/\n$/, '').split('\n'),
  ];
  if (paint === null) return lines.join('\n');
  let isHeader = true;
  const shown = lines.map((line) => {
    // Within a hunk, `--- x` is a removed line.
    isHeader = line.startsWith('diff ') || (isHeader && !line.startsWith('@@'));
    const colour = LINE_COLOURS[line.charAt(0)] ?? null;
    const text = escapeControls(line, '\t');
    if (isHeader && !line.startsWith('#')) return paint('bold', text);
    return colour === null ? text : paint(colour, text);
  });
  return shown.join('\n');
}

const LINE_COLOURS: Readonly<Record<string, Colour>> = {
  '#': 'yellow',
  '@': 'dim',
  '-': 'red',
  '+': 'green',
};
