// Python, with pip, pipenv, pdm and hatch, and the test runner pytest.
import { phrasesIn, quoteWord, wordSet, wordsIn } from '../util/index.ts';
import { anyOption, INSTALL, of, type UsualLines } from './forms/commands.ts';
import type { VariableChanges } from './forms/dependency-recipe.ts';
import { LIKE_PYTHON } from './forms/path-roles.ts';
import type { PackageManifests } from './forms/server-clients.ts';
import { valuesIn } from './forms/setting-values.ts';
import {
  ANY_TEXT,
  eachVariable,
  type Files,
  named,
  nearest,
  TOML_MEMBERS,
  TOML_PATH,
  TOML_SSH,
} from './forms/tool-reads.ts';
import type { Program, Toolchain } from './forms/toolchain.ts';
import { allBut, inConfig, sections } from './forms/user-settings.ts';
import { DASHED } from './forms/version-probe.ts';
import { inVirtualenv, TASKS } from './forms/wrapper.ts';

const PIP = {
  form: sections,
  counts: allBut(/\.(?:index(?:-url)?|disable-pip-version-check|root-.*-action)$/),
};

const PIP_PROGRAM: Program = { printsVersionFor: '--version', isMinor: true, listsPackages: true };

export const PYTEST_INI: Files = {
  ...named('pytest.ini .pytest.ini pytest.toml .pytest.toml'),
  'pyproject.toml': /^\[tool\.pytest\b/m,
  'tox.ini': /^\[pytest\]/m,
  'setup.cfg': /^\[tool:pytest\]/m,
};

/** A virtual environment of Python holds its own absolute path. */
export const VIRTUALENV = {
  runtime: 'python3',
  makes: ['.venv'],
  copy: 'is removed',
  leftOut: '.venv/',
} as const;
export const PYTHON_PINS = ['pyproject.toml', '.python-version'];
/**
 * pip's variables beat its files: https://red-bean.com/doc/python3-pip/html/topics/configuration.html.
 * No value undoes a `target` that a file sets, but pip refuses that beside a prefix.
 */
const pipVariables = (path: string | null): VariableChanges => ({
  PIP_PREFIX: path,
  PIP_SRC: path && `${path}/src`,
  PIP_ROOT: '/',
  PIP_USER: '0',
  PIP_TARGET: null,
});
const PIP_LISTS_TO_INSTALL =
  /^(?:requirements|(?:(?:dev|test|tests)[-_])requirements|requirements[-_](?:dev|test|tests))\.txt$/;
const PIP_FILES = /^(?:[\w.-]+[-_])?(?:requirements|constraints)(?:[-_][\w.-]+)?\.(?:txt|in)$/;
/** As in `redis>=5`, `"redis[hiredis]"` and `redis = "*"`. */
const REQUIREMENT = /(?:^[ \t]*|["'])([a-z][\w-]*)(?=[ \t]*(?:[=<>~!;@(["']|$))/gim;
/** Comments, keywords, and what pip-compile has listed only for another package. */
const NO_REQUIREMENTS = /^\w.*\n +# via [\w.-]+$|#.*|\bkeywords[ \t]*=[ \t]*\[[^[\]]*/gm;

export const PYTHON_MANIFESTS: PackageManifests = {
  manifests:
    /^(?:pyproject\.toml|Pipfile|setup\.(?:py|cfg)|[\w.-]*requirements[\w.-]*\.(?:txt|in))$/,
  dependenciesIn: (text) => valuesIn([REQUIREMENT], text.replaceAll(NO_REQUIREMENTS, '')),
  members: [TOML_MEMBERS],
};
/** These use a GPU if they find one, and mostly the CPU if not. */
export const GPU_PACKAGE = /^(?:torch|jax|tensorflow(?:-gpu)?|cupy(?:-cuda\w+)?)$/;
/** How the records of pip and conda begin for CUDA's runtime, which comes with such a package. */
export const CUDA_RUNTIME = /^(?:nvidia_cuda_runtime|cuda-cudart|cudatoolkit)[-_]/;
/** The programs that run a project's tests and scripts. */
export const RUNS_PYTHON: ReadonlySet<string> = wordSet('python pytest py.test unittest coverage');

/** Where `pip install --user` puts packages on Linux, and for a Mac's Python. */
export function userSitesOf(home: string, version: string): string[] {
  const minor = /^\d+\.\d+/.exec(version)?.[0];
  if (minor === undefined) return [];
  const folders = [`.local/lib/python${minor}`, `Library/Python/${minor}/lib/python`];
  return folders.map((folder) => `${home}/${folder}/site-packages`);
}

const PATHS_OF_MYPY = /^\[(?:tool\.)?mypy\](?:(?!^\[)[^])*?^(?:files|packages|modules)\s*=/m;

/** A project uses such a tool if it has one of the tool's own files, or a section for it. */
function pythonTool(name: string, line: string, ownFiles: string): UsualLines[] {
  const startedBy = {
    'uv.lock': `uv run ${name}`,
    'poetry.lock': `poetry run ${name}`,
    [`.venv/bin/${name}`]: `.venv/bin/${name}`,
  };
  const section = new RegExp(String.raw`^\[(?:tool[.:])?${name}\b`, 'm');
  return [
    { files: ownFiles, lines: [line], startedBy },
    { files: 'pyproject.toml setup.cfg tox.ini', holding: section, lines: [line], startedBy },
  ];
}

export const python: Toolchain = {
  programs: {
    python: {
      version: DASHED,
      printsVersionFor: '-V',
      valuedOptions: '-W -X',
      isInterpreter: true,
      paths: LIKE_PYTHON,
    },
    // Versions are asked under the name that was called. All other tables know it as `python`.
    python3: { version: DASHED, printsVersionFor: '-V' },
    pip: {
      ...PIP_PROGRAM,
      valuedOptions: '--python --log --proxy --cache-dir',
      paths: {
        operands: ['name*'],
        write: ['-t', '--target', '--root', '-d', '-w', '--wheel-dir'],
        read: ['-r', '-c', '-f', '--requirement', '--find-links'],
      },
    },
    pip3: PIP_PROGRAM,
    pypy3: {},
    pipenv: { isUnlisted: true, makesEnvironment: true },
    pipx: { isMinor: true, makesEnvironment: true, installsOutsideBy: INSTALL },
    pdm: { makesEnvironment: true, valuedOptions: '-p --project -c --config' },
    hatch: {
      isUnlisted: true,
      makesEnvironment: true,
      valuedOptions: '-e --env -p --project --config',
    },
    pytest: {
      paths: {
        operands: ['name*'],
        text: ['-k', '-m'],
        read: ['-c'],
        write: ['--basetemp', '--html'],
      },
      tests: {
        // The value of `--cov` may be left out.
        wordsForTests: (words) =>
          words.map((word, at) =>
            word === '--cov' && (words[at + 1] ?? '-').startsWith('-') ? '--cov=.' : word,
          ),
        prints:
          anyOption(String.raw`-[lqsvx]+, -[lqsvx]*r ?[a-zA-Z]+, --quiet, --verbose, --exitfirst
          --showlocals, --no-header, --no-summary, --disable-(?:pytest-)?warnings, --full-trace
          --(?:tb|maxfail|color|durations|durations-min|capture|show-capture|verbosity)=[\w.-]+
          --log-(?:cli-)?level=\w+, --junit-?xml=.+, -p ?no:(?:cacheprovider|warnings), --no-cov
          --ff, --failed-first, --setup-show`),
        namesTests: /^-k./,
        extras: anyOption(String.raw`--cov=[^-].*, --cov-branch, --cov-(?:report|fail-under)=.+
          -n ?(?:auto|logical|\d+), --timeout=\d+`),
        flags: anyOption('--lf, --last-failed, --strict-(?:markers|config), --doctest-modules'),
        operands: 'paths',
      },
      hasBrowserOption: true,
    },
  },
  usualLines: [
    pythonTool('pytest', 'pytest', 'pytest.ini conftest.py tests/conftest.py'),
    pythonTool('ruff', 'ruff check', 'ruff.toml .ruff.toml'),
    pythonTool('mypy', 'mypy .', 'mypy.ini .mypy.ini').map((one) => ({
      ...one,
      namesPaths: PATHS_OF_MYPY,
    })),
    // A noxfile is code, and its other sessions often format.
    ['test', 'tests'].map((name) => ({
      files: 'noxfile.py',
      holding: new RegExp(String.raw`^def ${name}\(`, 'm'),
      lines: [`nox -s ${name}`],
    })),
  ].flat(),
  commands: {
    builds: [
      ...of(
        'python',
        `-m build, setup.py build, setup.py build_ext, setup.py bdist_wheel, setup.py sdist
        setup.py test, setup.py bdist, manage.py test, */manage.py test`,
      ),
      ...of('hatch', 'build, test, fmt'),
      'pdm build',
    ],
    checks: phrasesIn('pytest, py.test, unittest, coverage, coverage run'),
    linters: ['python manage.py check'],
    light: [
      ...of('pip', 'list, show, freeze, check, config list, index, debug, help'),
      'python -V',
    ],
    bound: [
      ...of(
        'python',
        `-m venv, setup.py install, setup.py develop, setup.py upload, manage.py migrate
        manage.py createsuperuser, manage.py shell, manage.py dbshell, manage.py flush
        manage.py loaddata, manage.py collectstatic`,
      ),
      ...of('pip', 'install, uninstall'),
      ...of(
        'pipenv',
        'install, sync, uninstall, update, upgrade, clean, shell, open, --clear, --rm',
      ),
      ...of('pdm', 'install, sync, add, remove, update, publish, venv, use, self, config, cache'),
      ...of('hatch', 'publish, env, shell, python, self'),
      ...phrasesIn('pip, pipx, venv, virtualenv, ensurepip, pytest --pastebin'),
    ],
    live: [
      ...of('pytest', '-f, --looponfail'),
      'python manage.py runserver',
      'ptw',
      'pytest-watch',
    ],
    other: ['pipx run', 'hatch env run'],
  },
  editorCalls: {
    always:
      'ruff server, ty server, pyrefly lsp, pyre persistent, pylsp, ruff-lsp, jedi-language-server',
    withoutFile: { yapf: '-l --lines --style', pyflakes: '' },
  },
  wrappers: {
    'pipenv run': { ...TASKS, ...inVirtualenv('VIRTUAL_ENV') },
    'pdm run': { ...TASKS, ...inVirtualenv('VIRTUAL_ENV'), valueOptions: ['-p', '--project'] },
    'hatch run': { ...TASKS, mayNameVersion: true, valueOptions: ['-e', '--env'] },
    'hatch env run': { ...TASKS, valueOptions: ['-e', '--env'] },
    'pipx run': {
      valueOptions: ['--spec', '--python', '--with', '--index-url', '-i', '--pip-args'],
      hasOwnSearchPath: true,
    },
    'coverage run': {
      valueOptions: wordsIn(
        '--source --include --omit --rcfile --data-file --context --concurrency --debug',
      ),
      commandOptions: ['-m', '--module'],
      hasOwnSearchPath: true,
    },
  },
  testSummaries: [
    {
      of: 'pytest, py.test',
      counts: / (?:passed|failed|(?<=(\d+) )skipped)(?:, \d+ (?!skipped)[a-z ]{1,20})* in \d/,
    },
    {
      of: 'unittest',
      ran: /Ran (\d+) tests? in \d/,
      counts: /Ran \d+ tests? in \d|(?:OK|FAILED) \((?:\w+=\d+, )*skipped=(\d+)/,
      namesTests: /^-k/,
    },
  ],
  machineCode: null,
  dependencies: [
    {
      ...VIRTUALENV,
      tool: 'pipenv',
      locks: ['Pipfile.lock'],
      inputs: ['Pipfile.lock', 'Pipfile', ...PYTHON_PINS],
      run: 'PIPENV_VENV_IN_PROJECT=1 pipenv sync --dev',
      // See `location` in https://github.com/pypa/pipenv/blob/main/pipenv/utils/venv_locator.py.
      variables: () => ({ PIPENV_VENV_IN_PROJECT: '1', PIPENV_IGNORE_VIRTUALENVS: '1' }),
      installVariables: pipVariables,
      installs: ['install', 'sync'],
    },
    {
      ...VIRTUALENV,
      tool: 'python3',
      runtime: null,
      makes: ['.venv', 'venv'],
      locks: ['requirements.txt'],
      lightPrograms: /^(?:python|pip)[\d.]*$/,
      inputs: [PIP_FILES, 'setup.py', 'setup.cfg', ...PYTHON_PINS],
      // Without --clear, an environment copied from another folder would still run the programs
      // there.
      run: (name, beside) => {
        const lists = beside
          .filter((file) => PIP_LISTS_TO_INSTALL.test(file))
          .map((file) => `-r ${quoteWord(file)}`);
        return `python3 -m venv --clear ${name} && ${name}/bin/python -m pip install --disable-pip-version-check ${lists.join(' ')}`;
      },
      installVariables: pipVariables,
    },
  ],
  serverClients: {
    ...PYTHON_MANIFESTS,
    names: {
      postgres: 'psycopg psycopg2 psycopg2-binary asyncpg pg8000',
      mysql: 'mysqlclient pymysql mysql-connector-python aiomysql asyncmy mariadb',
      redis: 'redis aioredis valkey django-redis',
      mongo: 'pymongo motor mongoengine',
    },
  },
  reads: [
    {
      readBy: 'pip pip-compile pip-sync pipx pipenv tox nox',
      settings: [
        { ...PIP, places: inConfig('pip/pip.conf', 'Application Support') },
        { ...PIP, places: ['~/.pip/pip.conf'] },
        { ...PIP, places: ['$PIP_CONFIG_FILE'] },
      ],
    },
    { readBy: 'coverage', outputs: eachVariable('COVERAGE_FILE') },
    { readBy: 'pytest', outputs: eachVariable('COVERAGE_FILE', { onlyForWords: /--cov\b/ }) },
    {
      readBy: 'python pip uv poetry pdm hatch pytest tox nox',
      manifests: {
        'requirements.txt': {
          paths: [
            /(?:^|[ \t=]|file:(?:\/\/)?)(\.\.[^\s;[]*|\/[^\s;[/][^\s;[]*)/gm,
            /^-[rc][ \t]*(\S+)/gm,
          ],
          namesFiles: true,
          ssh: /^[^#\n]*git\+ssh:/m,
        },
        'pyproject.toml': { paths: [TOML_PATH, TOML_MEMBERS], ssh: TOML_SSH },
      },
    },
    {
      readBy: 'uv poetry pdm hatch',
      above: [
        nearest('pyproject.toml'),
        {
          finds: { 'pyproject.toml': /^\[tool\.uv\.workspace\]/m, 'uv.toml': ANY_TEXT },
          until: named('uv.lock poetry.lock'),
        },
      ],
    },
    {
      readBy: 'pytest',
      above: [
        { finds: PYTEST_INI },
        {
          finds: named('conftest.py'),
          until: { ...PYTEST_INI, ...named('pyproject.toml setup.py') },
        },
      ],
    },
  ],
  caches: {
    selfChecking: '__pycache__',
    others: '.pytest_cache',
    derived: '__pycache__ .pytest_cache',
    record: /(?:^|\/)\.pytest_cache(?=\/v\/cache\/)/,
  },
  variables: {
    printing: 'PYTHONUNBUFFERED PYTHONDONTWRITEBYTECODE PYTHONFAULTHANDLER PY_COLORS',
    settings: 'PYTHON* PIP_* PIPX_* PIPENV_* PDM_*',
    inputs: 'PYTHON* VIRTUAL_ENV',
    ofMachine: 'VIRTUAL_ENV*',
    outputs: 'PIP_TARGET PIP_PREFIX COVERAGE_FILE',
  },
  logins: { variablePrefixes: 'pip pipenv', maybeSecret: 'pip.conf' },
  family: {
    name: 'python',
    title: 'Python',
    installs: ['pyenv install ', 'mise install python@', 'asdf install python latest:'],
    programs: 'python3 python',
    companions: 'pip pip3',
    alsoPins: 'python3',
    pinFiles: '.python-version',
    managers: [{ variable: 'PYENV_ROOT', usual: '.pyenv', versions: 'versions' }],
  },
};
