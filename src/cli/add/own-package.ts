// Copies the running meshwork package with its dependencies, so that `meshwork add` can send it to another machine.
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { MeshError } from '../../util/index.ts';
import { ifThere } from '../../platform/if-there.ts';

interface PackageJson {
  readonly version?: string;
  readonly files?: readonly string[];
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const readPackage = (folder: string): PackageJson =>
  JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as PackageJson;

/** Identifies a build, even if its version is not new. `hash` is of dist/cli.js, which names all other files by content. */
export interface Build {
  readonly version: string;
  readonly hash: string;
}

/** The version of a package, and the hash of its program. @param program its dist/cli.js */
export const buildOf = (program: string): Build => ({
  version: readPackage(dirname(dirname(program))).version ?? '',
  hash: createHash('sha256').update(readFileSync(program)).digest('hex'),
});

/** Files that only people and compilers read. They take a third of the bytes. */
const UNUSED = /\.(?:map|md|markdown|[cm]?ts)$/;

/** Copies the package that runs here, with all that it depends on, so that another machine needs no registry. */
export function copyPackage(root: string, to: string): void {
  for (const name of ['package.json', ...(readPackage(root).files ?? [])]) {
    mkdirSync(dirname(join(to, name)), { recursive: true });
    cpSync(join(root, name), join(to, name), { recursive: true });
  }
  for (const [place, folder] of dependenciesByPlace(root)) {
    const filter = (path: string): boolean => basename(path) !== 'node_modules' && !UNUSED.test(path);
    cpSync(folder, join(to, place), { recursive: true, filter });
  }
}

/** Adds the pseudo-terminal binaries of every platform, since Node.js there may not match what `uname` says. */
export function addTerminals(copy: string): void {
  const all = join(copy, 'dist/terminals');
  for (const platform of ifThere(() => readdirSync(join(all, 'prebuilds'))) ?? []) {
    const to = join(copy, `node_modules/@lydell/node-pty-${platform}`);
    const filter = (path: string): boolean => dirname(path) !== join(all, 'prebuilds') || basename(path) === platform;
    if (!existsSync(to)) cpSync(all, to, { recursive: true, filter });
  }
}

/** Each dependency's folder by its place in the copy: the top `node_modules`, or the dependent's if versions differ. */
function dependenciesByPlace(root: string): ReadonlyMap<string, string> {
  const places = new Map<string, string>();
  const queue = [{ place: '', folder: realpathSync(root) }];
  // Packages further up come first, so that none that is placed later hides one that was found before.
  for (const { place, folder } of queue) {
    const { dependencies = {}, optionalDependencies = {} } = readPackage(folder);
    for (const name of Object.keys({ ...dependencies, ...optionalDependencies })) {
      const found = findPackage(folder, name);
      if (found === null && name in optionalDependencies) continue;
      if (found === null) throw new MeshError('io', `this installation lacks ${name}: install meshwork here again`);
      const seen = visibleFrom(place, name).find((one) => places.has(one));
      if (seen !== undefined && places.get(seen) === found) continue;
      const target = seen === undefined ? `node_modules/${name}` : join(place, 'node_modules', name);
      places.set(target, found);
      queue.push({ place: target, folder: found });
    }
  }
  return places;
}

/** Finds a package as Node.js does: in the folder's own `node_modules`, then in those above. */
function findPackage(folder: string, name: string): string | null {
  const path = join(folder, 'node_modules', name);
  if (existsSync(join(path, 'package.json'))) return realpathSync(path);
  return dirname(folder) === folder ? null : findPackage(dirname(folder), name);
}

/** The places where a package at `place` would find it, the nearest first. */
function visibleFrom(place: string, name: string): string[] {
  const parts = place.split('/node_modules/');
  const above = parts.map((_, count) => parts.slice(0, parts.length - count).join('/node_modules/'));
  return [...(place === '' ? [] : above.map((one) => `${one}/node_modules/${name}`)), `node_modules/${name}`];
}
