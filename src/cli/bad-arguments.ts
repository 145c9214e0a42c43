// The errors for a command line that is refused before anything runs.
import { type MeshError, nothingRun } from '../util/index.ts';

export const badArgument = (message: string): MeshError => nothingRun('bad_argument', message);

export const badCommand = (message: string): MeshError => nothingRun('bad_command', message);

export const clash = (one: string, other: string, why?: string): MeshError =>
  badArgument(`${one} and ${other} exclude each other${why === undefined ? '' : `: ${why}`}`);

/** Reads the value of an option. A missing one counts as 0, even if that is below `least`. */
export function wholeNumber(
  flag: string,
  text: string | undefined,
  least: number,
  most: number,
): number {
  if (text === undefined) return 0;
  const number = Number(text);
  if (text.trim() !== '' && Number.isInteger(number) && number >= least && number <= most)
    return number;
  throw badArgument(`${flag} ${text}: give a whole number from ${least} to ${most}`);
}
