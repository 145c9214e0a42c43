import { patternLines } from './ignore-matcher.ts';
import { matchesPath, pathPattern } from './path-pattern.ts';

/** Rewrites patterns to mean the same in an ignore file further down. @param names of the folders on the way */
export function patternsBelow(text: string, names: readonly string[]): string[] {
  return patternLines(text).flatMap((line) => {
    const negation = line.startsWith('!') ? '!' : '';
    const pattern = line.slice(negation.length);
    // gitignore(5): without a slash, or with one at the end only, a pattern matches names at any depth.
    if (!pattern.slice(0, -1).includes('/')) return [line];
    const parts = pattern.replace(/^\//, '').split('/');
    const rests = startsOfRest(parts, names).map((place) => parts.slice(place).join('/'));
    // An empty rest means that the pattern matches one of the folders on the way.
    return rests.filter((rest) => rest !== '').map((rest) => `${negation}/${rest}`);
  });
}

/** Matches folders with the first parts of a pattern. @returns the places in `parts` at which its rest may begin */
function startsOfRest(parts: readonly string[], names: readonly string[]): number[] {
  let places = new Set([0]);
  for (const name of names) {
    const next = new Set<number>();
    // The loop also visits the places that it adds: a `**` may stand for no folder at all.
    for (const place of places) {
      const part = parts[place] ?? '';
      if (/^\*\*+$/.test(part)) {
        next.add(place);
        places.add(place + 1);
      } else if (matchesPath(pathPattern(part), [name])) next.add(place + 1);
    }
    places = next;
  }
  return [...places];
}
