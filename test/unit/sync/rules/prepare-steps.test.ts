import { describe, expect, it } from 'vitest';
import type { DependencyRecipe } from '../../../../src/toolchains/forms/dependency-recipe.ts';
import {
  excludesBeside,
  identifyingLockfiles,
  isDependencyFile,
  isDependencyFolder,
  PLAIN_EXCLUDES,
  PLAIN_IGNORED,
  recipeOf,
  RECIPES,
} from '../../../../src/sync/rules/dependency-recipes.ts';
import {
  type PrepareSettings,
  prepareSteps,
  withoutTypedInstall,
} from '../../../../src/sync/rules/prepare-steps.ts';
import {
  PREPARE_STEPS_MAX,
  prepareStepSchema,
} from '../../../../src/protocol/sync/tree-session.ts';
import { typed } from '../../../fixtures/typed.ts';

const NO_SETTINGS: PrepareSettings = { run: null, inputs: [], makes: [] };

function plan(
  folders: readonly string[],
  files: readonly string[],
  settings: Partial<PrepareSettings> = {},
  used: Readonly<Record<string, DependencyRecipe>> = {},
) {
  // What the scan tells is what these rules ask for.
  expect(
    folders.filter(
      (folder) => !isDependencyFolder(folder) && identifyingLockfiles(folder).length === 0,
    ),
  ).toEqual([]);
  expect(files.filter((file) => !isDependencyFile(file))).toEqual([]);
  const facts = { folders, files, used: new Map(Object.entries(used)), listHashes: new Map() };
  return prepareSteps(facts, { ...NO_SETTINGS, ...settings });
}

function steps(...args: Parameters<typeof plan>) {
  const planned = plan(...args);
  if (!planned.ok) throw new Error(planned.error.message);
  for (const step of planned.value) prepareStepSchema.parse(step);
  return planned.value;
}

function refusal(...args: Parameters<typeof plan>): string {
  const planned = plan(...args);
  if (planned.ok) throw new Error(`it was planned: ${JSON.stringify(planned.value)}`);
  expect(planned.error.code).toBe('needs_prepare');
  return planned.error.message;
}

