// Finds out whether another node has the same compiler as this one, and distcc to run it with.
import { homedir } from 'node:os';
import { basename } from 'node:path';
import { fillScript, KIB, messageOf, MS_PER_SECOND } from '../../../util/index.ts';
import { COMPILE_JOB_TITLE } from '../../../protocol/groups.ts';
import { outputOf } from '../../../platform/run-program.ts';
import { jobTemplateOf } from '../../job-spec.ts';
import type { ApiClient, JobSpec, NodeReport } from '../../types.ts';
import { findInPath } from '../catching.ts';
import { shellWords } from '../shell-lines.ts';
import IDENTIFY_COMPILER from './identify-compiler.sh' with { type: 'text' };

const IDENTIFY_MS_MAX = 30 * MS_PER_SECOND;
const DESCRIPTION_CHARS_MAX = 16 * KIB;

export interface Compiler {
  readonly path: string;
  /** The first line of `--version`. */
  readonly version: string;
  readonly target: string;
  /** A sum of its built-in macros. */
  readonly macros: string;
}

/** `text` follows the node's name in a sentence. */
export type Comparison =
  | { readonly kind: 'same'; readonly path: string }
  | { readonly kind: 'no distcc' }
  | { readonly kind: 'unfit'; readonly text: string };

/** What the jobs on other nodes take over from the user's. */
export type JobTerms = Pick<JobSpec, 'submitter'> & Partial<Pick<JobSpec, 'requires' | 'priority'>>;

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

const identifyWords = (compiler: string): string[] => [
  fillScript(IDENTIFY_COMPILER),
  'sh',
  compiler,
];

function compilerOf(description: string): Compiler | null {
  const [, path = '', version = '', target = '', macros = ''] = description.split('\n');
  // A Mac's target ends with its kernel's version. The macros have the version that counts.
  const lasting = target.replace(/(?<=-darwin)[\d.]+$/, '');
  return macros === '' ? null : { path, version, target: lasting, macros };
}

/** @returns null if the program is missing, or does not answer as gcc and clang do */
export async function identifyHere(program: string): Promise<Compiler | null> {
  const description = await outputOf({
    file: '/bin/sh',
    args: ['-c', ...identifyWords(program)],
    env: process.env,
    timeoutMs: IDENTIFY_MS_MAX,
    isUrgent: true,
  });
  return compilerOf(description ?? '');
}

/** Asks a node by a job that needs no slot. Never rejects. */
export async function compareCompiler(
  api: ApiClient,
  node: NodeReport,
  terms: JobTerms,
  ours: Compiler,
): Promise<Comparison> {
  const name = basename(ours.path);
  const wanted = findInPath(name, process.env) === ours.path ? name : ours.path;
  const spec = compileJobOf(node, terms, identifyWords(wanted));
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

function comparisonOf(ours: Compiler, description: string): Comparison {
  if (description.startsWith('\n')) return { kind: 'no distcc' };
  const name = basename(ours.path);
  const theirs = compilerOf(description);
  if (theirs === null) return unfit(`has no ${name} that works`);
  if (theirs.version !== ours.version)
    return unfit(`has another version of ${name}: "${theirs.version}", not "${ours.version}"`);
  if (theirs.target !== ours.target)
    return unfit(`has a ${name} for another target: ${theirs.target}, not ${ours.target}`);
  if (theirs.macros !== ours.macros)
    return unfit(`has a ${name} with other defaults: its built-in macros differ`);
  return { kind: 'same', path: theirs.path };
}
