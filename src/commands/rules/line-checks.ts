// A line such as `make test 2>&1 | tail` hides the exit code of its check behind that of another
// command. This finds the checks and builds of a line, and has them write their own codes to a file.
import { type Command as SimpleCommand, forEachChild, type SyntaxNode } from 'unbash';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { durationMs, quoted, sumOf } from '../../util/index.ts';
import { defaultClassLists } from './classes/class-lists.ts';
import { workIn } from './classes/invocation-class.ts';
import type { KnownCheck } from './known-check.ts';
import { type Invocation, type Walk, walkCommand } from './shell/command-walk.ts';
import { seeThroughWrappers } from './shell/inner-commands.ts';
import { keepsShellPlain, startsProgram } from './shell/plain-shell.ts';
import { parseShellLine, readWord } from './shell/shell-line.ts';
import type { TestRun } from './test-summaries.ts';

/** With more, `withCodesNoted` could make a line too long for one argument. */
const CHECKS_MAX = 64;
/** A shell gives this code to a command that SIGPIPE has ended. */
export const SIGPIPE_CODE = 141;

export interface LineChecks {
  /**
   * The command by which the track record knows the line. If the line hides a code, it ends with the
   * words of its last check, so that all ways to filter the output share one record.
   */
  readonly command: Command;
  /**
   * `shown`: the line fails if a check does. `noted`: only `withCodesNoted` tells their codes.
   * `lost`: not even that does, as within `bash -c`, or in a line that must run as it is.
   */
  readonly codes: 'shown' | 'noted' | 'lost';
  readonly count: number;
  /** The sum of the limits that timeout(1) sets for the checks; Infinity if one has none. */
  readonly limitMs: number;
  /** What it runs, behind all scripts and recipes. Only an origin looks for that. */
  readonly known?: readonly KnownCheck[] | undefined;
  /** Absent unless an origin has seen it call a test runner. */
  readonly testRun?: TestRun | undefined;
}

interface Surroundings {
  /** The line may end with 0 although the command fails. */
  readonly isHidden: boolean;
  /** Braces around the command might change what the line does, or have no known place in it. */
  readonly mustStayBare: boolean;
  readonly isInLoop: boolean;
  /** The commands at both ends of each pipe into which it writes. */
  readonly pipes: readonly (readonly [writer: SyntaxNode, reader: SyntaxNode])[];
}

interface Check extends Surroundings {
  readonly node: SimpleCommand;
  readonly walk: Walk;
}

const AT_TOP: Surroundings = { isHidden: false, mustStayBare: false, isInLoop: false, pipes: [] };

