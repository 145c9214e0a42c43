import { describe, expect, test } from 'vitest';
import type { JobId } from '../../../../src/util/ids.ts';
import {
  environmentHere,
  jobEnvironment,
  reportOfLogin,
} from '../../../../src/commands/environment/job-environment.ts';

const JOB = '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId;
const login = { env: { HOME: '/home/u', PATH: '/usr/bin' } };
const hijacks = {
  PATH: '/tmp/evil',
  LD_PRELOAD: '/tmp/evil.so',
  BASH_ENV: '/tmp/evil',
  GIT_CONFIG_COUNT: '1',
  NODE_OPTIONS: '--require=/tmp/evil.js',
  HOME: '/tmp/evil',
};
type Rules = Parameters<typeof jobEnvironment>[3];
const PLACE = { job: JOB, home: null };
const environmentWith = (env: Record<string, string>, mode: Rules['mode'], envAllow: string[]) =>
  jobEnvironment(login, { env }, PLACE, { mode, env_allow: envAllow });

describe('the environment of a job of another node', () => {
  test.each([
    ["a submitter's LANG replaces the whole locale of the node's login", { LANG: 'C' }, false],
    ["a job without a LANG keeps the locale of the node's login", {}, true],
  ])('%s', (_, env, isKept) => {
    const locale = { LANG: 'de_DE.UTF-8', LC_ALL: 'de_DE.UTF-8', LANGUAGE: 'de' };
    const found = jobEnvironment({ env: locale }, { env }, PLACE, {
      mode: 'shell',
      env_allow: ['*'],
    });
    expect(found).toEqual({ ...(isKept ? locale : env), MESHWORK_JOB_ID: JOB });
  });

  test("a node does not keep an origin from sending the LANGUAGE that replaces the node's", () => {
    expect(reportOfLogin({ env: { LANGUAGE: 'de', EDITOR: 'vi' } }).login_names).toEqual([
      'EDITOR',
    ]);
  });

  test('where a list of commands decides, `*` lets no variable pass that could change what they run', () => {
    const env = environmentWith({ ...hijacks, LANG: 'C', LC_ALL: 'C', CI: '1' }, 'commands', ['*']);
    expect(env).toEqual({ ...login.env, LANG: 'C', LC_ALL: 'C', CI: '1', MESHWORK_JOB_ID: JOB });
  });

  test('where a list of commands decides, a submitter may set the variables that env_allow names', () => {
    expect(environmentWith(hijacks, 'commands', ['BASH_*', 'PATH'])).toMatchObject({
      PATH: '/tmp/evil',
      BASH_ENV: '/tmp/evil',
    });
  });

  test('where a list of commands decides, a variable that env_allow does not name is not set', () => {
    expect(environmentWith(hijacks, 'commands', ['BASH_*'])['LD_PRELOAD']).toBeUndefined();
  });

  test('where a shell may do anything, `*` lets every variable pass', () => {
    expect(environmentWith(hijacks, 'shell', ['*'])).toEqual({ ...hijacks, MESHWORK_JOB_ID: JOB });
  });

  test('where a shell may do anything, a pattern lets only its variables pass', () => {
    expect(environmentWith(hijacks, 'shell', ['LD_*'])).toEqual({
      ...login.env,
      LD_PRELOAD: '/tmp/evil.so',
      MESHWORK_JOB_ID: JOB,
    });
  });

  test.each<{ mode: Rules['mode']; allowed: string; path: string }>([
    { mode: 'shell', allowed: '*', path: '/tree/bin:/usr/bin' },
    { mode: 'commands', allowed: 'PATH', path: '/tree/bin:/usr/bin' },
    { mode: 'commands', allowed: '*', path: '/usr/bin' },
    { mode: 'shell', allowed: 'LANG', path: '/usr/bin' },
  ])(
    "a submitter's entries make the PATH $path in the mode $mode, where it may set $allowed",
    ({ mode, allowed, path }) => {
      const spec = { env: {}, path_first: ['/tree/bin', '/usr/bin'] };
      const env = jobEnvironment(login, spec, PLACE, { mode, env_allow: [allowed] });
      expect(env['PATH']).toBe(path);
    },
  );

  test('nothing of meshwork itself is set by a submitter', () => {
    const env = environmentWith({ MESHWORK_JOB_ID: 'x', MESHWORK_HOME: '/tmp' }, 'shell', [
      '*',
      'MESHWORK_HOME',
    ]);
    expect(env).toEqual({ ...login.env, MESHWORK_JOB_ID: JOB });
  });
});

describe('the environment of a job where it was submitted', () => {
  const shell = {
    PATH: '/proj/.venv/bin:/usr/bin',
    TOKEN: 't',
    'BASH_FUNC_f%%': '() { :; }',
    _: '/usr/bin/meshwork',
  };
  const place = { job: JOB, cwd: '/proj', home: null };

  test("the environment of a job where it was submitted is the submitter's without `_`, with the named variables on top", () => {
    const { _: _program, ...own } = shell;
    const env = environmentHere({ ...shell, PWD: '/proj' }, { env: { TOKEN: 'named' } }, place);
    expect(env).toEqual({ ...own, TOKEN: 'named', PWD: '/proj', MESHWORK_JOB_ID: JOB });
  });

  test('the environment of a job where it was submitted has of the MESHWORK variables only its own id and home', () => {
    const client = { MESHWORK_JOB_ID: 'outer', MESHWORK_HOME: '/other', MESHWORK_DEBUG: '1' };
    expect(environmentHere(client, { env: {} }, { ...place, home: '/home' })).toEqual({
      PWD: '/proj',
      MESHWORK_JOB_ID: JOB,
      MESHWORK_HOME: '/home',
    });
  });
});

test('no function comes in among the variables with odd names', () => {
  const spec = { env: {}, odd_env: { 'a.b': '1', 'BASH_FUNC_make%%': '() { :; }' } };
  const env = jobEnvironment(login, spec, PLACE, { mode: 'shell', env_allow: ['*'] });
  expect(env).toEqual({ ...login.env, 'a.b': '1', MESHWORK_JOB_ID: JOB });
});
