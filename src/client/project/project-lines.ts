// Reads the lines that check or build a project as automatic routing does, for `init` and `doctor`.
import type { MachineLists } from '../../commands/rules/classes/class-lists.ts';
import { isCompiler, isKnownTool } from '../../commands/rules/classes/evidence.ts';
import { workIn, type WorkingCommand } from '../../commands/rules/classes/invocation-class.ts';
import { tasksOf } from '../../commands/rules/classes/tasks.ts';
import type { KnownCheck } from '../../commands/rules/known-check.ts';
import type { Invocation } from '../../commands/rules/shell/command-walk.ts';
import { examineTasks, type TaskFindings } from '../../commands/task-findings.ts';
import { isComputed, isStandIn } from '../../commands/tasks/task-call.ts';
import { callsOf } from '../../commands/tools/followed-calls.ts';
import { knownChecksOf } from '../../commands/tools/known-checks.ts';
import {
  type CommandInProject,
  readCommand,
} from '../../jobs/origin/preparation/command-in-project.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { jobTemplateOf } from '../job-spec.ts';
import { runnableLinesOf } from './candidate-lines.ts';
import { lacksDependencies } from './missing-dependencies.ts';

/** Each line costs the reading of all that it runs. */
export const EXAMINED_MAX = 64;

/** A script such as `coverage` may only upload a report. No run of it would earn evidence. */
const UPLOADER = /^(?:codecov|coveralls)\b/;
const MEASURES = /\b(?:bench|benchmarks?|perf|profile)\b/i;
const FORMATS = /\b(?:\w*fmt|format|fix|black|isort)\b/i;
const ONLY_CHECKS = /\b(?:check|diff|dry-run|verify|list-different)\b/i;
const REWRITING_OPTION =
  /^(?:--write|--fix(?:=true)?|--in-place|--update|--updateSnapshot|--autocorrect)$/;

/** What automatic routing makes of a line before it has run. */
export type Standing =
  /** Its tools are known, or the project's `[classes] heavy` has it. */
  | 'known'
  /** Only a name says that it checks or builds. */
  | 'only a name'
  | 'unknown'
  /** It acts on this machine, or may. `[classes] heavy` of a project does not change that. */
  | 'stays';

export interface ProjectLine {
  readonly line: string;
  /** The commands that it comes to, through its scripts and recipes. */
  readonly runs: readonly string[];
  /** The same commands for people: each program, with its subcommand or its script. */
  readonly programs: readonly string[];
  /** The same commands, each after its folder. */
  readonly calls: readonly string[];
  /** A key for each of its checks, which is the same whichever line leads to that check. */
  readonly checks: readonly string[];
  /** Other lines of the project with the same calls, as `make` is for `make all`. */
  readonly synonyms: readonly string[];
  readonly standing: Standing;
  readonly isCheck: boolean;
  readonly runsTests: boolean;
  /** It serves, formats or measures, or does no work. */
  readonly hasOtherPurpose: boolean;
  readonly lacksDependencies: boolean;
}

export interface FoundLines {
  /** The project's tests, linters, type checks and builds. Several may reach the same check. */
  readonly lines: readonly ProjectLine[];
  /** Further ones, whose dependencies are not installed. */
  readonly notInstalled: readonly string[];
  /** The candidates beyond `EXAMINED_MAX`. */
  readonly notExamined: readonly string[];
}

export async function findLines(root: string, lists: MachineLists): Promise<FoundLines> {
  const reader = new SmallFileReader();
  const candidates = await runnableLinesOf(root, reader, process.env['PATH'] ?? '');

  const found: ProjectLine[] = [];
  for (const line of candidates.slice(0, EXAMINED_MAX)) {
    const read = await readLine(line, root, lists, reader);
    if (read.standing !== 'stays' && !read.hasOtherPurpose) found.push(read);
  }
  return {
    lines: found.filter((one) => !one.lacksDependencies),
    notInstalled: found.filter((one) => one.lacksDependencies).map(({ line }) => line),
    notExamined: candidates.slice(EXAMINED_MAX),
  };
}

