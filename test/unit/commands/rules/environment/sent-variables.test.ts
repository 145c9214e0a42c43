import { randomUUID } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { translatePaths } from '../../../../../src/commands/rules/environment/named-paths.ts';
import { undecidedVariables } from '../../../../../src/commands/rules/environment/undecided-variables.ts';
import { noticesOf } from '../../../../../src/commands/rules/environment/variable-notices.ts';
import {
  PASSED_CHARS_MAX,
  filterEnv,
  type Submitter,
  variablesThere,
} from '../../../../../src/commands/rules/environment/sent-variables.ts';
import {
  ENV_NAMES_MAX,
  ENV_VALUE_CHARS_MAX,
  envSchema,
} from '../../../../../src/protocol/jobs/job-spec.ts';

const ROOT = '/home/me/my app';
const topNames = new Set(['bin', 'etc', 'home', 'opt', 'srv', 'tmp', 'usr', 'proj']);
const submitter = (
  variables: Record<string, string>,
  more: Partial<Submitter> = {},
): Submitter => ({
  variables,
  login: { PATH: '/usr/local/bin:/usr/bin:/bin', LANG: 'C', EDITOR: 'vi' },
  loginThere: ['PATH', 'LANG', 'EDITOR'],
  named: {},
  decisions: {},
  roots: [ROOT],
  topNames,
  isOtherPlatform: false,
  ...more,
});
const sent = (variables: Record<string, string>, more: Partial<Submitter> = {}) => {
  const { everywhere, inProject } = filterEnv(submitter(variables, more));
  return { ...everywhere, ...inProject };
};

