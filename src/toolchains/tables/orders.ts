// The two orders that reach across toolchains. A program that is in neither list comes last, so a new
// toolchain needs no entry here.
import { wordsIn } from '../../util/index.ts';

/** A node asks for versions two at a time, and first for those that most commands wait for. */
export const VERSION_ORDER =
  wordsIn(`ldd sw_vers node git python3 gcc g++ cc c++ make cargo rustc go
  clang clang++ cmake ninja docker python java javac npm npx tsc deno bun ruby php`);

/** Where the recipes of several package managers fit a folder, the earlier one is preferred. */
export const RECIPE_ORDER =
  wordsIn(`yarn pnpm npm bun deno bower uv poetry pipenv python3 composer go
  bundle mix pod`);

/** Items of the same program keep their order. */
export function inOrderOf<T>(
  order: readonly string[],
  items: readonly T[],
  programOf: (item: T) => string,
): T[] {
  const placeOf = (item: T): number =>
    order.includes(programOf(item)) ? order.indexOf(programOf(item)) : order.length;
  return items.toSorted((one, other) => placeOf(one) - placeOf(other));
}