export async function readLine(
  line: string,
  cwd: string,
  machineLists: MachineLists,
  reader = new SmallFileReader(),
): Promise<ProjectLine> {
  const template = jobTemplateOf({ cwd, env: {}, submitter: 'reader', requires: {}, sync: {} });
  const spec = { ...template, command: { kind: 'line', line }, target: { kind: 'bash' } } as const;
  const read = await readCommand(spec, machineLists, null, reader);
  const { classified, projectLists, taskLists, isListedAsHeavy } = read;

  const around = { cwd, reader, env: {}, taskLists, isListedAsHeavy };
  const findings = await examineTasks(classified, around, projectLists);
  const calls = await callsOf(classified.invocations, cwd, reader, {}, taskLists);
  const reached = calls.filter(({ isRead, isGuess }) => isRead !== true && isGuess !== true);
  const work = workIn(
    reached.map(({ invocation }) => invocation),
    projectLists,
  ).filter(({ invocation }) => !invocation.onlyRunsOthers);
  const folders = new Map(reached.map(({ invocation, folder }) => [invocation, folder]));
  const placed = ({ invocation }: WorkingCommand): string =>
    [folders.get(invocation), invocation.name, ...invocation.args.map(textOf)].join(' ');

  const env = { PATH: process.env['PATH'] ?? '' };
  const { course } = classified;
  const known = await knownChecksOf({ calls, course, env, given: {}, reader, lists: projectLists });
  // A call of make may be an unknown check by itself, but `make check` is no other than `make test`
  // if it runs the same. So what is not known counts by its commands.
  const knownKeys = (known ?? []).filter(({ kind }) => kind !== 'unknown').map(keyOf);
  const others = work.filter((one) => !known || !isKnownTool(one.invocation, projectLists));

  return {
    line,
    runs: [...new Set(work.map(wordsOf))],
    programs: [...new Set(work.map(programOf))],
    calls: [...new Set(work.map(placed))],
    checks: [...knownKeys, ...others.map(placed)],
    synonyms: [],
    standing: standingOf(read, findings),
    isCheck: classified.purpose === 'check',
    runsTests: known?.some(({ kind }) => kind === 'tests') === true,
    lacksDependencies: calls.some((one) => one.isGuess !== true && lacksDependencies(one, cwd)),
    hasOtherPurpose:
      classified.servesOrWatches ||
      work.length === 0 ||
      MEASURES.test(line.replaceAll('_', ' ')) ||
      work.some(formatsOrMeasures) ||
      (formats(line) && !work.every((one) => ONLY_CHECKS.test(wordsOf(one)))),
  };
}

function standingOf(
  { classified, isListedAsHeavy }: CommandInProject,
  { bound, unknown, evidence }: TaskFindings,
): Standing {
  const isHeld = classified.class === 'bound' || bound !== null || unknown !== null;
  if (isHeld || evidence.kind === 'acts') return 'stays';
  if (isListedAsHeavy || evidence.kind === 'known') return 'known';
  if (evidence.kind === 'none') return 'unknown';
  return UPLOADER.test(evidence.unknown ?? '') ? 'stays' : 'only a name';
}

const keyOf = ({ identity, paths, names }: KnownCheck): string =>
  JSON.stringify([identity, paths?.map(({ own }) => own), names]);

const textOf = ({ written, text }: Invocation['argv'][number]): string => written ?? text;

const wordsOf = ({ invocation }: WorkingCommand): string => invocation.argv.map(textOf).join(' ');

function programOf({ invocation }: WorkingCommand): string {
  const { name, args, argv } = invocation;
  if (isCompiler(invocation)) return 'a compiler';
  const [typed = name] = argv.map(textOf);
  if (isStandIn(typed) || isComputed(typed)) return 'a program whose name is not known';
  const [first = ''] = args.map(textOf);
  return /^\w[\w./:-]*$/.test(first) ? `${name} ${first}` : name;
}

const formats = (words: string): boolean => FORMATS.test(words) && !ONLY_CHECKS.test(words);

function formatsOrMeasures(command: WorkingCommand): boolean {
  const { invocation } = command;
  if (invocation.args.some(({ text }) => REWRITING_OPTION.test(text))) return true;

  // Other words may be paths or values, as in `eslint --format json`.
  const [subcommand = ''] = invocation.args.map(({ text }) => text);
  const names = [invocation.name, ...(tasksOf(invocation) ?? subcommand.match(/^\w+$/) ?? [])];
  if (MEASURES.test(names.join(' '))) return true;
  return FORMATS.test(names.join(' ')) && !ONLY_CHECKS.test(wordsOf(command));
}
