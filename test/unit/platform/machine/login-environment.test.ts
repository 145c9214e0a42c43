import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  currentUser,
  type ExecUser,
  parsePasswd,
  resolveExecUser,
} from '../../../../src/platform/machine/exec-user.ts';
import {
  captureLoginEnvironment,
  joinPaths,
} from '../../../../src/platform/machine/login-environment.ts';
import {
  hasAccountsHome,
  pamVariables,
  withSession,
} from '../../../../src/platform/machine/login-variables.ts';
import { IS_RUN_AS_MAC } from '../../../fixtures/machine-needs.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

function userWith(home: string, shell: string): ExecUser {
  return { ...currentUser(process.env), home, shell };
}

describe('the login environment', () => {
  async function loginWithProfile() {
    const home = folder();
    writeTree(home, {
      '.profile': [
        'echo welcome',
        'export FROM_PROFILE="two',
        'lines=é"',
        'export PATH="$HOME/bin:/usr/bin:/bin"',
        'export MESHWORK_TOKEN=secret OLDPWD=/x',
      ].join('\n'),
    });
    const login = await captureLoginEnvironment({
      user: userWith(home, '/bin/sh'),
      root: folder(),
      daemonEnv: { SECRET: 's', PATH: `/usr/bin:/opt/more/bin`, LANG: 'C.UTF-8' },
      timeoutMs: 60_000,
    });
    return { home, login };
  }

  it('the login environment is what the login shell sets', async () => {
    const { home, login } = await loginWithProfile();
    expect(login.warning).toBeNull();
    expect(login.home).toBe(home);
    expect(login.env).toMatchObject({ FROM_PROFILE: 'two\nlines=é', HOME: home, LANG: 'C.UTF-8' });
  });

  it("the PATH of the login environment ends with the folders that only the daemon's PATH has", async () => {
    const { home, login } = await loginWithProfile();
    expect(login.env['PATH']).toBe(`${home}/bin:/usr/bin:/bin:/opt/more/bin`);
  });

  it("the login environment has neither secrets nor the variables of a shell's own bookkeeping", async () => {
    const { login } = await loginWithProfile();
    for (const name of ['SECRET', 'MESHWORK_TOKEN', '_', 'SHLVL', 'PWD', 'OLDPWD']) {
      expect(login.env).not.toHaveProperty(name);
    }
  });

  // On macOS this rests on /bin/sh being bash, which an imitated Mac's is not.
  it.skipIf(IS_RUN_AS_MAC)(
    'the login environment is read from a shell that has no POSIX syntax, such as Nushell',
    async () => {
      const home = folder();
      // As Nushell does: of `a; b` only b is seen. Its quotes hold anything, and its one command is
      // found by its path.
      const shell = writeScript(
        join(home, 'nu'),
        'while [ "$1" != -c ]; do shift; done',
        `case "$(echo "$2" | sed "s/'[^']*'//")" in *[\\;\\&\\|\\$]*) exit 0 ;; /*) ;; *) exit 1 ;; esac`,
        'export FROM_CONFIG="a b"',
        'eval "exec /usr/bin/env BASH_FUNC_module%%=function $2"',
      );
      const login = await captureLoginEnvironment({
        user: userWith(home, shell),
        root: folder(),
        daemonEnv: {},
        timeoutMs: 60_000,
      });
      expect(login.warning).toBeNull();
      expect(login.env).toMatchObject({ FROM_CONFIG: 'a b', 'BASH_FUNC_module%%': 'function' });
    },
  );

  it.for<[string, Record<string, string>]>([
    ['bash', { '.profile': 'export SEEN=login' }],
    ['zsh', { '.zprofile': 'export SEEN=login' }],
    ['ksh', { '.profile': 'export SEEN=login' }],
    ['tcsh', { '.login': 'setenv SEEN login' }],
    ['fish', { '.config/fish/config.fish': 'status is-login; and set -gx SEEN login' }],
    ['nu', { '.config/nushell/login.nu': "$env.SEEN = 'login'" }],
    ['xonsh', { '.xonshrc': "$SEEN = 'login' if $XONSH_LOGIN else 'no'" }],
  ])(
    'the login environment is that of %s as a login shell, where it is installed',
    async ([name, files], { skip }) => {
      const shell = (process.env['PATH'] ?? '')
        .split(':')
        .map((path) => join(path, name))
        .find(existsSync);
      if (shell === undefined) return skip(`${name} is not installed`);
      const home = folder();
      writeTree(home, files);
      const login = await captureLoginEnvironment({
        user: userWith(home, shell),
        root: folder(),
        daemonEnv: {},
        timeoutMs: 60_000,
      });
      expect(login).toMatchObject({ warning: null, env: { SEEN: 'login', HOME: home } });
    },
  );

  it.for(['zsh', 'fish', 'tcsh'])(
    'the login environment is that of %s where the profile ends by starting that shell',
    async (name, { skip }) => {
      if (lacks(name)) return skip(`${name} is not installed`);
      const home = folder();
      writeTree(home, {
        '.profile': `exec ${name} -l\n`,
        '.zprofile': 'export SEEN=zsh\n',
        '.config/fish/config.fish': 'set -gx SEEN fish\n',
        '.login': 'setenv SEEN tcsh\n',
      });
      const login = await captureLoginEnvironment({
        user: userWith(home, '/bin/bash'),
        root: folder(),
        daemonEnv: {},
        timeoutMs: 60_000,
      });
      expect(login).toMatchObject({ warning: null, env: { SEEN: name } });
    },
  );

  it.each([
    ['hangs', 'sleep 96', 'did not end within', 400],
    ['fails', 'exit 7', 'ended with 7', 60_000],
    ['prints without end', 'yes', 'printed more than', 60_000],
  ])(
    'the login environment is a minimal one where the shell %s',
    async (_, line, why, timeoutMs) => {
      const home = folder();
      const shell = writeScript(join(home, 'shell'), line);
      const login = await captureLoginEnvironment({
        user: userWith(home, shell),
        root: folder(),
        daemonEnv: { PATH: '/opt/x:/usr/bin' },
        timeoutMs,
      });
      expect(login.warning).toContain(why);
      expect(login.warning).toContain(shell);
      expect(login.env).toMatchObject({ HOME: home, SHELL: shell, LANG: 'C.UTF-8' });
      expect(login.env['PATH']).toMatch(/^\/usr\/local\/sbin:.*:\/bin:\/opt\/x$/);
    },
  );

  it.each(['/usr/sbin/nologin', '/no/such/shell'])(
    'the login environment uses /bin/sh for %s',
    async (shell) => {
      const login = await captureLoginEnvironment({
        user: userWith('/nonexistent', shell),
        root: folder(),
        daemonEnv: {},
        timeoutMs: 60_000,
      });
      expect(login.warning).toBeNull();
      expect(login.env['SHELL']).toBe('/bin/sh');
    },
  );

  it('the login environment gives another user nothing of the PATH of the daemon', async () => {
    const home = folder();
    const user = { ...userWith(home, '/bin/sh'), own: false };
    const login = await captureLoginEnvironment({
      user,
      root: folder(),
      daemonEnv: { PATH: '/root/bin' },
    });
    expect(login.env['PATH']).not.toContain('/root/bin');
  });

  it('the login environment joins paths without duplicates and without relative entries', () => {
    expect(joinPaths('/a:.:/b', '/b::/c:bin')).toBe('/a:/b:/c');
  });
});

