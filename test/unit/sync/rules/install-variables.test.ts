import { expect, it } from 'vitest';
import type { PrepareStep } from '../../../../src/protocol/sync/tree-session.ts';
import {
  environmentAfter,
  environmentOfInstall,
} from '../../../../src/sync/rules/install-variables.ts';

const OWN = '/home/builder/own';

const stepOf = (tool: string, ...makes: string[]): PrepareStep => ({
  folder: 'api',
  run: `${tool} install`,
  tool,
  inputs: [],
  makes,
});

it.each([
  { tool: 'poetry', folder: '.venv', name: 'VIRTUAL_ENV', value: undefined },
  { tool: 'poetry', folder: '.venv', name: 'CONDA_PREFIX', value: undefined },
  { tool: 'poetry', folder: '.venv', name: 'POETRY_VIRTUALENVS_CREATE', value: 'true' },
  { tool: 'uv', folder: 'venv', name: 'UV_PROJECT_ENVIRONMENT', value: 'venv' },
  { tool: 'pipenv', folder: '.venv', name: 'PIPENV_IGNORE_VIRTUALENVS', value: '1' },
  { tool: 'composer', folder: 'vendor', name: 'COMPOSER_VENDOR_DIR', value: 'vendor' },
  { tool: 'bundle', folder: 'vendor/bundle', name: 'BUNDLE_APP_CONFIG', value: '.bundle' },
  { tool: 'mix', folder: 'deps', name: 'MIX_DEPS_PATH', value: undefined },
])(
  "the $name of a node's user leads neither an install by $tool nor its command out of the tree",
  ({ tool, folder, name, value }) => {
    const step = stepOf(tool, `api/${folder}`);
    expect(environmentOfInstall(step, '/app', { [name]: OWN })[name]).toBe(value);
    expect(environmentAfter([step], { [name]: OWN })[name]).toBe(value);
  },
);

it.each(['python3', 'pipenv'])('an install by %s tells pip the path of its environment', (tool) => {
  const env = environmentOfInstall(stepOf(tool, 'api/.venv'), '/app', { PIP_TARGET: OWN });
  expect(env).toMatchObject({ PIP_PREFIX: '/app/api/.venv', PIP_ROOT: '/', PIP_USER: '0' });
  expect(env).not.toHaveProperty('PIP_TARGET');
});

// Tools such as tox fill environments of their own with pip.
it('the command after an install by pip keeps its variables', () => {
  expect(environmentAfter([stepOf('python3', 'api/.venv')], { HOME: OWN })).toEqual({ HOME: OWN });
});

it.each(['python3', 'composer'])(
  "a project's own line that runs %s is told no folder that it does not make",
  (tool) => {
    expect(environmentOfInstall(stepOf(tool, 'libraries'), '/app', {})).toEqual({});
  },
);

it.each([
  { tool: 'composer', makes: ['lib/vendor'], name: 'COMPOSER_VENDOR_DIR' },
  { tool: 'python3', makes: ['.venv', 'docs/.venv'], name: 'PIP_PREFIX' },
])("a project's own line that runs $tool gets no $name from anybody", ({ tool, makes, name }) => {
  const step = { ...stepOf(tool, ...makes), is_configured: true };
  expect(environmentOfInstall(step, '/app', { [name]: OWN })).not.toHaveProperty(name);
});
