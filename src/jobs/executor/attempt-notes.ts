// The files in which a command notes what its output and exit code do not tell: the exit codes of its
// checks (see `withCodesNoted`), and counts of skipped tests. They are kept as long as the attempt's record.
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { codesIn, withCodesNoted } from '../../commands/rules/line-checks.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { CHECK_CODES_MAX, checkCodesSchema, type JobMessageOf } from '../../protocol/jobs/jobs.ts';
import {
  type AttemptKey,
  attemptName,
  sumOf,
  tryOrWarn,
  type Variables,
} from '../../util/index.ts';
import type { AttemptResult } from '../rules/executor/executor-state.ts';
import type { Counting, ExecutorServiceOptions } from './executor-options.ts';
import { shownCommand } from './job-end.ts';

type Node = Pick<ExecutorServiceOptions, 'home' | 'user' | 'log'>;

const FILE_BYTES_MAX = CHECK_CODES_MAX * '255\nw\nr\n'.length;
const COUNTS = /^(?:\d{1,9}\n)+$/;
/** The origin can judge an attempt without notes, so a fault is only logged. */
const FAULT = 'the notes of a command cannot be kept';
const COUNTS_NOTHING: Counting = { folders: [], variables: {} };

const codesFileOf = ({ home }: Node, key: AttemptKey): string =>
  join(home.checkCodes, attemptName(key));
const skipsFileOf = (node: Node, key: AttemptKey): string => `${codesFileOf(node, key)}.skips`;

/** The command that is to run. Makes the file if the origin has asked for the codes. */
export function commandToRun(node: Node, start: JobMessageOf<'job.start'>): Command {
  const { command, notes_codes: isAsked } = start.spec;
  if (isAsked !== true || command.kind !== 'line') return command;
  // Without bash the line runs in sh, whose `time` is a program and takes no braces.
  if (/\btime\s/.test(command.line) && !existsSync('/bin/bash')) return command;

  const file = codesFileOf(node, start);
  tryOrWarn(node.log, FAULT, {}, () => makeFile(node, file));
  return { kind: 'line', line: withCodesNoted(command.line, file) };
}

/** What has the command's skipped tests counted, if the origin has asked for that. */
export function countingOf(
  node: ExecutorServiceOptions,
  start: JobMessageOf<'job.start'>,
  env: Variables,
): Counting {
  if (start.spec.counts_skips !== true) return COUNTS_NOTHING;
  // Another account can't enter the folder of the catchers, and another machine may lack it.
  if (node.user !== null || node.launcher.elsewhere !== null) return COUNTS_NOTHING;
  // macOS removes these variables whenever it starts a shell, as it does for a catcher.
  const texts = [...Object.keys(env), shownCommand(start.spec.command)];
  if (texts.some((text) => text.includes('DYLD_'))) return COUNTS_NOTHING;

  const file = skipsFileOf(node, start);
  const install = (): Counting => {
    makeFile(node, file);
    return node.installCounting(file);
  };
  return tryOrWarn(node.log, FAULT, {}, install) ?? COUNTS_NOTHING;
}

function makeFile({ home, user }: Node, file: string): void {
  mkdirSync(home.checkCodes, { recursive: true, mode: 0o700 });
  writeFileSync(file, '', { mode: 0o600 });
  if (user === null) return;
  chmodSync(home.checkCodes, 0o711);
  chownSync(file, user.uid, user.gid);
}

/** A field is absent if it was not asked for, or if its file holds anything else. */
export function readNotes(
  node: Node,
  key: AttemptKey,
): Pick<AttemptResult, 'check_codes' | 'counted_skips'> {
  const ofCodes = textOf(node, codesFileOf(node, key));
  const codes =
    ofCodes === undefined ? undefined : checkCodesSchema.safeParse(codesIn(ofCodes)).data;
  const counts = textOf(node, skipsFileOf(node, key)) ?? '';
  return {
    ...(codes && { check_codes: codes }),
    ...(COUNTS.test(counts) && { counted_skips: sumOf(counts.split('\n'), Number) }),
  };
}

function textOf({ log }: Node, file: string): string | undefined {
  return tryOrWarn(log, FAULT, {}, () => {
    const bytes = statSync(file, { throwIfNoEntry: false })?.size;
    return bytes === undefined || bytes > FILE_BYTES_MAX ? undefined : readFileSync(file, 'utf8');
  });
}

export function removeNotes(node: Node, key: AttemptKey): void {
  for (const file of [codesFileOf(node, key), skipsFileOf(node, key)])
    tryOrWarn(node.log, FAULT, {}, () => rmSync(file, { force: true }));
}
