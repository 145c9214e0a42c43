import { variableNames } from '../../util/index.ts';

type Variables = Readonly<Record<string, string | undefined>>;

const INHERITED = /^(LANG|LC_[A-Z]+|TZ|TERM|CI|NODE_ENV)$/;
const VARIABLE_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

export const isInheritedVariable = (name: string): boolean => INHERITED.test(name);

export function inheritedVariables(from: Variables): Record<string, string> {
  const env: Record<string, string> = {};
  for (const name of variableNames(from).filter(isInheritedVariable)) {
    const value = from[name];
    if (value !== undefined) env[name] = value;
  }
  return env;
}

export function variableNameFault(name: string): string | null {
  if (!VARIABLE_NAME.test(name)) return `"${name}" is not a variable name`;
  return name.startsWith('MESHWORK_')
    ? `${name}: MESHWORK_ variables are meshwork's own and are not passed on`
    : null;
}

/** Exported bash functions by name. A body is as bash exports it: `() { … }`. */
export type Functions = Readonly<Record<string, string>>;

export const FUNCTION_NAME = /^[\p{L}\d_.:@+][\p{L}\d_.:@+-]{0,254}$/u;
/**
 * The variable in which bash exports a function. Red Hat's and Apple's builds have used other
 * spellings.
 */
const EXPORTED = /^(?:BASH_FUNC_(.+)(?:%%|\(\))|__BASH_FUNC<(.+)>\(\))$/;
export const variableOfFunction = (name: string): string => `BASH_FUNC_${name}%%`;

/** The name of the function that a variable holds; '' if it holds none. */
export function functionIn(variable: string): string {
  const [, usual, ofApple] = EXPORTED.exec(variable) ?? [];
  return usual ?? ofApple ?? '';
}

/**
 * Whether a function hands the program of its own name to meshwork:
 * `make() { meshwork run -- make "$@"; }`.
 */
function isWrapper(name: string, body: string): boolean {
  const words = body.split(/[\s;&|()"']+/);
  const meshworkAt = words.findIndex((word) => word === 'meshwork' || word.endsWith('/meshwork'));
  return (
    meshworkAt >= 0 &&
    words.slice(meshworkAt + 1).some((word) => word === name || word.includes('FUNCNAME'))
  );
}

/**
 * Drops wrapper functions, which would hand a command to meshwork again and again and never start
 * the program.
 */
export function withoutWrappers<T extends Variables>(variables: T): T {
  const kept = Object.entries(variables).filter(([variable, body = '']) => {
    const name = functionIn(variable);
    return name === '' || !isWrapper(name, body);
  });
  return Object.fromEntries(kept) as T;
}

export function exportedFunctions(variables: Variables): Functions {
  const found: [string, string][] = [];
  for (const variable of variableNames(variables)) {
    const name = functionIn(variable);
    const body = FUNCTION_NAME.test(name) ? variables[variable] : undefined;
    if (body?.startsWith('() {') === true && !isWrapper(name, body)) found.push([name, body]);
  }
  return Object.fromEntries(found);
}

const MAKE_VARIABLES = ['MAKEFLAGS', 'MFLAGS', 'GNUMAKEFLAGS', 'CARGO_MAKEFLAGS'];
const JOB_SERVER = /(?:^| )--jobserver-(?:auth|fds|style)=(?:\\.|[^ ])*/g;
const JOBS_FLAG_WITHOUT_NUMBER = /(?<=^| )-j(?= [^\d]|$)/;

export const jobServerDescriptors = (variables: Variables): number[] =>
  MAKE_VARIABLES.flatMap(
    (name) => /--jobserver-\w+=(\d+),(\d+)/.exec(variables[name] ?? '')?.slice(1) ?? [],
  ).map(Number);

/**
 * Removes the job server of a make that called meshwork: no job inherits the server's descriptors,
 * and no other node has its pipe. The `-j` that remains makes an inner make start a server of its
 * own.
 * @param cpus gives the number for a bare `-j`, which would mean no limit. Cargo and make before
 *   4.2 pass no number
 */
export function withoutJobServer<T extends Variables>(variables: T, cpus: () => number): T {
  const changed = MAKE_VARIABLES.flatMap((name) => {
    // What follows ` -- ` are variables of the command line.
    const [flags = '', ...assigned] = variables[name]?.split(' -- ') ?? [];
    const otherFlags = flags.replaceAll(JOB_SERVER, '');
    if (otherFlags === flags) return [];
    const limitedFlags = otherFlags.replace(JOBS_FLAG_WITHOUT_NUMBER, () => `-j${cpus()}`);
    return [[name, [limitedFlags, ...assigned].join(' -- ')]];
  });
  return changed.length === 0 ? variables : { ...variables, ...Object.fromEntries(changed) };
}
