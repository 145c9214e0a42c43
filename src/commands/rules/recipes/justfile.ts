// Rewrites a justfile as a makefile. Every expression but a plain variable is unknown.

const ALIAS = /^alias\s+([\w-]+)\s*:=\s*([\w-]+)/;
const VARIABLE = /^(?:export\s+)?([\w-]+)\s*:=\s*(["'])([^"']*)\2\s*$/;
/** A recipe's name, its parameters with their defaults, and the recipes that it depends on. */
const HEAD = /^@?([\w-]+)(?:"[^"]*"|'[^']*'|[^:"'])*:(?!=)([^#]*)/;

export function makefileOfJustfile(text: string): string {
  const lines = text.split('\n');
  // The aliases come last, since the first rule is the default.
  const aliases = lines.flatMap((line) => ALIAS.exec(line)?.slice(1).join(': ') ?? []);
  return [...lines.map(lineOfMakefile), ...aliases].join('\n');
}

function lineOfMakefile(line: string): string {
  const isInRecipe = /^\s+\S/.test(line);
  if (isInRecipe) return `\t${withVariablesOfMake(line.trim())}`;

  if (line.startsWith('[script')) return '.ONESHELL:';

  const [, variable, , value] = VARIABLE.exec(line) ?? [];
  if (variable !== undefined) return `${variable} := ${value}`;

  const [, recipe, needs = ''] = HEAD.exec(line) ?? [];
  if (recipe === undefined) return '';
  return `.PHONY: ${recipe}\n${recipe}: ${needs.replaceAll(/[^\w-]+/g, ' ')}`;
}

const withVariablesOfMake = (line: string): string =>
  line
    .replaceAll('$', () => '$$')
    .replaceAll(/\{\{\s*(?:([\w-]+)|[^{}]*?)\s*\}\}/g, (_, name = 'UNKNOWN') => `$(${name})`);
