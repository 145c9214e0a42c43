import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  decodeCallFrame,
  encodeCallFrame,
  NO_BYTES,
} from '../../../src/sync/endpoint/call-frame.ts';
import { inheritedSecretDecisions } from '../../../src/sync/trees/sent-secrets.ts';
import { addressedCallSchema } from '../../../src/protocol/sync/tree-calls.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { randomKey } from '../../fixtures/random-key.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/** What can go wrong between `secrets skip` and the removal of the file from a tree. */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const ignored = { bytesMax: 1e8, filesMax: 1000 };

/** A project whose `.env` was sent, changed by a job, and then skipped. */
async function afterSkip(): Promise<{ mesh: RoundTrips; root: string; home: string }> {
  const home = temporaryFolder();
  const root = temporaryFolder();
  const mesh = new RoundTrips(home);
  sh(root, 'git init -q; echo .env > .gitignore; echo TOKEN=1 > .env');
  mesh.secrets = { '.env': 'send' };
  await mesh.run(root, 'echo B=2 >> .env', { ignored });
  mesh.secrets = { '.env': 'skip' };
  return { mesh, root, home };
}

const refusingToPlace: RoundTrips['link'] = async (call, serve) => {
  const { op } = addressedCallSchema.parse(decodeCallFrame(call).value).call;
  if (op !== 'place') return serve(call);
  return encodeCallFrame({ value: { value: ['EPERM'] }, body: NO_BYTES, mayCompress: false });
};

describe.runIf(thorough)('a skipped secret', () => {
  it('a skipped secret that cannot be removed keeps commands from starting, until it is gone', async () => {
    const { mesh, root } = await afterSkip();
    const { link } = mesh;
    mesh.link = refusingToPlace;
    await expect(mesh.begin(root, { ignored })).rejects.toThrow(/\.env .*EPERM.*nothing was run/);

    mesh.link = link;
    mesh.restart();
    await mesh.releaseAll();
    expect((await mesh.run(root, 'cat .env', { ignored })).stdout).toBe('');
  });

  it('a skipped secret is removed although release 1.1.0 has sent it, which kept no record', async () => {
    const { mesh, root, home } = await afterSkip();
    const forget = `rm secrets; sed 's/,"hasRecordOfSecrets":true//g' facts > old; mv old facts`;
    expect(
      sh(home, `set -e; cd "$(find origin/ -path '*/agreed/*' -prune)"; ${forget}`).status,
    ).toBe(0);
    mesh.restart();
    expect((await mesh.run(root, 'cat .env', { ignored })).stdout).toBe('');
  });
});

it.runIf(thorough)(
  'a copy of a tracked example travels until it gains a key, and is then taken out of the tree',
  async () => {
    const root = temporaryFolder();
    const mesh = new RoundTrips(temporaryFolder());
    sh(
      root,
      'git init -q; echo .env > .gitignore; echo KEY= > .env.example; git add -A; cp .env.example .env',
    );
    expect((await mesh.run(root, 'cat .env', { ignored })).stdout).toBe('KEY=\n');

    sh(root, 'echo REAL=1 >> .env');
    expect((await mesh.run(root, 'cat .env', { ignored })).stdout).toBe('');
    expect(sh(root, 'cat .env').stdout).toBe('KEY=\nREAL=1\n');
  },
);

describe('a secret that is known by its content', () => {
  const writeToken = (path: string): string => `echo token=${randomKey()} > ${path}`;

  function newProject(setUp = 'true'): { mesh: RoundTrips; root: string; home: string } {
    const home = temporaryFolder();
    const root = temporaryFolder();
    sh(
      root,
      `git init -q; echo '*.cfg' > .gitignore; mkdir app; touch app/a; git add -A; ${setUp}`,
    );
    return { mesh: new RoundTrips(home), root, home };
  }
  const isSent = async (mesh: RoundTrips, root: string, path: string): Promise<boolean> =>
    (await mesh.run(root, `test -e ${path}`, { ignored, node: 'second' })).status === 0;

  it('the copy of a file that has gained a token is taken out of the tree', async () => {
    const { mesh, root } = newProject('echo plain > a.cfg');
    expect(await isSent(mesh, root, 'a.cfg')).toBe(true);
    sh(root, writeToken('a.cfg'));
    expect(await isSent(mesh, root, 'a.cfg')).toBe(false);
  });

  it.each([{ ignored }, { outputs: ['a.cfg'] }])(
    "a job's output with a token comes home and travels on, with %j",
    async (options) => {
      const { mesh, root } = newProject();
      await mesh.run(root, writeToken('a.cfg'), options);
      mesh.restart();
      expect(await isSent(mesh, root, 'a.cfg')).toBe(true);
    },
  );

  it("a job's output is searched once the user has edited it", async () => {
    const { mesh, root } = newProject();
    await mesh.run(root, 'echo plain > a.cfg', { ignored });
    sh(root, writeToken('a.cfg'));
    expect(await isSent(mesh, root, 'a.cfg')).toBe(false);
  });

  it('a secret stays one after a job has renewed its token', async () => {
    const { mesh, root } = newProject(writeToken('a.cfg'));
    mesh.secrets = { 'a.cfg': 'send' };
    await mesh.run(root, writeToken('a.cfg'), { ignored });
    mesh.secrets = {};
    expect(await isSent(mesh, root, 'a.cfg')).toBe(false);
  });

  it('a command there may send on a secret that was sent to it', async () => {
    const { mesh, root, home } = newProject(writeToken('a.cfg'));
    mesh.secrets = { 'a.cfg': 'send' };
    const { tree } = await mesh.run(root, 'true', { ignored });
    expect(inheritedSecretDecisions(join(home, 'executor'), tree)).toEqual({ 'a.cfg': 'send' });
  });

  it('a secret moves with a folder that a job renames', async () => {
    const { mesh, root } = newProject(writeToken('app/a.cfg'));
    await mesh.run(root, 'mv app web', { ignored });
    expect(sh(root, 'ls web').stdout).toBe('a\na.cfg\n');
  });

  it.each(['echo app/ >> .gitignore', 'echo > .gitignore'])(
    'a job does not get a secret by `%s`',
    async (line) => {
      const { mesh, root } = newProject(writeToken('app/a.cfg'));
      await mesh.run(root, line, { ignored });
      expect(await isSent(mesh, root, 'app/a.cfg')).toBe(false);
    },
  );

  it('a job does not get a later secret by adding its path to the index', async () => {
    const { mesh, root } = newProject();
    await mesh.run(root, 'echo plain > a.cfg; git add -f a.cfg', { ignored });
    sh(root, writeToken('a.cfg'));
    expect(await isSent(mesh, root, 'a.cfg')).toBe(false);
  });
});