describe('recipes', () => {
  it.each<[string, string, readonly string[], string, string]>([
    ['npm', 'node_modules', ['package.json', 'package-lock.json'], 'npm', 'npm ci'],
    ['npm with a shrinkwrap', 'node_modules', ['npm-shrinkwrap.json'], 'npm', 'npm ci'],
    [
      'pnpm',
      'node_modules',
      ['pnpm-lock.yaml', 'pnpm-workspace.yaml'],
      'pnpm',
      'pnpm install --frozen-lockfile',
    ],
    ['yarn 1', 'node_modules', ['yarn.lock'], 'yarn', 'yarn install --frozen-lockfile'],
    [
      'yarn berry',
      'node_modules',
      ['yarn.lock', '.yarnrc.yml'],
      'yarn',
      'yarn install --immutable',
    ],
    [
      'yarn berry, its cache',
      '.yarn/cache',
      ['yarn.lock', '.yarnrc.yml'],
      'yarn',
      'yarn install --immutable',
    ],
    [
      "yarn berry's Plug'n'Play",
      '.pnp.cjs',
      ['yarn.lock', '.yarnrc.yml'],
      'yarn',
      'yarn install --immutable',
    ],
    ['bun', 'node_modules', ['bun.lock'], 'bun', 'bun install --frozen-lockfile'],
    ['bun before 1.2', 'node_modules', ['bun.lockb'], 'bun', 'bun install --frozen-lockfile'],
    ['uv', '.venv', ['uv.lock', 'pyproject.toml'], 'uv', 'uv sync --frozen'],
    [
      'uv, another folder',
      'venv',
      ['uv.lock'],
      'uv',
      'UV_PROJECT_ENVIRONMENT=venv uv sync --frozen',
    ],
    [
      'poetry',
      '.venv',
      ['poetry.lock', 'requirements.txt'],
      'poetry',
      'poetry install --no-interaction',
    ],
    ['Pipenv', '.venv', ['Pipfile.lock'], 'pipenv', 'PIPENV_VENV_IN_PROJECT=1 pipenv sync --dev'],
    [
      'pip',
      'venv',
      ['requirements.txt', 'requirements-dev.txt', 'constraints.txt', 'docs-requirements.txt'],
      'python3',
      'python3 -m venv --clear venv && venv/bin/python -m pip install --disable-pip-version-check -r requirements-dev.txt -r requirements.txt',
    ],
    [
      'Composer',
      'vendor',
      ['composer.lock', 'composer.json'],
      'composer',
      'composer install --no-interaction',
    ],
    ['Go', 'vendor', ['go.mod', 'go.sum'], 'go', 'GOWORK=off go mod vendor'],
    ['a workspace of Go', 'vendor', ['go.work', 'go.mod'], 'go', 'go work vendor'],
    ['Mix', 'deps', ['mix.exs', 'mix.lock'], 'mix', 'mix deps.get'],
    ['CocoaPods', 'Pods', ['Podfile', 'Podfile.lock'], 'pod', 'pod install'],
    [
      'Bundler',
      'vendor/bundle',
      ['Gemfile', 'Gemfile.lock'],
      'bundle',
      'bundle config set --local path vendor/bundle && BUNDLE_FROZEN=true bundle install',
    ],
  ])('the right recipe is chosen for %s', (_, folder, files, tool, run) => {
    expect(steps([folder], files)).toEqual([
      { folder: '', run, tool, inputs: expect.any(Array), makes: [folder] },
    ]);
    const below = steps(
      [`a/b/${folder}`],
      files.map((file) => `a/b/${file}`),
    );
    expect(below).toMatchObject([{ folder: 'a/b', run, tool, makes: [`a/b/${folder}`] }]);
  });

  it('the inputs of a step are those files of its recipe that the project has', () => {
    const files = ['package.json', 'package-lock.json', '.npmrc', 'sub/package.json', 'uv.lock'];
    expect(steps(['node_modules'], files)[0]?.inputs).toEqual([
      'package.json',
      'package-lock.json',
      '.npmrc',
    ]);
    expect(
      steps(['venv'], ['requirements.txt', 'constraints.txt', 'pyproject.toml'])[0]?.inputs,
    ).toEqual(['constraints.txt', 'requirements.txt', 'pyproject.toml']);
  });

  it('no step is planned for lockfiles whose dependencies are not installed here', () => {
    expect(steps([], ['package.json', 'package-lock.json', 'uv.lock', 'requirements.txt'])).toEqual(
      [],
    );
  });

  it('no step is planned for the build folders of Cargo', () => {
    expect(steps(['target', 'crates/x/target'], ['Cargo.toml', 'Cargo.lock'])).toEqual([]);
  });

  it('no step is planned for `deps` and `Pods` without their lockfiles', () => {
    expect(steps(['deps', 'ios/Pods'], ['package.json'])).toEqual([]);
  });
});

describe('the table', () => {
  it.each(RECIPES)(
    'the recipe of $tool has each of its lockfiles among its inputs (%#)',
    ({ locks, inputs }) => {
      const isInput = (lock: string): boolean =>
        inputs.some((input) => (typeof input === 'string' ? input === lock : input.test(lock)));
      expect(locks.filter((lock) => !isInput(lock) || !isDependencyFile(`a/${lock}`))).toEqual([]);
    },
  );

  it.each(RECIPES)(
    'the folders of $tool are recognised by name, unless they count only beside a lockfile (%#)',
    ({ makes, onlyBesideLock }) => {
      for (const folder of makes)
        expect(isDependencyFolder(`a/${folder}`), folder).toBe(onlyBesideLock !== true);
    },
  );

  it.each(['src', 'bundle', '.yarn', 'a/cache', 'xnode_modules'])(
    '%s is no folder of dependencies',
    (folder) => {
      expect(isDependencyFolder(folder)).toBe(false);
    },
  );

  it.each([
    { tool: 'pnpm', folder: 'node_modules', runtime: 'node', copy: 'works' },
    { tool: 'yarn', folder: 'node_modules', runtime: 'node', copy: 'works' },
    { tool: 'uv', folder: '.venv', runtime: 'python3', copy: 'is removed' },
    { tool: 'python3', folder: 'venv', runtime: null, copy: 'is removed' },
    { tool: 'go', folder: 'vendor', runtime: null, copy: 'works' },
    { tool: 'yarn', folder: '.pnp.cjs', runtime: 'node', copy: 'is made again' },
    { tool: 'yarn', folder: 'gen', runtime: 'node', copy: 'works' },
    { tool: 'bundle', folder: 'vendor/bundle', runtime: 'ruby', copy: 'is made again' },
    { tool: 'npm', folder: 'gen', runtime: 'node', copy: 'works' },
  ])(
    'the recipe by which $tool makes $folder has the runtime $runtime and a copy that $copy',
    ({ tool, folder, runtime, copy }) => {
      expect(recipeOf({ tool, makes: [folder] })).toMatchObject({ runtime, copy });
    },
  );

  it('the table of recipes has none for a tool that is no package manager', () => {
    expect(recipeOf({ tool: 'make', makes: ['node_modules'] })).toBeUndefined();
  });

  it('the table of recipes says what a project without git leaves out', () => {
    const excludes = (PLAIN_IGNORED + PLAIN_EXCLUDES).split('\n');
    expect(excludes).toEqual(
      expect.arrayContaining(['node_modules/', '.venv/', '__pycache__', '.terraform/']),
    );
  });

  it.each([
    { file: 'Cargo.toml', excludes: '/target/\n' },
    { file: 'yarn.lock', excludes: '/.pnp.*\n' },
    { file: 'go.mod', excludes: undefined },
  ])(
    'the table of recipes says what a project without git leaves out beside $file',
    ({ file, excludes }) => {
      expect(excludesBeside(file)).toBe(excludes);
    },
  );
});

