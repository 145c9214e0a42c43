// Finds out whether another node has the same compiler as this one, and distcc to run it with. Both
// compilers are asked by identify-compiler.sh, so a script that stands for one shows what it adds.
import { homedir } from 'node:os';
import { basename } from 'node:path';
import { fillScript, KIB, messageOf, MS_PER_SECOND, namesOf } from '../../../util/index.ts';
import { COMPILE_JOB_TITLE } from '../../../protocol/jobs/groups.ts';
import { outputOf } from '../../../platform/run-program.ts';
import { jobTemplateOf } from '../../../client/job-spec.ts';
import type { ApiClient, JobSpec, NodeReport } from '../../../client/types.ts';
import { findInPath } from '../../variables.ts';
import { shellWords } from '../../shell-lines.ts';
import IDENTIFY_COMPILER from './identify-compiler.sh' with { type: 'text' };

const IDENTIFY_MS_MAX = 30 * MS_PER_SECOND;
const DESCRIPTION_CHARS_MAX = 64 * KIB;
const OPTIONS_NAMED_MAX = 3;
/** These words tell where a compiler is installed or was called, which may differ between nodes. */
const PLACE = /^(?:\/|-iprefix$|-f\w+-compilation-dir=)/;

/** A way to call a compiler. What the compiler does depends on it, so each is asked about. */
export interface CompilerUse {
  readonly program: string;
  readonly ending: '.c' | '.cc';
  /** Those that shape the object, and name no file of the project. */
  readonly options: readonly string[];
}

export interface Compiler {
  readonly use: CompilerUse;
  readonly path: string;
  /** The first line of `--version`. */
  readonly version: string;
  readonly target: string;
  /** A sum of its built-in macros. */
  readonly macros: string;
  /** The arguments of the programs that it starts, without paths. */
  readonly innerArgs: readonly string[];
  /** The first line of its assembler's `--version`. */
  readonly assembler: string;
  /** A sum of the object that it makes of a small function. */
  readonly sample: string;
  /** The size and time of its file. Nodes differ in this, and it changes with each installation. */
  readonly stamp: string;
}

/** `text` follows the node's name in a sentence. */
export type Comparison =
  | { readonly kind: 'same'; readonly compiler: Compiler }
  | { readonly kind: 'no distcc' }
  | { readonly kind: 'unfit'; readonly text: string };

/** What the jobs on other nodes take over from the user's. */
export type JobTerms = Pick<JobSpec, 'submitter'> & Partial<Pick<JobSpec, 'requires' | 'priority'>>;

/** srun passes output on in whole lines, so a slot would keep back the end of each object for ever. */
export const NO_CLUSTERS =
  'a cluster takes no part in a spread build, but `--on` runs a whole build there';

export const installCommandFor = (os: string | null): string =>
  os === 'darwin' ? 'brew install distcc' : 'sudo apt install distcc';

/** A job that runs a shell script on a node, without the project and without ports. */
export function compileJobOf(node: NodeReport, terms: JobTerms, words: readonly string[]): JobSpec {
  const { submitter, requires, priority = 0 } = terms;
  const template = jobTemplateOf({
    cwd: homedir(),
    in_home: true,
    env: {},
    submitter,
    priority,
    // `--cpus` and `--mem` are meant for the whole command, not for each of its compilers.
    requires: { ...requires, cpus: null, memory_bytes: null },
    target: { kind: 'node', node: node.id },
    sync: null,
    ports: 'none',
  });
  const line = `${COMPILE_JOB_TITLE}\nexec sh -c ${shellWords(words)}`;
  return { ...template, command: { kind: 'line', line } };
}

export const isClang = ({ version }: Compiler): boolean => version.includes('clang');

/** The arguments of `sh -c` that have a compiler describe itself. */
export const identifyWords = (place: 'here' | 'there', use: CompilerUse): string[] => [
  fillScript(IDENTIFY_COMPILER),
  'sh',
  place,
  use.program,
  use.ending,
  ...use.options,
];

/** The rest of each line of a description that begins with this word. */
export const answersIn = (description: string, word: string): string[] =>
  description
    .split('\n')
    .flatMap((line) => (line.startsWith(`${word} `) ? line.slice(word.length + 1) : []));

