import { describe, expect, it } from 'vitest';
import {
  decodeCallFrame,
  encodeCallFrame,
  NO_BYTES,
} from '../../../src/sync/endpoint/call-frame.ts';
import { addressedCallSchema } from '../../../src/protocol/sync/tree-calls.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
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
