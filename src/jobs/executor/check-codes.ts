// The file to which an attempt's line appends the exit codes of its checks: see `withCodesNoted`. It
// is kept for as long as the attempt's record.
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
import { type AttemptKey, attemptName, tryOrWarn } from '../../util/index.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';

type Node = Pick<ExecutorServiceOptions, 'home' | 'user' | 'log'>;

const FILE_BYTES_MAX = CHECK_CODES_MAX * '255\nw\nr\n'.length;
/** The origin has a safe way for an attempt without codes, so a fault is only logged. */
const FAULT = 'the exit codes of checks cannot be kept';

const fileOf = ({ home }: Node, key: AttemptKey): string => join(home.checkCodes, attemptName(key));

/** The command that is to run. Makes the file if the origin has asked for the codes. */
export function commandToRun(node: Node, start: JobMessageOf<'job.start'>): Command {
  const { command, notes_codes: isAsked } = start.spec;
  if (isAsked !== true || command.kind !== 'line') return command;
  // Without bash the line runs in sh, whose `time` is a program and takes no braces.
  if (/\btime\s/.test(command.line) && !existsSync('/bin/bash')) return command;

  const { home, user, log } = node;
  const file = fileOf(node, start);
  tryOrWarn(log, FAULT, {}, () => {
    mkdirSync(home.checkCodes, { recursive: true, mode: 0o700 });
    writeFileSync(file, '', { mode: 0o600 });
    if (user === null) return;
    chmodSync(home.checkCodes, 0o711);
    chownSync(file, user.uid, user.gid);
  });
  return { kind: 'line', line: withCodesNoted(command.line, file) };
}

/** Undefined if no codes were asked for, or if the file holds anything else. */
export function readCheckCodes(node: Node, key: AttemptKey): number[] | undefined {
  const file = fileOf(node, key);
  return tryOrWarn(node.log, FAULT, {}, () => {
    const bytes = statSync(file, { throwIfNoEntry: false })?.size;
    if (bytes === undefined || bytes > FILE_BYTES_MAX) return undefined;
    return checkCodesSchema.safeParse(codesIn(readFileSync(file, 'utf8'))).data;
  });
}

export function removeCheckCodes(node: Node, key: AttemptKey): void {
  tryOrWarn(node.log, FAULT, {}, () => rmSync(fileOf(node, key), { force: true }));
}
