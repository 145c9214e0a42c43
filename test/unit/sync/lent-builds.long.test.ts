/** What the build of an image finds of the build folders here, on a node of another platform. */
import { describe, expect, it } from 'vitest';
import type { JobOptions } from '../../fixtures/played-project.ts';
import { RoundsInProcess } from '../../fixtures/rounds-mesh.ts';

const nodes = new RoundsInProcess();

const as = (line: string): JobOptions => ({ through: `true || ${line}; eval "$LINE"` });
const IMAGE = as('docker build .');
const ELF = String.raw`\177ELF`;
const MACH_O = String.raw`\317\372\355\376`;
const FAT_MACH_O = String.raw`\312\376\272\276\0\0\0\2`;
const link = (text: string, path = 'bin/app', magic = ELF): string =>
  `mkdir -p bin; printf '${magic} ${text}' > ${path}; chmod +x ${path}`;
const NAMES_IT = { Dockerfile: 'COPY bin/app /app\n' };
const SHOW = 'tail -c 3 bin/app || printf none';

async function builtHere(files: Record<string, string> = {}) {
  const p = await nodes.project({ '.gitignore': 'bin\n', Dockerfile: 'COPY . .\n', ...files });
  await p.here.only(link('one'));
  const seenBy = async (options: JobOptions, line = SHOW): Promise<string> =>
    (await p.play('mac', line, options)).stdout;
  return { p, seenBy };
}

