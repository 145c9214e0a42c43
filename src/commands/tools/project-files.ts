// Reads the files at and above a command's folder that say which scripts it has, and which versions
// of tools it wants.
import { join } from 'node:path';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { isTable, parseJson, quoteWord } from '../../util/index.ts';
import { PIN_FILES, type PinFile } from '../rules/tools/compatible-versions.ts';

/** How many parent folders are searched. No real project is nested deeper. */
const LEVELS_UP_MAX = 32;

/** The scripts of the nearest package.json at or above `folder`, by name. */
export async function readScripts(
  folder: string,
  reader = new SmallFileReader(),
): Promise<Record<string, string>> {
  for (const here of withParents(folder).slice(0, LEVELS_UP_MAX)) {
    const manifest = await reader.text(join(here, 'package.json'));
    if (manifest !== null) return scriptsOf(manifest);
  }
  return {};
}

/** Looks up scripts for a walk. A pattern of npm-run-all or pnpm runs each script that it fits. */
export const lookupIn =
  (scripts: Readonly<Record<string, string>>) =>
  (name: string): string | null => {
    if (Object.hasOwn(scripts, name)) return scripts[name] ?? null;
    const expression = expressionIn(name);
    const fits = (script: string): boolean => expression?.test(script) ?? fitsPattern(name, script);
    const fitting = Object.keys(scripts).filter(fits);
    return fitting.length === 0 ? null : ['run-s', ...fitting].map(quoteWord).join(' ');
  };

/** A repeated group, or more than three repeats and groups, could take very long to match. */
const SLOW_EXPRESSION = /\)[*+{]|(?:[*+?{(][^*+?{(]*){4}/;

/** The expression in `pnpm run /^test:/`; null if it is none, or if it is not safe to try. */
function expressionIn(name: string): RegExp | null {
  if (!/^\/.+\/$/.test(name) || SLOW_EXPRESSION.test(name)) return null;
  try {
    return new RegExp(name.slice(1, -1));
  } catch {
    // pnpm itself will tell of the fault.
    return null;
  }
}

/** `*` stays within one part of a name such as `build:web:dev`, and `**` does not. */
function fitsPattern(pattern: string, script: string): boolean {
  const [start = '', ...rest] = pattern.split('*');
  const end = rest.at(-1);
  const hasItsParts =
    pattern.includes('**') || pattern.split(':').length === script.split(':').length;
  return end !== undefined && hasItsParts && script.startsWith(start) && script.endsWith(end);
}

/** The files at or above `folder` that pin versions of tools, the nearest first. */
export async function readPins(folder: string, reader = new SmallFileReader()): Promise<PinFile[]> {
  const read = withParents(folder)
    .slice(0, LEVELS_UP_MAX)
    .flatMap((here) =>
      PIN_FILES.map(async (name) => ({ name, text: await reader.text(join(here, name)) })),
    );
  return (await Promise.all(read)).flatMap(({ name, text }) =>
    text === null ? [] : { name, text },
  );
}

function scriptsOf(manifest: string): Record<string, string> {
  const json = parseJson(manifest);
  const all = isTable(json) && isTable(json['scripts']) ? Object.entries(json['scripts']) : [];
  return Object.fromEntries(
    all.flatMap(([name, line]) => (typeof line === 'string' ? [[name, line]] : [])),
  );
}
