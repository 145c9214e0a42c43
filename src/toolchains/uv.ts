import { wordsIn } from '../util/index.ts';
import { of } from './forms/commands.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { allBut, type UserSettings } from './forms/user-settings.ts';
import { inVirtualenv } from './forms/wrapper.ts';
import { PYTHON_PINS, VIRTUALENV } from './python.ts';

const UV_SETTINGS: UserSettings = {
  places: ['~/.config/uv/uv.toml', '$XDG_CONFIG_HOME/uv/uv.toml'],
  form: 'toml',
  counts: allBut(/^(?:index-url|link-mode)$/),
};

const UV_RUN = {
  valueOptions: wordsIn(`-w --with --with-editable --with-requirements -p --python
    --python-platform --extra --no-extra --group --no-group --only-group --package --directory
    --project --env-file --config-file --cache-dir --color --index --default-index -i
    --index-url --extra-index-url -f --find-links -P --upgrade-package --reinstall-package
    --refresh-package --index-strategy --keyring-provider --resolution --prerelease
    --exclude-newer --link-mode -C --config-setting --no-binary-package --no-build-package
    --allow-insecure-host --from -c --constraints -b --overrides`),
  hasOwnSearchPath: true,
} as const;

export const uv: Toolchain = {
  programs: {
    uv: {
      makesEnvironment: true,
      printsVersionFor: '--version -V',
      valuedOptions: '--project --directory --config-file --cache-dir -p --python --color',
      changesFolderBy: 'option',
    },
    uvx: { isUnlisted: true, needs: 'uv', makesEnvironment: true },
  },
  commands: {
    builds: of('uv', 'build, lock'),
    checks: [],
    light: of('uv', 'pip list, pip show, pip freeze, tree, version'),
    bound: of('uv', 'sync, add, remove, pip, venv, tool, publish, python, self, cache, clean'),
    live: [],
    other: ['uv tool run'],
  },
  wrappers: {
    'uv run': {
      ...UV_RUN,
      ...inVirtualenv('UV_PROJECT_ENVIRONMENT'),
      commandOptions: ['-m', '--module'],
      runsTasks: true,
    },
    'uvx, uv tool run': UV_RUN,
  },
  machineCode: null,
  dependencies: [
    {
      ...VIRTUALENV,
      tool: 'uv',
      makes: ['.venv', 'venv'],
      declaredIn: { file: 'uv.lock', holding: /^\[\[package\]\]/m },
      locks: ['uv.lock'],
      inputs: ['uv.lock', 'uv.toml', ...PYTHON_PINS],
      run: (name) => `${name === '.venv' ? '' : `UV_PROJECT_ENVIRONMENT=${name} `}uv sync --frozen`,
      // Only this variable moves the environment: https://github.com/astral-sh/uv/pull/6834.
      variables: (name) => ({ UV_PROJECT_ENVIRONMENT: name }),
      installs: ['sync'],
    },
  ],
  // It also reads the manifests of Python, so python.ts names it.
  reads: [{ readBy: 'uv uvx', settings: [UV_SETTINGS] }],
  variables: { settings: 'UV_*', outputs: 'UV_PROJECT_ENVIRONMENT' },
  logins: { variablePrefixes: 'uv' },
};
