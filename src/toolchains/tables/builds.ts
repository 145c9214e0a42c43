import { fromPrograms, fromToolchains } from './collect.ts';

/** By program. */
export const COPIED_BUILDS = new Map(Object.entries(fromPrograms((one) => one.copiedBuild)));
export const PROGRAMS_OF_TESTS = new Map(
  Object.entries(fromPrograms((one) => one.programsOfTests)),
);

export const RECORDED_HOMES = fromToolchains(({ machineCode }) => machineCode?.recordedHomes);