describe('a monorepo', () => {
  it('the plan for a monorepo makes nested node_modules by the install of the root, once', () => {
    const folders = ['packages/a/node_modules', 'packages/b/node_modules', 'node_modules'];
    expect(steps(folders, ['package.json', 'pnpm-lock.yaml', 'packages/a/package.json'])).toEqual([
      {
        folder: '',
        run: 'pnpm install --frozen-lockfile',
        tool: 'pnpm',
        inputs: ['package.json', 'pnpm-lock.yaml'],
        makes: ['node_modules', 'packages/a/node_modules', 'packages/b/node_modules'],
      },
    ]);
  });

  it('the plan for a monorepo has a step for each lockfile, outer folders first', () => {
    const files = ['z/yarn.lock', 'package-lock.json', 'a/b/package-lock.json', 'py/uv.lock'];
    const planned = steps(
      ['a/b/node_modules', 'z/node_modules', 'node_modules', 'py/.venv'],
      files,
    );
    expect(planned).toMatchObject([
      { folder: '', tool: 'npm' },
      { folder: 'py', tool: 'uv' },
      { folder: 'z', tool: 'yarn' },
      { folder: 'a/b', tool: 'npm' },
    ]);
  });

  it('the plan for a monorepo refuses more steps than a message holds', () => {
    const names = Array.from({ length: PREPARE_STEPS_MAX + 1 }, (_, at) => `p${at}`);
    const message = refusal(
      names.map((name) => `${name}/node_modules`),
      names.map((name) => `${name}/yarn.lock`),
    );
    expect(message).toMatch(/33 folders .* at most 32 .*\.meshwork\.toml/);
  });
});

describe('which package manager', () => {
  const both = ['package-lock.json', 'yarn.lock'];
  const rivals = RECIPES.filter(
    ({ locks, makes }) =>
      makes.includes('node_modules') && both.some((lock) => locks.includes(lock)),
  );

  it.each(rivals)(
    'the package manager is recognised by its marks where there are several lockfiles: $run',
    (used) => {
      expect(steps(['node_modules'], both, {}, { '': used })[0]?.run).toBe(used.run);
    },
  );

  it.each(rivals)(
    'the package manager is the one of the lockfile where the marks are of another: $run',
    (used) => {
      expect(steps(['node_modules'], ['pnpm-lock.yaml'], {}, { '': used })[0]?.tool).toBe('pnpm');
    },
  );

  it('a preparation is refused where there are several lockfiles and no marks', () => {
    expect(refusal(['node_modules'], both)).toMatch(
      /^node_modules is ignored, so not sent, and it is not clear which of \S+ and \S+ tells/,
    );
  });
});

