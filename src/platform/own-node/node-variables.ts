// Variables that steer Node.js are meant for the user's command. Whoever starts a process of
// meshwork sets them aside under other names, and that process takes them back once Node.js has
// started. This file is part of dist/cli.js.

const NODE_VARIABLES: readonly string[] = [
  'NODE_OPTIONS',
  'NODE_V8_COVERAGE',
  'NODE_COMPILE_CACHE',
  'NODE_DEBUG',
  'NODE_DEBUG_NATIVE',
  'NODE_EXTRA_CA_CERTS',
  'NODE_PRESERVE_SYMLINKS_MAIN',
  'NODE_REDIRECT_WARNINGS',
  'NODE_USE_ENV_PROXY',
];

/** A variable with this prefix holds `NAME=VALUE`. start.sh makes such ones, too. */
const ASIDE_PREFIX = 'MW_ASIDE_';

export const isNodeVariable = (name: string): boolean => NODE_VARIABLES.includes(name);

/** Lines of `sh` that set these variables aside. */
export const linesToSetAside = (names: readonly string[] = NODE_VARIABLES): string[] =>
  names.map(
    (name) =>
      `if [ "\${${name}+yes}" ]; then export ${ASIDE_PREFIX}${name}="${name}=$${name}"; unset ${name}; fi`,
  );

export function takeBackVariables(env: NodeJS.ProcessEnv): void {
  // As `variableNames` of src/util does, since `Object.keys` is slow for `process.env`.
  for (const key of Object.getOwnPropertyNames(env).filter((one) => one.startsWith(ASIDE_PREFIX))) {
    const [name = '', ...value] = (env[key] ?? '').split('=');
    delete env[key];
    env[name] = value.join('=');
  }
}

/**
 * The environment for a process of meshwork that runs no command of this caller. The names stay,
 * since `spawn` adds NODE_V8_COVERAGE to an environment that lacks it.
 */
export const withoutNodeVariables = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => ({
  ...env,
  ...Object.fromEntries(NODE_VARIABLES.map((name) => [name, undefined])),
});

export function dropNodeVariables(env: NodeJS.ProcessEnv): void {
  for (const name of NODE_VARIABLES) delete env[name];
}
