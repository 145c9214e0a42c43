// Reads what stands around the words of a simple command: its assignments and its input.
import type { Assignment, Command as SimpleCommand, Word } from 'unbash';
import { baseName } from '../../../settings/rules/command-pattern.ts';
import { SHELLS } from './inner-commands.ts';

export const assignmentsOf = ({ prefix }: SimpleCommand): Assignment[] =>
  prefix.filter((one) => one.type === 'Assignment');

export const setsPath = (assignments: readonly Assignment[]): boolean =>
  assignments.some(({ name }) => name === 'PATH');

export function hereDocOf({ redirects }: SimpleCommand): string | null {
  const docOrString = redirects.findLast((redirect) => redirect.type !== 'Redirect');
  return docOrString?.type === 'HereDoc'
    ? docOrString.body.text
    : (docOrString?.target?.value ?? null);
}

/** `bash < steps.sh` runs that file, as `bash steps.sh` does. */
export function scriptOnInput({ name, args, redirects }: SimpleCommand): Word[] {
  if (args.length > 0 || !SHELLS.has(baseName(name?.value ?? ''))) return [];
  return redirects.flatMap((one) =>
    one.type === 'Redirect' && one.operator === '<' ? (one.target ?? []) : [],
  );
}