/** @returns null if the program is missing, or has not answered as gcc and clang do */
export function compilerOf(use: CompilerUse, description: string): Compiler | null {
  const answer = (word: string): string => answersIn(description, word)[0] ?? '';
  const hasAnsweredAll = answer('sample') !== '';
  if (!hasAnsweredAll) return null;
  return {
    use,
    path: answer('path'),
    version: answer('version'),
    // A Mac's target ends with its kernel's version. The macros have the version that counts.
    target: answer('target').replace(/(?<=-darwin)[\d.]+$/, ''),
    macros: answer('macros'),
    innerArgs: answersIn(description, 'starts').flatMap(argumentsOf),
    assembler: answer('assembler'),
    sample: answer('sample'),
    stamp: answer('stamp'),
  };
}

const QUOTED_OR_BARE_WORD = /"(?:[^"\\]|\\.)*"|\S+/g;

/** @param command a line of `-###` */
const argumentsOf = (command: string): string[] =>
  (command.match(QUOTED_OR_BARE_WORD) ?? [])
    .slice(1)
    .map((word) => word.replace(/^"(.*)"$/, '$1'))
    .filter((word) => !PLACE.test(word));

/** Asks a compiler without options, and with the variables of this process. */
export async function identifyHere(program: string): Promise<Compiler | null> {
  const use: CompilerUse = { program, ending: '.c', options: [] };
  const description = await outputOf({
    file: '/bin/sh',
    args: ['-c', ...identifyWords('here', use)],
    env: process.env,
    timeoutMs: IDENTIFY_MS_MAX,
    isUrgent: true,
  });
  return compilerOf(use, description ?? '');
}

/** Asks a node by a job that needs no slot. Never rejects. */
export async function compareCompiler(
  api: ApiClient,
  node: NodeReport,
  terms: JobTerms,
  ours: Compiler,
): Promise<Comparison> {
  const name = basename(ours.path);
  const isFoundByName = findInPath(name, process.env) === ours.path;
  const program = isFoundByName ? name : ours.path;
  const spec = compileJobOf(node, terms, identifyWords('there', { ...ours.use, program }));

  let description = '';
  const onStdout = (bytes: Uint8Array): void => {
    if (description.length < DESCRIPTION_CHARS_MAX) description += Buffer.from(bytes).toString();
  };
  try {
    const { error, success } = await api.submit(
      { ...spec, serves: COMPILE_JOB_TITLE, timeout_ms: IDENTIFY_MS_MAX },
      { stdin: null, onStdout, onStderr: () => undefined },
    ).result;
    if (success === true) return comparisonOf(ours, description);
    return unfit(`could not be asked for its ${name}: ${error?.message ?? 'the question failed'}`);
  } catch (error) {
    return unfit(`could not be asked for its ${name}: ${messageOf(error)}`);
  }
}

const unfit = (text: string): Comparison => ({ kind: 'unfit', text });

/** @param description that of the other node */
function comparisonOf(ours: Compiler, description: string): Comparison {
  if (answersIn(description, 'distccd').length === 0) return { kind: 'no distcc' };
  const name = basename(ours.path);
  const theirs = compilerOf(ours.use, description);
  if (theirs === null) return unfit(`has no ${name} that works`);

  if (theirs.version !== ours.version)
    return unfit(`has another version of ${name}: "${theirs.version}", not "${ours.version}"`);
  if (theirs.target !== ours.target)
    return unfit(`has a ${name} for another target: ${theirs.target}, not ${ours.target}`);
  if (theirs.macros !== ours.macros)
    return unfit(`has a ${name} with other defaults: its built-in macros differ`);
  if (theirs.innerArgs.join() !== ours.innerArgs.join())
    return unfit(`has a ${name} with other options: ${differenceOf(ours, theirs)}`);
  if (theirs.assembler !== ours.assembler)
    return unfit(`has another assembler: "${theirs.assembler}", not "${ours.assembler}"`);
  if (theirs.sample !== ours.sample)
    return unfit(`has a ${name} or an assembler that makes another object of a small function`);
  return { kind: 'same', compiler: theirs };
}

function differenceOf(ours: Compiler, theirs: Compiler): string {
  const onlyOf = (one: Compiler, other: Compiler, place: string): string[] => {
    const words = one.innerArgs.filter((word) => !other.innerArgs.includes(word));
    if (words.length === 0) return [];
    return [`${namesOf(words, words.length, OPTIONS_NAMED_MAX)} only on ${place}`];
  };
  const parts = [...onlyOf(ours, theirs, 'this machine'), ...onlyOf(theirs, ours, 'that node')];
  return parts.join('; ') || 'their order or number differs';
}