describe('what PAM gives a login', () => {
  const { uid } = currentUser(process.env);
  const RUNTIME = `run/user/${uid}`;

  async function loginAt(files: Record<string, string>, isForCluster = false) {
    const root = folder();
    writeTree(root, files);
    const user = userWith(root, '/bin/sh');
    const options = { user, daemonEnv: {}, timeoutMs: 60_000, root, isForCluster };
    return { root, login: await captureLoginEnvironment(options) };
  }

  // These are the values that a login by ssh has on Debian 13.
  it.each([
    ['  export A="two words"', { A: 'two words' }],
    ["A='single'", { A: 'single' }],
    ['# A=x', {}],
    ['A="a # b"', { A: 'a ' }],
    ['A=$HOME/x', { A: '$HOME/x' }],
    ['A="a"b"c"', { A: 'a"b"c' }],
    ['A=x"y"', { A: 'x"y"' }],
    ['A=one\\\ntwo', { A: 'onetwo' }],
    ['A=\nB=a=b', { A: '', B: 'a=b' }],
    ['A = x\nB-2=x', {}],
    ['A=gone\nA', {}],
  ])('%j in /etc/environment is read as pam_env reads it', (text, variables) => {
    const root = folder();
    writeTree(root, { 'etc/environment': `${text}\n` });
    expect(pamVariables(root)).toEqual(variables);
  });

  it('a profile sees /etc/environment and the runtime folder, and has the last word', async () => {
    const { root, login } = await loginAt({
      'etc/environment': 'KEPT=system\nCHANGED=system\n',
      [`${RUNTIME}/bus`]: '',
      '.profile': 'export CHANGED="$CHANGED:$XDG_RUNTIME_DIR"',
    });
    expect(login.env).toMatchObject({ KEPT: 'system', CHANGED: `system:${join(root, RUNTIME)}` });
  });

  it('a variable counts as one of PAM only if no profile has changed it, and PATH never does', async () => {
    const { login } = await loginAt({
      'etc/environment': 'KEPT=system\nCHANGED=system\nPATH=/usr/bin:/bin\n',
      '.profile': 'export CHANGED=profile PATH=/usr/bin:/bin',
    });
    expect(login.ofPam).toEqual(['KEPT']);
  });

  it('/etc/default/locale wins over /etc/environment', async () => {
    const { login } = await loginAt({
      'etc/environment': 'LANG=C',
      'etc/default/locale': 'LANG=POSIX',
    });
    expect(login.env['LANG']).toBe('POSIX');
  });

  it('a job gets the runtime folder and the bus that have come since the daemon started', async () => {
    const { root, login } = await loginAt({});
    writeTree(root, { [`${RUNTIME}/bus`]: '' });
    expect(withSession(login)).toMatchObject({
      XDG_RUNTIME_DIR: join(root, RUNTIME),
      DBUS_SESSION_BUS_ADDRESS: `unix:path=${join(root, RUNTIME, 'bus')}`,
    });
  });

  it('a job gets no runtime folder that has gone since the daemon started', async () => {
    const { root, login } = await loginAt({ [`${RUNTIME}/bus`]: '' });
    rmSync(join(root, RUNTIME), { recursive: true });
    expect(Object.values(withSession(login)).join(' ')).not.toContain(join(root, RUNTIME));
  });

  it('the commands of a cluster get no runtime folder of this host', async () => {
    const { login } = await loginAt({ [`${RUNTIME}/bus`]: '' }, true);
    expect(withSession(login)).not.toHaveProperty('XDG_RUNTIME_DIR');
  });

  it("a daemon with another HOME than its account's, as in tests, stands apart from the machine", () => {
    expect(hasAccountsHome({ HOME: folder() })).toBe(false);
  });
});

