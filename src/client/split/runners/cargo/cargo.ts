import { CannotSplit, type Runner } from '../../runner.ts';

export const cargo: Runner = {
  runsTests: () => true,
  typedAs: ({ program, args }) => [...program, ...args],
  wordsToRunAlone: ({ program, args }) => [...program, ...args],
  resolve: () => Promise.reject(new CannotSplit('its runner has no adapter')),
};
