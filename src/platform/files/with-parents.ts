import { dirname } from 'node:path';

/** The path and every folder above it, the nearest first. */
export function withParents(path: string): string[] {
  const paths = [path];
  for (let above = dirname(path); above !== paths.at(-1); above = dirname(above)) paths.push(above);
  return paths;
}
