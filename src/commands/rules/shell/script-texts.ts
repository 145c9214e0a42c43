import { isTable, parseJson, quoteWord } from '../../../util/index.ts';

/** The scripts by name; none if the file is broken. */
export function scriptsOf(manifest: string): Record<string, string> {
  const json = parseJson(manifest);
  const all = isTable(json) && isTable(json['scripts']) ? Object.entries(json['scripts']) : [];
  return Object.fromEntries(
    all.flatMap(([name, line]) => (typeof line === 'string' ? [[name, line]] : [])),
  );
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
