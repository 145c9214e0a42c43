import { of } from './forms/commands.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { inVirtualenv, TASKS } from './forms/wrapper.ts';
import { PYTHON_PINS, VIRTUALENV } from './python.ts';

/**
 * The node makes a `.venv` even if the environment lies in poetry's cache here, so that it goes
 * when the tree does.
 */
export const POETRY = {
  ...VIRTUALENV,
  tool: 'poetry',
  locks: ['poetry.lock'],
  inputs: ['poetry.lock', 'poetry.toml', ...PYTHON_PINS],
  run: 'poetry install --no-interaction',
  // Even with `in-project`, poetry takes an active environment, or one that it has for this path in
  // `virtualenvs.path`, before it makes a `.venv`. See `get` in
  // https://github.com/python-poetry/poetry/blob/main/src/poetry/utils/env/env_manager.py.
  variables: () => ({
    POETRY_VIRTUALENVS_CREATE: 'true',
    POETRY_VIRTUALENVS_IN_PROJECT: 'true',
    POETRY_VIRTUALENVS_PATH: '.venv',
    VIRTUAL_ENV: null,
    CONDA_PREFIX: null,
  }),
} as const;

export const poetry: Toolchain = {
  programs: {
    poetry: {
      makesEnvironment: true,
      valuedOptions: '-C --directory -P --project',
      changesFolderBy: 'option',
    },
  },
  commands: {
    builds: of('poetry', 'build, check'),
    checks: [],
    light: of('poetry', 'show, env info, version'),
    bound: of(
      'poetry',
      'install, sync, add, remove, update, publish, self, lock, config, env, shell, cache',
    ),
    live: [],
  },
  wrappers: { 'poetry run': { ...TASKS, ...inVirtualenv('VIRTUAL_ENV') } },
  machineCode: null,
  dependencies: [POETRY],
  // It reads the manifests of Python, so python.ts names it.
  reads: [],
  variables: { settings: 'POETRY_*' },
  logins: { variablePrefixes: 'poetry' },
};
