import { describe, expect, test } from 'vitest';
import type { JobId } from '../../../../src/util/ids.ts';
import {
  environmentHere,
  jobEnvironment,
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
const of = (env: Record<string, string>, commandsOnly: boolean, allow: string[]) =>
  jobEnvironment(
    login,
    { env },
    { job: JOB, home: null },
    { mode: commandsOnly ? 'commands' : 'shell', env_allow: allow },
  );

describe('the environment of a job of another node', () => {
  test("where a list of commands decides, a submitter's variables make none of them another", () => {
    const env = of({ ...hijacks, LANG: 'C', LC_ALL: 'C', CI: '1' }, true, ['*']);
    expect(env).toEqual({ ...login.env, LANG: 'C', LC_ALL: 'C', CI: '1', MESHWORK_JOB_ID: JOB });
    expect(of(hijacks, true, ['BASH_*', 'PATH'])).toMatchObject({
      PATH: '/tmp/evil',
      BASH_ENV: '/tmp/evil',
    });
    expect(of(hijacks, true, ['BASH_*'])['LD_PRELOAD']).toBeUndefined();
  });

  test('where a shell may do anything, all that is allowed is passed on', () => {
    expect(of(hijacks, false, ['*'])).toEqual({ ...hijacks, MESHWORK_JOB_ID: JOB });
    expect(of(hijacks, false, ['LD_*'])).toEqual({
      ...login.env,
      LD_PRELOAD: '/tmp/evil.so',
      MESHWORK_JOB_ID: JOB,
    });
  });

  test("entries of the submitter's PATH go before those of the login, where it may set PATH", () => {
    const spec = { env: {}, path_first: ['/tree/bin', '/usr/bin'] };
    const pathWith = (mode: 'shell' | 'commands', allow: string[]) =>
      jobEnvironment(login, spec, { job: JOB, home: null }, { mode, env_allow: allow })['PATH'];
    expect(pathWith('shell', ['*'])).toBe('/tree/bin:/usr/bin');
    expect(pathWith('commands', ['PATH'])).toBe('/tree/bin:/usr/bin');
    expect(pathWith('commands', ['*'])).toBe('/usr/bin');
    expect(pathWith('shell', ['LANG'])).toBe('/usr/bin');
  });

  test('nothing of meshwork itself is set by a submitter', () => {
    const env = of({ MESHWORK_JOB_ID: 'x', MESHWORK_HOME: '/tmp' }, false, ['*', 'MESHWORK_HOME']);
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

  test("the environment of a job where it was submitted is the submitter's, whole, and what the submitter names", () => {
    const { _: _program, ...own } = shell;
    const env = environmentHere({ ...shell, PWD: '/proj' }, { env: { TOKEN: 'named' } }, place);
    expect(env).toEqual({ ...own, TOKEN: 'named', PWD: '/proj', MESHWORK_JOB_ID: JOB });
  });

  test('the environment of a job where it was submitted tells of meshwork what a command within the job needs, and nothing else', () => {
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
  const env = jobEnvironment(
    login,
    spec,
    { job: JOB, home: null },
    { mode: 'shell', env_allow: ['*'] },
  );
  expect(env).toEqual({ ...login.env, 'a.b': '1', MESHWORK_JOB_ID: JOB });
});