describe('what goes to another node', () => {
  test.each<Record<string, string>>([
    { DOCKER_HOST: 'unix:///Users/me/.colima/default/docker.sock' },
    { DOCKER_HOST: 'tcp://127.0.0.1:2376', DOCKER_TLS_VERIFY: '1' },
    { DOCKER_HOST: 'unix:///var/run/docker.sock', TESTCONTAINERS_HOST_OVERRIDE: '192.168.106.2' },
    { DOCKER_CONTEXT: 'colima', BUILDX_BUILDER: 'colima' },
    { CONTAINER_HOST: 'ssh://core@localhost:53211/run/podman/podman.sock' },
    { CONTAINER_CONNECTION: 'podman-machine-default' },
  ])('%o leads to an engine of this machine, and is not sent', (variables) => {
    expect(sent(variables)).toEqual({});
  });

  test.each<Record<string, string>>([
    { DOCKER_HOST: 'ssh://me@prod' },
    { DOCKER_HOST: 'tcp://prod:2376', DOCKER_TLS_VERIFY: '1' },
    { TESTCONTAINERS_RYUK_DISABLED: 'true', DOCKER_BUILDKIT: '1' },
  ])('%o holds on any node, and is sent', (variables) => {
    expect(sent(variables)).toEqual(variables);
  });

  test.each<Record<string, string>>([
    { CUDA_VISIBLE_DEVICES: '1' },
    { CUDA_VISIBLE_DEVICES: '0,2' },
    { CUDA_VISIBLE_DEVICES: 'GPU-8932f937' },
    { ROCR_VISIBLE_DEVICES: '1' },
  ])('%o chooses among the GPUs of this machine, and is not sent', (variables) => {
    expect(sent(variables)).toEqual({});
  });

  test.each(['', '-1'])(
    'CUDA_VISIBLE_DEVICES=%s hides the GPUs of any node, and is sent',
    (value) => {
      expect(sent({ CUDA_VISIBLE_DEVICES: value })).toEqual({ CUDA_VISIBLE_DEVICES: value });
    },
  );

  const SECOND_GPU = { CUDA_VISIBLE_DEVICES: '1' };

  test('the index of a GPU is sent by --env', () => {
    expect(sent(SECOND_GPU, { named: SECOND_GPU })).toEqual(SECOND_GPU);
  });

  test('the index of a GPU keeps no command here', () => {
    expect(undecidedVariables(submitter(SECOND_GPU))).toEqual([]);
  });

  test('a notice says how to send the index of a GPU, which only libraries read', () => {
    const isMentioned = (): boolean => false;

    expect(noticesOf(filterEnv(submitter(SECOND_GPU)), isMentioned).notices).toEqual([
      expect.stringMatching(/CUDA_VISIBLE_DEVICES; `--env NAME`/),
    ]);
  });

  test('a variable of the login here is not sent if a skipped file sets it, too', () => {
    const region = { REGION: 'eu-central-1' };
    expect(sent(region, { login: region, ofSkippedFiles: ['REGION'] })).toEqual({});
  });

  test('of the URLs with a password, only those of localhost and of well-known logins are sent', () => {
    const open = {
      LOCAL_URL: `postgres://app:${randomUUID()}@localhost/app`,
      TEST_URL: 'postgres://postgres:postgres@db/app',
    };
    expect(sent({ ...open, DATABASE_URL: `postgres://app:${randomUUID()}@db/app` })).toEqual(open);
  });

  test('a variable that is named like a secret is treated as one, although a skipped file has it', () => {
    const given = submitter({ DB_PASSWORD: 'hunter2hunter2' }, { ofSkippedFiles: ['DB_PASSWORD'] });
    expect(filterEnv(given)).toMatchObject({ secrets: ['DB_PASSWORD'], ofSkippedFiles: [] });
  });

  test('the variables that are sent are those that the session has beyond the logins of both nodes', () => {
    expect(sent({ MODE: 'fast', LANG: 'C', EDITOR: 'emacs', EMPTY: '' })).toEqual({
      MODE: 'fast',
      EDITOR: 'emacs',
      EMPTY: '',
    });
  });

  test.each([
    ['is sent to a node that has none', [], true],
    ["gives way to the node's own", ['https_proxy'], false],
  ])('a proxy of /etc/environment %s', (_, loginThere, isSent) => {
    const login = { https_proxy: 'http://proxy.example:3128' };
    expect(sent(login, { login, ofPam: ['https_proxy'], loginThere })).toEqual(isSent ? login : {});
  });

  test('a variable that a login shell sets is sent if somebody decided so', () => {
    const more = {
      login: { NPM_TOKEN: 'x', MODE: 'slow' },
      loginThere: ['NPM_TOKEN', 'MODE'],
      decisions: { NPM_TOKEN: 'send' },
    } as const;
    expect(sent({ NPM_TOKEN: 'x', MODE: 'slow' }, more)).toEqual({ NPM_TOKEN: 'x' });
  });

  test('no variable is sent that describes a machine, session, terminal or agent', () => {
    const names =
      'XONSH_HISTORY_FILE NU_VERSION HOME DISPLAY SSH_AUTH_SOCK DBUS_SESSION_BUS_ADDRESS XDG_RUNTIME_DIR TMPDIR TMUX CLAUDECODE GIT_INDEX_FILE';
    expect(sent(Object.fromEntries(names.split(' ').map((name) => [name, 'x'])))).toEqual({});
  });

  test.each([
    ['the compiler of the system', 'CC', '/usr/bin/clang'],
    ['a folder of the project', 'PYTHONPATH', `${ROOT}/lib`],
    ['a relative folder', 'PYTHONPATH', 'lib:src'],
    ['a flag with a folder of the project', 'CFLAGS', `-O2 -I${ROOT}/include -I/usr/include/x`],
    ['a web address', 'API', 'https://example.org/home/x'],
    ['what is no path here', 'BASE_PATH', '/api/v1'],
    ['a place on another host', 'BACKUP', 'me@nas:/srv/backup'],
    ['a connection', 'DATABASE_URL', 'postgres://db.example.org:5432/tmp'],
  ])('a variable that is sent may name %s', (_, name, value) => {
    expect(sent({ [name]: value })).toEqual({ [name]: value });
  });

  test.each([
    ['DATA', '/srv/data', '/srv/data'],
    ['DATA', `${ROOT}-old/data`, '/home/me/my'],
    ['UP', `/proj/../srv`, '/proj/../srv'],
    ['OPTIONS', '-Dfile=/tmp/x -q', '/tmp/x'],
    ['CFLAGS', '-I/srv/include', '/srv/include'],
    ['SITE', 'file:///srv/www', '/srv/www'],
    ['JAVA_OPTS', '-cp=/usr/x.jar:/srv/y.jar', '/srv/y.jar'],
  ])('%s=%s is not sent, since it names a place outside of the project', (name, value, path) => {
    const passed = filterEnv(submitter({ [name]: value }));
    expect(passed).toMatchObject({ everywhere: {}, inProject: {}, outside: [{ name, path }] });
    expect(noticesOf(passed).notices.join()).toContain(`${name} (${path})`);
  });

  const OF_TOOLS = { CARGO_HOME: `${ROOT}/.cargo`, GOPATH: '/home/me/go', PYENV_VERSION: '3.11' };

  test('a variable for the store of a tool is sent only if that lies in the project', () => {
    expect(filterEnv(submitter(OF_TOOLS))).toMatchObject({
      everywhere: { PYENV_VERSION: '3.11' },
      inProject: { CARGO_HOME: `${ROOT}/.cargo` },
    });
  });

  test('no notice names the store of a tool outside the project', () => {
    expect(filterEnv(submitter(OF_TOOLS)).outside).toEqual([]);
  });

  const PATH_LISTS = {
    LD_LIBRARY_PATH: `${ROOT}/lib:/srv/lib:/usr/lib/x:own`,
    ONLY_PATH: '/srv/a:/tmp',
  };

  test('of a list of paths, each entry is sent that may go', () => {
    const passed = filterEnv(submitter(PATH_LISTS));
    expect(passed.inProject).toEqual({ LD_LIBRARY_PATH: `${ROOT}/lib:/usr/lib/x:own` });
  });

  test('notices name the first entry that is left out of each list of paths', () => {
    const passed = filterEnv(submitter(PATH_LISTS));
    expect(passed.outside).toEqual([
      { name: 'LD_LIBRARY_PATH', path: '/srv/lib' },
      { name: 'ONLY_PATH', path: '/srv/a' },
    ]);
    expect(noticesOf(passed).notices).toEqual([
      expect.stringMatching(/^variables not sent, .*: ONLY_PATH \(\/srv\/a\); /),
      expect.stringMatching(/^variables sent without .*: LD_LIBRARY_PATH \(\/srv\/lib\); /),
    ]);
  });

  const WITH_SECRETS = submitter(
    {
      NPM_TOKEN: 't',
      AWS_ACCESS_KEY_ID: 'k',
      db_password: 'p',
      TOKENIZERS_PARALLELISM: 'false',
      USE_TOKEN: '1',
    },
    { decisions: { NPM_TOKEN: 'send', db_password: 'skip' } },
  );

  const madeUp = 'madeUp'.repeat(6);

  test.each([
    { name: 'DB_PW', parts: ['hunter2'] },
    { name: 'MAILGUN_SK', parts: ['hush'] },
    { name: 'PAYMENTS', parts: ['sk', 'live', madeUp] },
    { name: 'FORGE', parts: ['ghp', madeUp] },
    { name: 'HEADER', parts: ['Bearer github', 'pat', madeUp] },
  ])('$name is a secret by its name or its value', ({ name, parts }) => {
    expect(filterEnv(submitter({ [name]: parts.join('_') })).secrets).toEqual([name]);
  });

  test.each(['npm_config_ignore_scripts_of_packages', 'hf_datasets', 'task_live_reload_all_pages'])(
    'the value %s is no token',
    (value) => expect(sent({ MODE: value })).toEqual({ MODE: value }),
  );

  test('no secret is sent without consent', () => {
    expect(filterEnv(WITH_SECRETS).everywhere).toEqual({
      NPM_TOKEN: 't',
      TOKENIZERS_PARALLELISM: 'false',
      USE_TOKEN: '1',
    });
  });

  test('a secret that stayed for want of a decision is named whether or not the command fails', () => {
    expect(noticesOf(filterEnv(WITH_SECRETS))).toMatchObject({
      notices: [expect.stringContaining('AWS_ACCESS_KEY_ID')],
      onFailure: [],
    });
  });

  test.each([
    ['ANTHROPIC_API_KEY', {}],
    ['ANTHROPIC_AUTH_TOKEN', {}],
    ['ANTHROPIC_CUSTOM_HEADERS', {}],
    ['CLAUDE_CODE_OAUTH_TOKEN', {}],
    ['OPENAI_API_KEY', {}],
    ['AZURE_OPENAI_API_KEY', {}],
    ['CODEX_API_KEY', {}],
    ['GEMINI_API_KEY', {}],
    ['AWS_SECRET_ACCESS_KEY', { CLAUDE_CODE_USE_BEDROCK: '1' }],
  ])("an agent's %s stays here without a notice", (name, more) => {
    const passed = filterEnv(submitter({ [name]: 'hush', ...more }));
    expect(passed.everywhere).toEqual({});
    expect(noticesOf(passed)).toMatchObject({ notices: [], onFailure: [] });
  });

  test('a variable that the user names is always sent', () => {
    const named = { NPM_TOKEN: 'n', HOME: '/x', DATA: '/srv/data', PATH: '/only' };
    const passed = filterEnv(
      submitter({ NPM_TOKEN: 't', DATA: '/srv/other', PATH: `${ROOT}/bin` }, { named }),
    );
    expect(passed).toMatchObject({ everywhere: named, path: [], outside: [], secrets: [] });
  });

  const TOO_MANY = submitter(
    Object.fromEntries(Array.from({ length: ENV_NAMES_MAX }, (_, at) => [`V${at}`, 'x'])),
    { named: { A: '1' } },
  );

  test('no more variables are sent than a message may have', () => {
    const { everywhere } = filterEnv(TOO_MANY);
    expect(Object.keys(everywhere)).toHaveLength(ENV_NAMES_MAX);
    expect(envSchema.safeParse(everywhere).success).toBe(true);
  });

  test('a notice says that there were too many variables to send', () => {
    expect(noticesOf(filterEnv(TOO_MANY)).notices.join()).toContain('too many');
  });

  test('long values are left out as far as the limit on characters demands', () => {
    const long = 'x'.repeat(ENV_VALUE_CHARS_MAX);
    const values = Object.fromEntries(Array.from({ length: 9 }, (_, at) => [`L${at}`, long]));
    const kept = Object.values(sent({ ...values, M: `${long}x`, S: 'short' }));
    expect(kept).toContain('short');
    expect(kept.join('').length).toBeLessThanOrEqual(PASSED_CHARS_MAX);
  });
});

