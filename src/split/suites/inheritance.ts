// What a caught test runner has inherited from its caller beside its variables, as by
// `umask 077; pytest 3>log`. Its parts and the programs that run here get the same. If parts can't,
// the suite runs whole.
import { fstatSync } from 'node:fs';
import { callersContext } from '../../client/job-spec.ts';
import type { JobSpec } from '../../client/types.ts';
import { ownLimits } from '../../platform/system/limits.ts';
import { jobServerDescriptors } from '../../protocol/jobs/inherited-variables.ts';
import { type CarriedLimits, fitLimits } from '../../util/index.ts';
import type { Variables } from '../variables.ts';

/** In this variable, catchers/call.sh tells what Node.js hides: SIGNALS:DESCRIPTORS:OPEN_FILES. */
export const TOLD_INHERITANCE = 'MW_INHERITED';

export interface Inheritance {
  /** By their names without SIG. */
  readonly ignoredSignals: readonly string[];
  /** Those beyond stderr, except for make's job server, which the test runner does without. */
  readonly descriptors: readonly number[];
  /** The limit of open files, if Node.js has raised it for this process. */
  readonly limits: CarriedLimits;
}

export const INHERITS_NOTHING: Inheritance = { ignoredSignals: [], descriptors: [], limits: {} };

export function readInheritance(env: Variables): Inheritance {
  const [signals = '', openDescriptors = '', openFilesLimit = ''] =
    env[TOLD_INHERITANCE]?.split(':') ?? [];
  const ofJobServer = jobServerDescriptors(env);
  const descriptors = (openDescriptors.match(/\d+/g) ?? []).map(Number);
  const soft = Number.parseInt(openFilesLimit, 10);
  const hasNodeRaisedLimit = soft < (ownLimits()['n']?.soft ?? 0);

  return {
    ignoredSignals: signals.match(/\w+/g) ?? [],
    descriptors: descriptors.filter((fd) => !ofJobServer.includes(fd)),
    limits: hasNodeRaisedLimit ? { n: { soft } } : {},
  };
}

/** The job with this process's umask, niceness and limits, which the command may have changed. */
export function withInheritance(spec: JobSpec, inheritance: Inheritance): JobSpec {
  const own = callersContext().context;
  const limits = { ...spec.context?.limits, ...own?.limits, ...inheritance.limits };
  const merged = { ...spec.context, ...own };
  const context = isEmpty(limits) ? merged : { ...merged, limits };

  const withUmask = { ...spec, umask: process.umask() };
  return isEmpty(context) ? withUmask : { ...withUmask, context };
}

const isEmpty = (fields: object): boolean => Object.keys(fields).length === 0;

export const signalLines = ({ ignoredSignals }: Inheritance): string[] =>
  ignoredSignals.length === 0 ? [] : [`trap '' ${ignoredSignals.join(' ')}`];

/** These shell lines give a child of this process what it does not inherit by itself. */
export const linesForChild = (inheritance: Inheritance): string[] => [
  ...signalLines(inheritance),
  ...fitLimits(inheritance.limits, ownLimits()).lines,
];

/** @returns null if parts can have all that the test runner has */
export function whyNoPartsInherit({ descriptors: [fd] }: Inheritance): string | null {
  if (fd !== undefined)
    return `its runner has the descriptor ${fd} open, which parts can't share. If it needs none, add \`${fd}>&-\``;

  // This misses input in a pipe on Linux, which shows such data only to whoever takes it out.
  const hasInput = fstatSync(0).size > 0;
  if (hasInput)
    return "its runner was given input, which parts can't share. If it needs none, add `</dev/null`";
  return null;
}
