import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterEach, expect, it, vi } from 'vitest';
import type { DialFailure } from '../../../../src/mesh/transport/link-interface.ts';
import { openSshPipe } from '../../../../src/mesh/transport/ssh-pipe.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
afterEach(() => void vi.unstubAllEnvs());

/** The first bytes of a TLS handshake, and later ones that look like such a beginning. */
const TLS = '\u0016\u0003\u0003 first \u0016\u0003\u0003 second';

/** Sends TLS through an `ssh` that is this script. */
async function throughSsh(...script: string[]) {
  const bin = folder();
  writeScript(join(bin, 'ssh'), ...script);
  vi.stubEnv('PATH', `${bin}:${process.env['PATH']}`);

  let onEnd: (failure: DialFailure) => void = () => undefined;
  const failure = new Promise<DialFailure>((resolve) => (onEnd = resolve));
  const { stream } = openSshPipe({ host: 'box', port: 0, ssh: true }, undefined, onEnd);
  stream.end(TLS);
  return { answer: (await buffer(stream)).toString(), failure: await failure };
}

it.each([
  { what: 'a line', greeting: 'echo Welcome' },
  { what: 'colours without a newline', greeting: String.raw`printf '\033[32mWelcome\033[0m'` },
  { what: 'more than a pipe holds', greeting: 'seq 50000' },
])('a link through ssh skips $what before TLS', async ({ greeting }) => {
  expect((await throughSsh(greeting, 'exec cat')).answer).toBe(TLS);
});

it('a link through ssh finds a beginning of TLS that arrives in pieces', async () => {
  const firstByte = 'printf Welcome; dd bs=1 count=1 2>/dev/null';
  expect((await throughSsh(firstByte, 'sleep 0.1', 'exec cat')).answer).toBe(TLS);
});

it('a link through ssh that never begins says what the login has printed', async () => {
  const { failure } = await throughSsh('cat >/dev/null', 'echo This account has expired', 'exit 1');
  expect(failure.message).toContain('This account has expired');
});

it.skipIf(lacks('zsh'))(
  'a link finds a meshwork that only a login has, whose profile ends in `exec zsh -l`',
  async () => {
    const home = folder();
    writeScript(join(home, 'tools/meshwork'), 'exec cat');
    writeTree(home, { '.profile': 'exec zsh -l\n', '.zprofile': 'PATH=$HOME/tools:$PATH\n' });

    // The line looks in the folders of installers first, where this machine may have a meshwork.
    const { answer } = await throughSsh(
      'for line; do :; done',
      String.raw`line=$(printf %s "$line" | sed 's,:/usr/local/bin:/opt/homebrew/bin,,')`,
      `cd '${home}' && HOME='${home}' SHELL=/bin/bash PATH=/usr/bin:/bin exec sh -c "$line"`,
    );
    expect(answer).toBe(TLS);
  },
);
