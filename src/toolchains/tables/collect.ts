// Collects one fact from all toolchains, for the table that needs it.
import { byNames, literalPattern } from '../../util/index.ts';
import type { Program, Toolchain, VariableNames } from '../forms/toolchain.ts';

import * as byName from '../index.ts';

/** In the order of their names, since the order of a module's exports differs between bundlers. */
export const TOOLCHAINS: readonly Toolchain[] = Object.entries<Toolchain>(byName)
  .toSorted(([one], [other]) => (one < other ? -1 : 1))
  .map(([, toolchain]) => toolchain);

export const fromToolchains = <T>(pick: (toolchain: Toolchain) => readonly T[] | undefined): T[] =>
  TOOLCHAINS.flatMap((toolchain) => pick(toolchain) ?? []);

export const rowsFromToolchains = <T>(
  pick: (toolchain: Toolchain) => Readonly<Record<string, T>> | undefined,
): Record<string, T> =>
  Object.fromEntries(fromToolchains((toolchain) => Object.entries(pick(toolchain) ?? {})));

export const namesFromToolchains = (pick: (toolchain: Toolchain) => string | undefined): string[] =>
  fromToolchains((toolchain) => pick(toolchain)?.match(/\S+/g) ?? []);

export const variablesOfToolchains = (kind: Exclude<keyof VariableNames, 'whileAsked'>): string[] =>
  namesFromToolchains(({ variables }) => variables?.[kind]);

const PROGRAMS = fromToolchains(({ programs }) => [...byNames(programs)]);

/** The rows of a table by program, for those programs of which `pick` gives a value. */
export const fromPrograms = <T>(pick: (program: Program) => T | undefined): Record<string, T> =>
  Object.fromEntries(
    PROGRAMS.flatMap(([name, program]) => {
      const value = pick(program);
      return value === undefined ? [] : [[name, value] as const];
    }),
  );

export const programsThat = (fits: (program: Program) => boolean): string[] =>
  PROGRAMS.flatMap(([name, program]) => (fits(program) ? name : []));

export const programsWith = (field: keyof Program): string[] => programsThat((one) => field in one);

/** Makes the text of a regular expression that matches any one of these names literally. */
export const anyOfNames = (names: readonly string[]): string => names.map(literalPattern).join('|');
