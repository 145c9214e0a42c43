import type { Selection } from '../../toolchains/forms/builds.ts';
import { PROGRAMS_OF_TESTS } from '../../toolchains/tables/builds.ts';
import { reachedAmong } from './program-use.ts';
import type { ToolCall } from './tool-calls.ts';

/** A call of tests that also builds the programs of its packages, if they have any. */
export type BuildingTest = Selection & Pick<ToolCall, 'program' | 'folder'>;

export const buildingTestsAmong = (calls: readonly ToolCall[]): BuildingTest[] =>
  reachedAmong(calls).flatMap(({ program, operands, words, folder, isGuess }) => {
    const selection = PROGRAMS_OF_TESTS.get(program)?.selectedBy(operands, words) ?? null;
    return selection === null || isGuess === true ? [] : { ...selection, program, folder };
  });