/** @param command is known to consist of checks, builds and light commands */
export function lineChecksOf(command: Command): LineChecks {
  const typed = lineOf(command);
  const checks = checksIn(typed);
  const count = checks.length;
  const limitMs = count === 0 ? Infinity : sumOf(checks, limitMsOf);
  const whole = { command, count, limitMs };

  if (checks.some(hidesCodeWithin)) return { ...whole, codes: 'lost' };
  if (!checks.some(({ isHidden }) => isHidden)) return { ...whole, codes: 'shown' };
  if (!mayBeRewritten(typed, checks)) return { ...whole, codes: 'lost' };

  const end = Math.max(...checks.map(({ node }) => (node.args.at(-1) ?? node.name ?? node).end));
  const upToLastCheck = typed.slice(0, end);
  const line = upToLastCheck.replace(/^[\s({]+/, '');
  return { ...whole, command: { kind: 'line', line }, codes: 'noted' };
}

/** The trap at the start of each end of a pipe overwrites these. */
const EARLIER_CODES = /\$\{?(?:\?|PIPESTATUS)/;

function mayBeRewritten(line: string, checks: readonly Check[]): boolean {
  const script = parseShellLine(line);
  if (script === null || checks.length > CHECKS_MAX || !keepsShellPlain(line, script)) return false;

  const readsCodes = ({ pos, end }: SyntaxNode): boolean =>
    EARLIER_CODES.test(line.slice(pos, end));
  return checks.every(
    ({ node, mustStayBare, pipes }) =>
      startsProgram(node) && !mustStayBare && !pipes.flat().some(readsCodes),
  );
}

/** The redirection keeps the call out of what `set -x` prints, and silences a failed write. */
const silently = (call: string): string => `{ ${call}; } 2>/dev/null`;
/** A note ends with the code before it. `&&` keeps that from counting as a second failure. */
const noting = (note: string): string => `mw_note ${note} && :`;
const WRITER_ENDS = 'w';
const READER_ENDS = 'r';

/**
 * The line with a note after each check, which appends its exit code to the file and then ends with
 * that code. So `$?`, PIPESTATUS and pipefail see what they would have seen.
 *
 * A check never comes to stand before `&&` or `||`: it may be a function from the environment, and
 * bash would ignore `set -e` within that. So `set -e` can end the shell before the note is written.
 *
 * Both ends of a check's pipe note their exits, too. The reader's subshell holds the pipe open until
 * it has done so, and therefore no write can fail before that note. A check that is itself the
 * writer has its code noted at that exit, which `set -e` does not prevent.
 */
export function withCodesNoted(typed: string, file: string): string {
  if (lineChecksOf({ kind: 'line', line: typed }).codes !== 'noted') return typed;

  const checks = checksIn(typed);
  const pipes = new Map(checks.flatMap((check) => check.pipes));
  const inBraces = checks.map(({ node }) => node).filter((node) => !pipes.has(node));
  const notesOfWriter = (writer: SyntaxNode): string =>
    checks.some(({ node }) => node === writer)
      ? `${noting('$?')}; ${noting(WRITER_ENDS)}`
      : noting(WRITER_ENDS);
  // Of two texts for one place, the later one comes to stand first.
  const insertions = [
    ...inBraces.map(({ pos }) => ({ at: pos, text: '{ ' })),
    ...[...pipes.keys()].flatMap((writer) => notingExit(writer, notesOfWriter(writer))),
    ...[...pipes.values()].flatMap((reader) => notingExit(reader, noting(READER_ENDS))),
    ...inBraces.map(({ end }) => ({ at: end, text: `; ${silently(noting('$?'))}; }` })),
  ];
  let line = typed;
  for (const { at, text } of insertions.toSorted((one, other) => other.at - one.at))
    line = line.slice(0, at) + text + line.slice(at);

  const body = `set -- "$1" "$?"; echo "$1" >>${quoted(file)} || :; return "$2"`;
  return `mw_note() { ${body}; }; ${line}`;
}

/** The first blank keeps the shell from reading `((`. */
function notingExit({ pos, end }: SyntaxNode, notes: string) {
  const trap = silently(`trap '${silently(notes)}' EXIT`);
  return [
    { at: pos, text: ` ( ${trap}; ` },
    { at: end, text: ' )' },
  ];
}

/**
 * The codes in the file of `withCodesNoted`. Most programs end with 1 or 2 at a closed pipe, so a
 * check that has failed after its reader had gone counts as ended by SIGPIPE.
 */
export function codesIn(notes: string): number[] {
  const codes: number[] = [];
  let closedPipes = 0;
  for (const note of notes.split('\n').slice(0, -1)) {
    if (note === READER_ENDS) closedPipes++;
    else if (note === WRITER_ENDS) closedPipes--;
    else codes.push(closedPipes > 0 && note !== '0' ? SIGPIPE_CODE : Number(note));
  }
  return codes;
}

const lineOf = (command: Command): string =>
  command.kind === 'line' ? command.line : command.argv.map(quoted).join(' ');

/** Whether a pipe, a redirection or a substitution may hide output. In doubt the answer is yes. */
export const mayFilterOutput = (command: Command): boolean =>
  /[|>`]|\$\(/.test(lineOf(command).replaceAll(/2>&1|\|\|/g, ''));

function checksIn(line: string): Check[] {
  const script = parseShellLine(line);
  return script === null || script.errors !== undefined ? [] : checksBelow(script, AT_TOP);
}

function checksBelow(node: SyntaxNode, around: Surroundings): Check[] {
  const found = node.type === 'Command' ? asCheck(node, around) : [];
  const piped: readonly SyntaxNode[] = node.type === 'Pipeline' ? node.commands : [];
  forEachChild(node, (child) => {
    const reader = piped.find((_, at) => piped[at - 1] === child);
    const surroundings = {
      isHidden: around.isHidden || hidesCodeOf(node, child),
      mustStayBare: around.mustStayBare || allowsNoBraces(node),
      isInLoop: around.isInLoop || ['For', 'ArithmeticFor', 'While'].includes(node.type),
      pipes: reader === undefined ? around.pipes : [...around.pipes, [child, reader] as const],
    };
    found.push(...checksBelow(child, surroundings));
  });
  return found;
}

/**
 * Each command that is not light counts as a check. The settings and package scripts are left out of
 * this, so that origin and executor find the same ones.
 */
function asCheck(node: SimpleCommand, around: Surroundings): Check[] {
  if (node.name === undefined) return [];
  const argv = [node.name, ...node.args].map((word) => readWord(word).text);
  const walk = walkCommand({ kind: 'argv', argv }, { scripts: () => null });
  if (workIn(walk.invocations, defaultClassLists).length === 0) return [];

  const hasHereDoc = node.redirects.some(({ type }) => type === 'HereDoc');
  return [{ ...around, mustStayBare: around.mustStayBare || hasHereDoc, node, walk }];
}

/** Whether a part of a line may end with 0 although this child of it has failed. */
export function hidesCodeOf(node: SyntaxNode, child: SyntaxNode): boolean {
  switch (node.type) {
    case 'Script':
    case 'CompoundList':
      return child !== node.commands.at(-1);
    case 'Pipeline':
      return child !== node.commands.at(-1) || node.prefixes.some(({ type }) => type !== 'Time');
    case 'AndOr':
      return node.operators.includes(
        '||',
        node.commands.findIndex((one) => one === child),
      );
    case 'Statement':
      return node.background === true;
    default:
      return !['Subshell', 'BraceGroup', 'Redirected'].includes(node.type);
  }
}

function allowsNoBraces(node: SyntaxNode): boolean {
  // `$!` would name the shell of the braces.
  if (node.type === 'Statement') return node.background === true;
  // Within nested backquotes, positions are not those of the line.
  if (node.type === 'Script') return node.source !== undefined;
  return ['Coproc', 'HereDoc'].includes(node.type);
}

const innerCommandsOf = ({ name, args, hereDoc }: Invocation) =>
  seeThroughWrappers(name, args, { isPiped: false, hereDoc });

/** Whether a check has a shell read a line that hides a code, as `sh -c 'make | tail'` does. */
function hidesCodeWithin({ walk }: Check): boolean {
  const innerLines = walk.invocations.flatMap((invocation) => innerCommandsOf(invocation).lines);
  return innerLines.flatMap(checksIn).some(({ isHidden }) => isHidden);
}

function limitMsOf({ walk, isInLoop }: Check): number {
  const [first] = walk.invocations;
  if (isInLoop || first?.name !== 'timeout') return Infinity;

  const [limited = []] = innerCommandsOf(first).argvs;
  const limitMs = durationMs(first.args.at(-limited.length - 1)?.text ?? '');
  return limitMs === null || limitMs === 0 ? Infinity : limitMs;
}