describe('a refusal', () => {
  it('the refusal of a preparation names the folder and the settings that would help', () => {
    const message = refusal(
      ['examples/x/node_modules', 'node_modules'],
      ['examples/package-lock.json'],
    );
    expect(message).toMatch(
      /^node_modules is ignored, so not sent.*\.meshwork\.toml: \[prepare\] run = /,
    );
    expect(message).toContain('[ship] ignored = ["node_modules"]');
  });

  it.each([
    { folder: '.venv', isNamed: true },
    { folder: 'node_modules', isNamed: false },
  ])('the refusal for $folder without a lockfile names `uv lock`: $isNamed', (row) => {
    expect(refusal([row.folder], []).includes('`uv lock`')).toBe(row.isNamed);
  });

  it('the refusal of a preparation shows a few of many folders', () => {
    const folders = Array.from({ length: 9 }, (_, at) => `p${at}/venv`);
    expect(refusal(folders, [])).toMatch(/^p0\/venv, .*p4\/venv and 4 more are ignored/);
  });

  it('the refusal of a preparation shows the bytes of a path as text', () => {
    expect(refusal(['\u00c3\u00a4/venv'], [])).toMatch(/^ä\/venv is/);
  });

  it.each([['bower_components'], ['vendor'], ['vendor/bundle'], ['.venv']])(
    'a preparation is refused for %s beside nothing but the lockfile of npm',
    (folder) => {
      expect(refusal([folder], ['package-lock.json'])).toContain(folder);
    },
  );
});

describe('[prepare]', () => {
  const files = ['package.json', 'package-lock.json'];

  it('`run = false` in [prepare] turns the preparation off', () => {
    expect(steps(['node_modules', 'vendor'], files, { run: false })).toEqual([]);
  });

  it('`run` of [prepare] replaces the recipe, with the first tool of its words', () => {
    expect(steps(['node_modules', 'target'], files, { run: ['CI=1 pnpm i && make gen'] })).toEqual([
      {
        folder: '',
        run: 'CI=1 pnpm i && make gen',
        tool: 'pnpm',
        inputs: [...files].sort(),
        makes: ['node_modules'],
        is_configured: true,
      },
    ]);
  });

  it('`run` of [prepare] is a step without a tool if it starts a script of the project', () => {
    expect(steps([], files, { run: ['./prepare.sh'], makes: ['gen'] })).toMatchObject([
      { tool: '', makes: ['gen'] },
    ]);
  });

  it('several lines of [prepare] are one step, up to the first that fails', () => {
    expect(steps([], [], { run: ['a', 'b'] })[0]?.run).toBe('set -e\na\nb');
  });

  it('`inputs` of [prepare] are the only inputs of its `run`', () => {
    expect(steps([], files, { run: ['a'], inputs: ['x'] })[0]?.inputs).toEqual(['x']);
  });

  it('without `run`, `inputs` of [prepare] are added to those of recipes', () => {
    expect(steps(['node_modules'], files, { inputs: ['patches/a.patch'] })[0]?.inputs).toEqual([
      'patches/a.patch',
      ...files,
    ]);
  });
});

describe('a command that installs', () => {
  const planned = steps(
    ['node_modules', 'a/node_modules'],
    ['package-lock.json', 'a/package-lock.json'],
  );
  const foldersToPrepare = (text: string, folder = '') =>
    withoutTypedInstall(planned, typed(text), folder).map((step) => step.folder);

  it.each([
    { line: 'npm ci', folder: '', left: ['a'] },
    { line: 'NODE_ENV=x npm install --no-audit && npm test', folder: '', left: ['a'] },
    { line: 'npm install-clean', folder: '', left: ['a'] },
    { line: 'npm ci', folder: 'a', left: [''] },
  ])('$line, run in $folder, needs no preparation of its own folder', ({ line, folder, left }) => {
    expect(foldersToPrepare(line, folder)).toEqual(left);
  });

  it('an install that is given as words, without a shell, needs no preparation of its own folder', () => {
    const command = typed({ kind: 'argv', argv: ['npm', 'i'] });
    expect(withoutTypedInstall(planned, command, '')).toHaveLength(1);
  });

  it.each(['npm test', 'npm run install', 'echo npm ci', 'yarn', 'cd a && npm ci'])(
    '%s needs a preparation',
    (text) => {
      expect(foldersToPrepare(text)).toEqual(['', 'a']);
    },
  );
});

it("a project's own line that runs poetry makes a .venv, even if there is none here", () => {
  const planned = steps([], ['poetry.lock'], { run: ['poetry install --with gpu'] });
  expect(planned).toMatchObject([{ makes: ['.venv'] }]);
});

it.each([
  { where: 'beside it', files: ['bun.lock', 'deno.lock'] },
  { where: 'in a package', files: ['bun.lock', 'web/deno.lock'] },
])('a `deno.lock` $where does not displace the lockfile that was used', ({ files }) => {
  const planned = steps(['node_modules', 'web/node_modules'], files);
  expect(planned.map(({ tool }) => tool)).toEqual(['bun']);
});