describe('a program that was built here', () => {
  it.each([
    'docker buildx build --load .',
    'docker compose -f x.yml up --build -d',
    'docker-compose run web',
    'buildah bud',
  ])('is there for `%s`', async (line) => {
    const { seenBy } = await builtHere();
    expect(await seenBy(as(line))).toBe('one');
  });

  it('replaces its copy, also with an older time', async () => {
    const { p, seenBy } = await builtHere();
    await seenBy(IMAGE);
    await p.here.only(`${link('two')}; touch -t 200101010000 bin/app`);
    expect(await seenBy(IMAGE)).toBe('two');
  });

  it('replaces an earlier build of the node without a conflict', async () => {
    const { p } = await builtHere();
    await p.play('mac', `${link('own')}; touch -t 200101010000 bin/app`);
    expect(await p.play('mac', SHOW, IMAGE)).toMatchObject({ stdout: 'one', notices: [] });
  });

  it('gives way to a later build of the node', async () => {
    const { p, seenBy } = await builtHere();
    await p.here.only('touch -t 200101010000 bin/app');
    await p.play('mac', link('own'));
    expect(await seenBy(IMAGE)).toBe('own');
  });

  it('stays for container commands, is gone for others, and comes again', async () => {
    const { p, seenBy } = await builtHere();
    const seen: string[] = [];
    for (const options of [IMAGE, as('docker run app'), {}, {}, IMAGE])
      seen.push(await seenBy(options));
    expect(seen).toEqual(['one', 'one', 'none', 'none', 'one']);
    expect(p.text('bin/app')).toContain('one');
  });

  it('is kept in step for a container that mounts it', async () => {
    const { p, seenBy } = await builtHere();
    await seenBy(IMAGE);
    await p.here.only(link('two'));
    expect(await seenBy(as('docker compose restart'))).toBe('two');
    await p.here.only('rm bin/app');
    expect(await seenBy(as('docker compose restart'))).toBe('none');
  });

  it('follows while `compose watch` runs', async () => {
    const { p } = await builtHere();
    const job = await p.start('mac', as('docker compose watch'));
    await p.here.only(link('two'));
    await job.round();
    expect(await job.only(SHOW)).toBe('two');
    await job.end();
  });

  it('comes again after a command there has removed it', async () => {
    const { seenBy } = await builtHere();
    await seenBy(IMAGE, 'rm -r bin');
    expect(await seenBy(IMAGE)).toBe('one');
  });

  it('does not stand in for the program for macOS that has replaced it', async () => {
    const { p, seenBy } = await builtHere();
    await seenBy(IMAGE);
    await p.here.only(link('mac', 'bin/app', MACH_O));
    expect(await seenBy(IMAGE)).toBe('none');
  });

  it.each([MACH_O, FAT_MACH_O])('is not lent if it begins with %s, as for macOS', async (magic) => {
    const { p, seenBy } = await builtHere(NAMES_IT);
    await p.here.only(link('mac', 'bin/app', magic));
    expect(await seenBy(IMAGE)).toBe('none');
  });

  it.each([
    { head: 'FROM scratch', seen: 'none' },
    { head: 'ARG TARGETARCH', seen: 'arm' },
    { head: 'FROM --platform=linux/arm64 scratch', seen: 'arm' },
  ])('for another processor is seen as $seen after `$head`', async ({ head, seen }) => {
    const { p, seenBy } = await builtHere({ Dockerfile: `${head}\nCOPY bin/app /app\n` });
    await p.here.only(link('arm', 'bin/app', String.raw`${ELF}${'-'.repeat(14)}\267\0`));
    expect(await seenBy(IMAGE)).toBe(seen);
  });

  it.each([
    { platform: 'linux/amd64', seen: 'none' },
    { platform: 'linux/arm64', seen: 'arm' },
  ])('for another processor is seen as $seen if compose names $platform', async (row) => {
    const compose = `services: { app: { build: ., platform: ${row.platform} } }`;
    const { p, seenBy } = await builtHere({ ...NAMES_IT, 'compose.yaml': compose });
    await p.here.only(link('arm', 'bin/app', String.raw`${ELF}${'-'.repeat(14)}\267\0`));
    expect(await seenBy(as('docker compose build'))).toBe(row.seen);
  });

  it('is named in a notice if an image alone is built, and would miss it', async () => {
    const { p } = await builtHere(NAMES_IT);
    await p.here.only(link('mac', 'bin/app', MACH_O));
    const { notices } = await p.play('mac', 'true', { through: 'true || docker build .' });
    expect(notices).toEqual([expect.stringMatching(/another platform.*bin\/app/)]);
  });

  it('is not replaced in the tree by a program for macOS', async () => {
    const { p, seenBy } = await builtHere(NAMES_IT);
    await seenBy(IMAGE);
    await p.here.only(link('mac', 'bin/app', MACH_O));
    expect(await seenBy(as('docker run app'))).toBe('none');
  });

  it('stays for other commands while a container runs it', async () => {
    const { p, seenBy } = await builtHere();
    await seenBy(IMAGE);
    const container = await p.start('mac', as('docker run -v .:/src app'));
    expect(await seenBy({})).toBe('one');
    await container.end();
    expect(await seenBy({})).toBe('none');
  });

  it('stays for a running container, although a program for macOS has replaced it here', async () => {
    const { p, seenBy } = await builtHere();
    await seenBy(IMAGE);
    const container = await p.start('mac', as('docker run -v .:/src app'));
    await p.here.only(link('mac', 'bin/app', MACH_O));
    expect(await seenBy({})).toBe('one');
    await container.end();
  });

  it("comes without secrets, a tool's own files, and what .dockerignore names", async () => {
    const { p, seenBy } = await builtHere({ '.dockerignore': 'bin/other\n' });
    await p.here.only('cd bin; echo x | tee .env CMakeCache.txt other data');
    expect(await seenBy(IMAGE, 'ls -A bin')).toBe('app\ndata\n');
  });

  it('stays here with a notice if its folder is huge, and its old copy goes', async () => {
    const { p, seenBy } = await builtHere();
    await seenBy(IMAGE);
    await p.here.only(`${link('two')}; dd if=/dev/null of=bin/huge bs=1048576 seek=600`);
    const { stdout, notices } = await p.play('mac', SHOW, IMAGE);
    expect(stdout).toBe('none');
    expect(notices[0]).toContain('too large to be sent for an image: bin.');
    await p.here.only('rm bin/huge');
  });
});

it("an image that gets a node's own program, which is deleted here, has a notice", async () => {
  const { p } = await builtHere();
  await p.play('mac', link('own'));
  await p.here.only('rm -r bin');
  const { notices } = await p.play('mac', 'true', { through: 'true || docker build .' });
  expect(notices).toEqual([expect.stringContaining('has built earlier')]);
});
