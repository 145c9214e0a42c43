// Which of the user's variables Codex gives to its shell. It starts an MCP server with hardly any,
// so setup lists these for meshwork's server: its commands then get the same, and no others.
import { fitsWildcards, isTable } from '../../util/index.ts';

/** Codex's `shell_environment_policy`. Its patterns know `*` and `?`, and ignore case. */
export interface EnvironmentPolicy {
  readonly inherit?: unknown;
  readonly ignore_default_excludes?: unknown;
  readonly exclude?: unknown;
  readonly include_only?: unknown;
  /** Maps patterns to "include" or "exclude". */
  readonly filters?: unknown;
  /** Variables with fixed values, which hide those of the user. */
  readonly set?: unknown;
}

/** Codex withholds these only if `ignore_default_excludes` is false. */
const DEFAULT_EXCLUDES = ['*KEY*', '*SECRET*', '*TOKEN*'];
/** Each shell sets these anew. */
const OF_EACH_SHELL = new Set(['_', 'OLDPWD', 'PWD', 'SHLVL']);
const VARIABLE_NAME = /^[A-Za-z_]\w*$/;

/** The sorted names of those variables of `env` that the policy lets through to Codex's shell. */
export function namesForShell(env: NodeJS.ProcessEnv, policy: EnvironmentPolicy = {}): string[] {
  // "core" inherits only such variables as HOME and PATH, which a server gets anyway.
  if ((policy.inherit ?? 'all') !== 'all') return [];

  const excluded = [
    ...(policy.ignore_default_excludes === false ? DEFAULT_EXCLUDES : []),
    ...patternsIn(policy.exclude),
    ...filtersThat('exclude', policy),
    ...Object.keys(isTable(policy.set) ? policy.set : {}),
  ];
  const included = [...patternsIn(policy.include_only), ...filtersThat('include', policy)];
  return Object.keys(env)
    .filter((name) => VARIABLE_NAME.test(name) && !OF_EACH_SHELL.has(name))
    .filter((name) => !matchesAny(name, excluded))
    .filter((name) => included.length === 0 || matchesAny(name, included))
    .toSorted();
}

const patternsIn = (list: unknown): string[] => (Array.isArray(list) ? list.map(String) : []);

const filtersThat = (action: 'include' | 'exclude', { filters }: EnvironmentPolicy): string[] =>
  Object.entries(isTable(filters) ? filters : {})
    .filter(([, itsAction]) => itsAction === action)
    .map(([pattern]) => pattern);

const matchesAny = (name: string, patterns: readonly string[]): boolean =>
  patterns.some((pattern) =>
    fitsWildcards(
      pattern.toUpperCase(),
      name.toUpperCase(),
      (sign, one) => sign === '?' || sign === one,
    ),
  );