describe('the variables of the login', () => {
  const ofLogin = (login: Record<string, string>, more: Partial<Submitter> = {}) =>
    filterEnv(submitter(login, { login, ...more }));

  test("a variable of the login is sent unless the node's login sets it", () => {
    const passed = ofLogin({ APP_STRICT: '1', JOBS: '16' }, { loginThere: ['JOBS'] });
    expect(passed.everywhere).toEqual({ APP_STRICT: '1' });
  });

  test.each([
    { name: 'NPM_TOKEN', value: 'hush' },
    { name: 'DATA', value: '/srv/data' },
  ])("the login's $name stays here with a notice", ({ name, value }) => {
    const passed = ofLogin({ [name]: value });
    expect(passed.everywhere).toEqual({});
    expect(noticesOf(passed).notices).toEqual([expect.stringContaining(name)]);
  });

  test("no notice names a secret of the login if the node's login has its own", () => {
    const passed = ofLogin({ NPM_TOKEN: 'hush' }, { loginThere: ['NPM_TOKEN'] });
    expect(noticesOf(passed).notices).toEqual([]);
  });

  test.each([
    ['HOMEBREW_PREFIX', '/opt/homebrew'],
    ['NVM_CD_FLAGS', '-q'],
    ['PYENV_VERSION', '3.11'],
    ['CONDA_SHLVL', '1'],
    ['__ETC_PROFILE_NIX_SOURCED', '1'],
    ['DOCKER_HOST', 'unix:///Users/me/.colima/docker.sock'],
    ['CUDA_VISIBLE_DEVICES', '1'],
    ['PAGER', 'bat'],
    ['https_proxy', 'http://proxy.example.org'],
  ])("the login's %s describes its machine, and is not sent", (name, value) => {
    expect(variablesThere(ofLogin({ [name]: value }), null)).toEqual({ env: {} });
  });

  test.each([
    ['LDFLAGS', '-L/opt/homebrew/lib'],
    ['CC', 'clang'],
    ['RUSTC_WRAPPER', 'sccache'],
    ['DOTNET_ROOT', '/opt/homebrew/opt/dotnet'],
  ])("the login's %s is not sent to another platform", (name, value) => {
    const passed = ofLogin({ [name]: value }, { isOtherPlatform: true });
    expect(variablesThere(passed, null)).toEqual({ env: {} });
  });

  const JAVA = { JAVA_HOME: '/usr/lib/jvm/17' };

  test('a variable of the login that names a place of the system is only offered to the node', () => {
    expect(variablesThere(ofLogin(JAVA), null)).toEqual({ env: {}, env_if_found: JAVA });
  });

  test("the login's variables leave room for those of the session", () => {
    const login = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`A${at}`, 'x']));
    expect(sent({ ...login, MODE: 'fast' }, { login })).toMatchObject({ MODE: 'fast' });
  });
});

