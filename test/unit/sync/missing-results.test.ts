/** An exit code of 0 does not stand without a renewed secret, or without what lies below a link. */
import { describe, expect, it } from 'vitest';
import { BUILD, type PlayedProject } from '../../fixtures/played-project.ts';
import { RoundsInProcess } from '../../fixtures/rounds-mesh.ts';

const nodes = new RoundsInProcess();

describe('a secret that a command makes', () => {
  const FILES = { '.gitignore': 'dev.*\n' };
  const makePair = (word: string): string =>
    `printf -- '-----BEGIN PRIVATE KEY-----\\n${word}\\n' > dev.key; echo ${word} > dev.crt`;

  async function projectWithKey(): Promise<PlayedProject> {
    const p = await nodes.project(FILES);
    await p.here.only(makePair('old'));
    return p;
  }

  it('a key that is new here comes home', async () => {
    const p = await nodes.project(FILES);
    expect(await p.play('n1', makePair('new'))).toMatchObject({ success: true });
    expect(p.text('dev.key')).toContain('new');
  });

  it('what a job has made in an ignored folder `secrets` is renewed, and reaches another node', async () => {
    const p = await nodes.project({ '.gitignore': 'secrets\n' });
    await p.play('n1', 'mkdir secrets; echo old > secrets/jwks.json');
    expect(await p.play('n1', 'echo new > secrets/jwks.json')).toMatchObject({ success: true });
    expect(await p.play('n2', 'grep -q new secrets/jwks.json')).toMatchObject({ success: true });
  });

  it('what the user writes over such a file stays here', async () => {
    const p = await nodes.project({ '.gitignore': 'secrets\n' });
    await p.play('n1', 'mkdir secrets; echo old > secrets/jwks.json');
    await p.here.only('echo own > secrets/jwks.json');
    expect(await p.play('n2', 'test ! -e secrets/jwks.json')).toMatchObject({ success: true });
  });

  it('a script that renews a key leaves the one here, fails, and names --out', async () => {
    const p = await projectWithKey();
    expect(await p.play('n1', makePair('new'))).toMatchObject({
      return_code: 0,
      error: { code: 'incomplete', message: expect.stringContaining('--out dev.key') },
    });
    expect(p.text('dev.key')).toContain('old');
  });

  it('a script that renews a key succeeds if --out names it', async () => {
    const p = await projectWithKey();
    const ran = await p.play('n1', makePair('new'), { sync: { outputs: ['dev.key'] } });
    expect(ran.success).toBe(true);
    expect(p.text('dev.key')).toContain('new');
  });

  it('a build that makes a key of its own succeeds', async () => {
    const p = await projectWithKey();
    expect(await p.play('n1', makePair('new'), BUILD)).toMatchObject({ success: true });
  });

  it('a script does not fail for a key that an earlier one has left there', async () => {
    const p = await projectWithKey();
    await p.play('n1', makePair('new'));
    await p.nextStep();
    expect(await p.play('n1', 'true')).toMatchObject({ success: true });
  });
});

describe('an ignored link that leads out of the project', () => {
  const writeBelow = (link: string): string => `mkdir -p ${link}; echo 42 > ${link}/score`;

  async function projectWithLink(link: string, files = {}): Promise<PlayedProject> {
    const p = await nodes.project({ '.gitignore': `${link}\n`, ...files });
    await p.here.only(`mkdir ../bigdisk; ln -s ../bigdisk ${link}`);
    return p;
  }

  it('a script reads through an absolute link if `--sync` sends its folder, as a refusal advises', async () => {
    const p = await nodes.project({ '.gitignore': 'data\n' });
    await p.here.only('mkdir ../rows; echo 1 > ../rows/a; ln -s "$(cd ../rows; pwd -P)" data');
    const sync = { root: `${p.root}/../rows` };
    expect(await p.play('n1', 'test -s data/a', { sync })).toMatchObject({ success: true });
  });

  it('a script that writes below an ignored link fails, and is told how to get a copy', async () => {
    const p = await projectWithLink('results');
    expect(await p.play('n1', writeBelow('results'))).toMatchObject({
      return_code: 0,
      error: { code: 'incomplete', message: expect.stringContaining('cp -R results') },
    });
  });

  it('a script fails for its result below an ignored link, although it also fills a cache there', async () => {
    const p = await projectWithLink('data');
    const line = ['data/.cache', 'data/out', 'data/z/.cache'].map(writeBelow).join('; ');
    expect(await p.play('n1', line)).toMatchObject({ return_code: 0, success: false });
  });

  it('a script that fills a cache below an ignored link does not fail for an earlier result there', async () => {
    const p = await projectWithLink('data');
    await p.play('n1', writeBelow('data'));
    await p.nextStep();
    expect(await p.play('n1', writeBelow('data/.cache'))).toMatchObject({ success: true });
  });

  it.each([
    { does: 'fills only a cache below a link', link: 'data', line: writeBelow('data/.cache') },
    { does: 'writes below a link for logs', link: 'logs', line: writeBelow('logs') },
    { does: 'makes a link of its own, as Bazel does', link: 'bin', line: 'ln -s ../cache bin' },
    {
      does: 'writes below a link that .meshworkignore names',
      link: 'results',
      line: writeBelow('results'),
      files: { '.meshworkignore': 'results\n' },
    },
  ])('a script that $does succeeds', async ({ link, line, files }) => {
    const p = await projectWithLink(link, files);
    expect(await p.play('n1', line)).toMatchObject({ success: true });
  });
});
