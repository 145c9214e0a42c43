// Finds the ninja or make that runs the steps of a call, so that it can be given a number of jobs.
import { parseArgs } from 'node:util';
import type { ProgramCall, StartChanges } from '../catching/caught-programs.ts';

interface AnyBuilder {
  /** Says where options for the builder go among the arguments of the call. */
  readonly place: (options: readonly string[]) => Omit<StartChanges, 'env'>;
}

export interface NinjaBuilder extends AnyBuilder {
  readonly kind: 'ninja';
  readonly program: string;
  readonly tree: string;
  readonly manifest: string;
  /** Whether its PATH has the catchers of compilers. */
  readonly catchesByName: boolean;
}

export type Builder = NinjaBuilder | (AnyBuilder & { readonly kind: 'make' });

const MANIFEST = 'build.ninja';
/** With any other option, ninja starts as it was called. */
const NINJA_OPTIONS = {
  tree: { type: 'string', short: 'C' },
  manifest: { type: 'string', short: 'f' },
  debug: { type: 'string', short: 'd' },
  failures: { type: 'string', short: 'k' },
  load: { type: 'string', short: 'l' },
  warning: { type: 'string', short: 'w' },
  quiet: { type: 'boolean' },
  verbose: { type: 'boolean', short: 'v' },
} as const;

/** Has only those of `-C` and `-f` that the call gives. */
interface NinjaOptions {
  readonly tree?: string;
  readonly manifest?: string;
}

const namesTreeOrManifest = (options: NinjaOptions): boolean => Object.keys(options).length > 0;

/** @returns null if one of the options is unknown */
function readNinjaOptions(args: readonly string[]): NinjaOptions | null {
  const { values } = parseArgs({ args: [...args], options: NINJA_OPTIONS, strict: false });
  const isKnown = Object.keys(values).every((name) => Object.hasOwn(NINJA_OPTIONS, name));
  if (!isKnown || args.includes('--')) return null;
  const { tree, manifest } = values;
  return {
    ...(typeof tree === 'string' && { tree }),
    ...(typeof manifest === 'string' && { manifest }),
  };
}

export function builderOfNinja(call: ProgramCall, catchesByName: boolean): Builder | null {
  const ninjaOptions = readNinjaOptions(call.args);
  if (ninjaOptions === null) return null;
  return {
    kind: 'ninja',
    program: call.program,
    // `resolve` would take `..` by its letters, where ninja follows links.
    tree:
      ninjaOptions.tree?.startsWith('/') === true
        ? ninjaOptions.tree
        : `${call.cwd}/${ninjaOptions.tree ?? '.'}`,
    manifest: ninjaOptions.manifest ?? MANIFEST,
    catchesByName,
    // The last -f counts.
    place: (options) =>
      ninjaOptions.manifest === undefined ? { firstArgs: options } : { lastArgs: options },
  };
}

/** @param cache the text of the tree's CMakeCache.txt */
export function builderOfCmake({ args }: ProgramCall, tree: string, cache: string): Builder | null {
  const settingOf = (name: string): string =>
    new RegExp(String.raw`^${name}:\w+=(.*)$`, 'm').exec(cache)?.[1] ?? '';
  const generator = settingOf('CMAKE_GENERATOR');
  const nativeArgs = args.includes('--') ? args.slice(args.indexOf('--') + 1) : [];
  const place: Builder['place'] = (options) => ({
    lastArgs: args.includes('--') ? options : ['--', ...options],
  });

  if (generator === 'Unix Makefiles')
    return nativeArgs.some((word) => word.startsWith('SHELL=')) ? null : { kind: 'make', place };

  const ninjaOptions = readNinjaOptions(nativeArgs);
  if (generator !== 'Ninja' || ninjaOptions === null || namesTreeOrManifest(ninjaOptions))
    return null;
  const program = settingOf('CMAKE_MAKE_PROGRAM');
  return { kind: 'ninja', program, tree, manifest: MANIFEST, catchesByName: false, place };
}
