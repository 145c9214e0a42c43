import { NODE_NAME_CHARS_MAX } from '../../util/index.ts';
import type { Named } from './node-lookup.ts';

const FIRST_NUMBER = 2;

/** `--on` ignores case, so two names that differ only in case would be mixed up. */
const isSameName = (one: string, other: string): boolean =>
  one.toLowerCase() === other.toLowerCase();

/**
 * Gives `name` the lowest number that no other member has, if a living member has that name. A
 * namesake that is not alive may be the same machine before it was reinstalled, so the name stays.
 */
export function freeName(name: string, others: readonly Omit<Named, 'id'>[]): string {
  const bearersOf = (wanted: string) =>
    others.filter((other) => other.state !== 'left' && isSameName(other.name, wanted));
  if (!bearersOf(name).some(({ state }) => state === 'alive')) return name;

  let number = FIRST_NUMBER;
  while (bearersOf(numbered(name, number)).length > 0) number++;
  return numbered(name, number);
}

function numbered(name: string, number: number): string {
  const suffix = `-${number}`;
  return `${name.slice(0, NODE_NAME_CHARS_MAX - suffix.length)}${suffix}`;
}