describe('exec.user', () => {
  it('exec.user reads passwd(5)', () => {
    const text =
      '# comment\nroot:x:0:0:root:/root:/bin/bash\nci:x:1001:1002::/srv/ci:\nbad:x:a:b::/:\n';
    expect(parsePasswd(text, 'ci')).toEqual({
      name: 'ci',
      uid: 1001,
      gid: 1002,
      home: '/srv/ci',
      shell: '/bin/sh',
    });
    expect(parsePasswd(text, 'bad')).toBeNull();
    expect(parsePasswd(text, 'nobody')).toBeNull();
  });

  it('exec.user is the own user by default, whose HOME counts', async () => {
    expect(await resolveExecUser('', { HOME: '/elsewhere' })).toMatchObject({
      own: true,
      home: '/elsewhere',
    });
  });

  it.each(['no-such-account-here', '-G', 'a b', '../x'])(
    'exec.user refuses %j, naming it',
    async (name) => {
      await expect(resolveExecUser(name, {})).rejects.toMatchObject({
        code: 'bad_config',
        message: expect.stringContaining(`exec.user "${name}"`),
      });
    },
  );

  it.skipIf(lacks('Linux'))(
    'exec.user may name another account only if the daemon runs as root',
    async () => {
      const name = currentUser(process.env).name === 'nobody' ? 'daemon' : 'nobody';
      const asked = resolveExecUser(name, {});
      if (process.getuid?.() === 0)
        await expect(asked).resolves.toMatchObject({ name, own: false });
      else await expect(asked).rejects.toThrow('needs a daemon that runs as root');
    },
  );

  it.skipIf(lacks('Linux', 'root'))(
    'without setpriv in the PATH, exec.user may name only an account with one group',
    async () => {
      const { gid } = await resolveExecUser('nobody', {});
      // The last argument stands in for `id -G`.
      const inOneGroup = resolveExecUser('nobody', {}, () => Promise.resolve(`${gid}\n`));
      await expect(inOneGroup).resolves.toMatchObject({ groups: [gid] });
      const inTwo = resolveExecUser('nobody', {}, () => Promise.resolve(`${gid} 12345\n`));
      await expect(inTwo).rejects.toThrow(
        /^exec.user "nobody" is in several groups.*setpriv.*as that user/,
      );
    },
  );

  it.skipIf(lacks('Linux', 'root'))(
    'exec.user refuses an account whose groups are unknown',
    async () => {
      const withoutAnswer = resolveExecUser('nobody', {}, () => Promise.resolve(null));
      await expect(withoutAnswer).rejects.toThrow('`id -G nobody` has failed');
    },
  );
});
