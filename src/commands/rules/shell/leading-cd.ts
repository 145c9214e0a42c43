import type { ParsedScript } from 'unbash';
import { readWord } from './shell-line.ts';

interface LeadingCd {
  /** As typed, without its quotes. */
  readonly directory: string;
  /** Where the next command begins in the line. */
  readonly end: number;
}

/** Null unless the line begins with `cd DIR &&`, and DIR is a word that no shell has to expand. */
export function leadingCdOf({ commands: [statement] }: ParsedScript): LeadingCd | null {
  // In `cd DIR && a & b`, the `cd` goes to the background, and does not hold for `b`.
  if (statement === undefined || statement.background === true) return null;
  const first = statement.command;
  if (first.type !== 'AndOr' || first.operators[0] !== '&&') return null;
  const [cd, next] = first.commands;
  if (cd?.type !== 'Command' || next === undefined || cd.name?.text !== 'cd') return null;

  const [folder] = cd.args;
  const isBare = cd.args.length === 1 && cd.prefix.length === 0 && cd.redirects.length === 0;
  if (folder === undefined || !isBare) return null;

  const word = readWord(folder);
  const dependsOnShell = word.dynamic || /^[-~+]|^$/.test(folder.text);
  return dependsOnShell ? null : { directory: word.text, end: next.pos };
}