describe('PATH there', () => {
  test('PATH there begins with what is in the project, in its order, then what the system has beyond a login', () => {
    const PATH = `/usr/lib/ccache:${ROOT}/node_modules/.bin:/home/me/.nvm/bin:./bin:/usr/bin:${ROOT}/.venv/bin:../up`;
    expect(filterEnv(submitter({ PATH })).path).toEqual([
      `${ROOT}/node_modules/.bin`,
      './bin',
      `${ROOT}/.venv/bin`,
      '/usr/lib/ccache',
    ]);
  });
});

describe('what names the project', () => {
  const variables = { VIRTUAL_ENV: `${ROOT}/.venv`, PATH: `${ROOT}/.venv/bin`, MODE: 'x' };

  test('a variable that names the project names the tree there', () => {
    expect(variablesThere(filterEnv(submitter(variables)), '/tree')).toEqual({
      env: { VIRTUAL_ENV: '/tree/.venv', MODE: 'x' },
      path_first: ['/tree/.venv/bin'],
    });
  });

  test('a variable that names the project stays as it is if there is no tree', () => {
    const { env } = variablesThere(filterEnv(submitter(variables)), null);
    expect(env['VIRTUAL_ENV']).toBe(`${ROOT}/.venv`);
  });

  const VALUES = [
    { value: '/a', inTree: '/t' },
    { value: '/a/b:/x:/a', inTree: '/t/b:/x:/t' },
    { value: '-I/a/i -L/link/a', inTree: '-I/t/i -L/t' },
    { value: '/ab:/x/a:https://h/a', inTree: '/ab:/x/a:https://h/a' },
  ];

  test.each(VALUES)('in a tree, the value $value becomes $inTree', ({ value, inTree }) => {
    expect(translatePaths(value, ['/a', '/link/a'], '/t')).toBe(inTree);
  });

  test.each(VALUES)("in a tree at the project's own path, the value $value stays", ({ value }) => {
    expect(translatePaths(value, ['/a'], '/a')).toBe(value);
  });
});
