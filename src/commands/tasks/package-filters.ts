// Resolves the filters of pnpm, turbo and their like: `web`, `@acme/*`, `./apps/*`, `web...`, `!docs`.
import { relative, resolve } from 'node:path';
import { fitsGlob, fitsName, isGlob } from '../rules/task-globs.ts';
import type { Package, Workspace } from './workspace.ts';

export interface Selection {
  readonly packages: readonly Package[];
  /** A filter can't be resolved, as that of changed packages, and so stands for every package. */
  readonly isGuess: boolean;
}

/** @param folder where the paths of filters begin */
export function selectPackages(
  workspace: Workspace,
  filters: readonly string[],
  folder: string,
): Selection {
  const all = [workspace.root, ...workspace.packages];
  const fromRoot = (path: string): string => relative(workspace.root.folder, resolve(folder, path));
  const pathOf = new Map(all.map((one) => [one, fromRoot(one.folder)]));
  const packagesAt = (glob: string): Package[] => {
    const wanted = glob.startsWith('.') ? fromRoot(glob) : null;
    return wanted === null ? [] : all.filter((one) => fitsGlob(wanted, pathOf.get(one) ?? ''));
  };
  const chosen = filters
    .filter((filter) => !filter.startsWith('!'))
    .map((filter) => packagesOfFilter(filter, all, packagesAt));
  const isGuess = chosen.some((packages) => packages.length === 0);
  // pnpm takes the root, too, if filters only exclude, or if they ask for what has changed.
  const mayHaveRoot =
    filters.length > 0 && (chosen.length === 0 || filters.some((filter) => filter.includes('[')));
  const included = [
    ...(mayHaveRoot ? [workspace.root] : []),
    ...(isGuess || chosen.length === 0 ? workspace.packages : []),
    ...chosen.flat(),
  ];

  const excluded = filters.flatMap((filter) => (filter.startsWith('!') ? filter.slice(1) : []));
  const atPaths = excluded.flatMap(packagesAt);
  const isExcluded = (one: Package): boolean =>
    atPaths.includes(one) || excluded.some((glob) => fitsName(glob, one.name));
  return { packages: [...new Set(included)].filter((one) => !isExcluded(one)), isGuess };
}

function packagesOfFilter(
  filter: string,
  all: readonly Package[],
  packagesAt: (glob: string) => Package[],
): Package[] {
  const [, dependents, inner = '', dependencies] =
    /^(\.{3}\^?)?(.*?)(\^?\.{3})?$/s.exec(filter) ?? [];
  const glob = inner.replace(/^\{(.*)\}$/, './$1');
  if (!isGlob(glob)) return [];

  // npm takes a folder for all packages in it, and pnpm a name without its scope.
  const paths = glob.startsWith('.') ? [glob, `${glob}/**`] : [`./${glob}`, `./${glob}/*`];
  const byName = all.filter(
    ({ name }) => fitsName(glob, name) || fitsName(glob, name.replace(/.*\//, '')),
  );
  const named = [...byName, ...paths.flatMap(packagesAt)];
  const needs = (one: Package, other: Package): boolean => one.needs.includes(other.name);
  const users = dependents ? reached(named, all, (one, other) => needs(other, one)) : named;
  return dependencies ? reached(users, all, needs) : users;
}

function reached(
  start: readonly Package[],
  all: readonly Package[],
  leadsTo: (from: Package, to: Package) => boolean,
): Package[] {
  // The loop also reaches the packages that it adds.
  const found = new Set(start);
  for (const from of found) for (const to of all) if (leadsTo(from, to)) found.add(to);
  return [...found];
}
